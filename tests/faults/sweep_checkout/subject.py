"""Decides whether a call in the orchestrator or a verification service is for one particular order."""

import inspect
import threading
from operator import attrgetter
from types import FrameType
from typing import Final

from suggestions.shortlist import Taste
from tests.faults.sweep.subject import is_swept

# No other order buys this book.
OWN_BOOK: Final = "Book D"
# Where an argument names the one order that it is about. A request's list of earlier runs does not count.
_ORDER_IDS: Final = tuple(map(attrgetter, ("order_id", "run_id.order_id", "start.run_id.order_id")))


class Subject:
    """The one order that meets the bug."""

    def __init__(self, order_id: str, queue_thread: threading.Thread) -> None:
        self.order_id = order_id
        self._queue_thread = queue_thread
        # The thread of the order's HTTP request.
        self.thread: threading.Thread | None = None

    def is_concerned(self, frame: FrameType | None, _result: object) -> bool:
        """The innermost call whose arguments are about an order decides. If there is none, the thread does."""
        if threading.current_thread() is self._queue_thread:
            return False
        while frame is not None:
            # A cached function has one result for all orders.
            if hasattr(frame.f_globals.get(frame.f_code.co_name), "cache_clear"):
                return False
            if is_swept(frame) and (verdict := self._is_named_in(frame)) is not None:
                return verdict
            frame = frame.f_back
        return threading.current_thread() is self.thread

    def _is_named_in(self, frame: FrameType) -> bool | None:
        found = inspect.getargvalues(frame)
        for name in (*found.args, *frame.f_code.co_freevars):
            value = found.locals.get(name)
            # Suggestions are computed in a task of their own, which knows only the basket.
            if isinstance(value, Taste):
                return OWN_BOOK in value.basket
            if order_id := value if name == "order_id" else _order_id_of(value):
                return order_id == self.order_id
        return None


def _order_id_of(value: object) -> str:
    for read in _ORDER_IDS:
        try:
            return read(value)
        except AttributeError:
            continue
    return ""
