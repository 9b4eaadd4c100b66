"""A simulated operator who refunds approved orders at random, and retries until each refund is done."""

import random
import threading
from collections.abc import Callable

from tests.support.chaos.actor import Actor
from tests.support.chaos.history import APPROVED, Recorder
from tests.support.chaos.inventory import PLENTIFUL
from utils.rpc.errors import ServiceError

THINK_S = (0.2, 1.5)
RETRY_S = (0.1, 0.5)
ASK_AGAIN_SHARE = 0.3
RESTOCK_SHARE = 0.6

# A function that requests a refund, given an order id and a restock flag. It returns the refund code, or "" if the
# refund is still pending. It can raise ServiceError, or RuntimeError while the whole system is restarting.
Ask = Callable[[str, bool], str]


class Refunder(Actor):
    """Requests refunds in its own thread until `closing` is set."""

    def __init__(self, seed: int, ask: Ask, recorder: Recorder, closing: threading.Event) -> None:
        super().__init__("refunder", closing)
        self._random = random.Random(seed)
        self._ask = ask
        self._recorder = recorder

    def _work(self) -> None:
        looked_at = 0
        approved: dict[str, str] = {}
        while not self._closing.wait(self._random.uniform(*THINK_S)):
            news = self._recorder.seen_since(looked_at)
            looked_at += len(news)
            approved |= {exchange.order_id: exchange.key for exchange in news if exchange.end == APPROVED}
            if waiting := sorted(approved.keys() - self._recorder.history.refunds.keys()):
                order_id = self._random.choice(waiting)
                self._refund(order_id, approved[order_id])

    def _refund(self, order_id: str, key: str) -> None:
        # Limited editions are never restocked, because the checker expects a sold-out edition to stay sold out.
        may_return = self._recorder.history.purchases[key].items.keys() <= set(PLENTIFUL)
        restock = may_return and self._random.random() < RESTOCK_SHARE
        self._recorder.refund_requested(order_id, restock=restock)
        code = ""
        while not code and not self._abandon.is_set():
            code = self._asked(order_id, restock)
        if code and self._random.random() < ASK_AGAIN_SHARE:
            # Repeat the request with the opposite `restock` flag, which the shop must ignore.
            self._asked(order_id, not restock)

    def _asked(self, order_id: str, restock: bool) -> str:
        try:
            code = self._ask(order_id, restock)
        except (ServiceError, RuntimeError):
            code = ""
        if code:
            self._recorder.refund_confirmed(order_id, code)
        else:
            self._abandon.wait(self._random.uniform(*RETRY_S))
        return code
