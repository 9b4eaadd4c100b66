"""Decides whether a call of a function is for one particular order."""

import dataclasses
import inspect
from collections.abc import Iterable, Iterator, MutableSequence, Sequence
from types import FrameType
from typing import Final

import msgspec
from google.protobuf.message import Message

from tests.faults.sweep.excused import is_left_out
from tests.faults.system.added_participant import Seats
from tests.faults.system.customers import STOCK, Order
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.loop import current_process
from tests.faults.system.world.postgres import Tables
from utils.db_client.keys import stock_key
from utils.source import PACKAGES

# No order buys this book before the subject does.
OWN_BOOK: Final = "last"
_BOOKS: Final = {name: title for title in STOCK for name in (title, stock_key(title))}
# An object with state belongs to an order only through these. Otherwise every store would name all its orders.
_OWNING_ATTRIBUTES: Final = ("order_id", "order", "attempt", "record")
_DEPTH_MAX: Final = 8


def is_swept(frame: FrameType) -> bool:
    """Whether the frame runs the product's code, or that of the added participant."""
    module = frame.f_globals.get("__name__", "")
    if module == Seats.__module__:
        return frame.f_code.co_qualname.startswith(f"{Seats.__name__}.")
    return module.partition(".")[0] in PACKAGES and not is_left_out(module)


class Subject:
    """The one order that meets the bug. It buys the last copies of its own book."""

    def __init__(self, shop: SimulatedShop, order: Order) -> None:
        self._shop = shop
        self.order = order

    def is_concerned(self, frame: FrameType, result: object) -> bool:
        """Whether the call that is about to return this result runs in a service, and for this order.

        The innermost call whose arguments name one order, outside a collection, decides. If there is none, the call
        itself must get the order in a batch, return it or a snapshot of it, or be for the order's own book.
        """
        if current_process().name in (self._shop.terminal.name, self._shop.orchestrator.name):
            return False
        # The real PostgreSQL runs SQL where its model calls the shop's filter.
        if any(caller.f_code is Tables.find.__code__ for caller in _stack(frame)):
            return False
        arguments = _arguments(frame)
        own_texts = [*_texts(arguments, in_collections=True), *_texts([result], in_collections=False)]
        is_named = self.order.order_id in self._order_ids(own_texts)
        # A function that gets no data, such as a clock or a store's size, cannot tell one order from another.
        if not is_named and not any(map(_is_data, arguments)):
            return False
        book = None
        for caller in filter(is_swept, _stack(frame)):
            texts = list(_texts(_arguments(caller), in_collections=False))
            order_ids = self._order_ids(texts)
            if len(order_ids) == 1:
                return self.order.order_id in order_ids
            book = book or next((_BOOKS[text] for text in texts if isinstance(text, str) and text in _BOOKS), None)
        return is_named or book == OWN_BOOK

    def _order_ids(self, texts: list[str | bytes]) -> set[str]:
        if not texts:
            return set()
        data = b" ".join(text.encode() if isinstance(text, str) else text for text in texts)
        known = (order.order_id for order in (self.order, *self._shop.customers.orders))
        return {order_id for order_id in known if order_id.encode() in data or bytes.fromhex(order_id) in data}


def _stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _arguments(frame: FrameType) -> list[object]:
    """The variables that a closure has captured count as its arguments."""
    found = inspect.getargvalues(frame)
    names = (*found.args, found.keywords, *frame.f_code.co_freevars)
    named = [found.locals[name] for name in names if name in found.locals]
    return [*named, *found.locals.get(found.varargs or "", ())]


def _is_data(value: object) -> bool:
    """Data is compared by its value, and an object with state by its identity."""
    return type(value).__eq__ is not object.__eq__


def _texts(values: Iterable[object], *, in_collections: bool, depth: int = 0) -> Iterator[str | bytes]:
    for value in values:
        if isinstance(value, str | bytes):
            yield value
        elif depth < _DEPTH_MAX and not isinstance(value, int | float | type | None):
            parts = _fields(value) or (_members(value) if in_collections else ())
            yield from _texts(parts, in_collections=in_collections, depth=depth + 1)


def _members(value: object) -> Iterable[object]:
    if isinstance(value, dict):
        return (*value.keys(), *value.values())
    return value if isinstance(value, MutableSequence | tuple | set | frozenset) else ()


def _fields(value: object) -> Sequence[object]:
    if isinstance(value, Message):
        return [field for _, field in value.ListFields()]
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.astuple(value)
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return value
    if dataclasses.is_dataclass(value) and value.__dataclass_params__.frozen:  # type: ignore[union-attr]
        return [getattr(value, field.name, None) for field in dataclasses.fields(value)]
    if type(value).__module__.partition(".")[0] not in PACKAGES:
        return ()
    # A property would run the code under test.
    attributes = (*getattr(value, "__dict__", ()), *getattr(value, "__slots__", ()))
    return [getattr(value, name, None) for name in attributes if name.lstrip("_") in _OWNING_ATTRIBUTES]
