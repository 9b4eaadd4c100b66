"""Lets several shops take turns, so that changes of the machine's speed affect them equally."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from benchmarks.figures import CLIENTS, Meter
from benchmarks.processes import paused
from benchmarks.shops import Shop
from suggestions.recommender import BOUGHT_AGE_S_MAX

# Until its cache expires, the suggestions service takes every customer for a new one, which costs less.
WARM_UP_S: Final = BOUGHT_AGE_S_MAX + 1
# After a pause, overdue timers fire and clusters may elect new leaders. A few orders wait for that to end.
_RESUME_CLIENTS: Final = 4
_RESUME_S: Final = 0.4


class WaitingShop:
    """A shop that is warmed up, and then paused except during its turns. Closing `stack` resumes it."""

    def __init__(self, stack: ExitStack, shop: Shop, warm_up_s: float = WARM_UP_S) -> None:
        self._meter = Meter(shop)
        self._meter.order(CLIENTS, warm_up_s)
        self._pause = stack.enter_context(ExitStack())
        self._pause.enter_context(paused(shop.services))

    @contextmanager
    def turn(self) -> Iterator[Meter]:
        self._pause.close()
        try:
            self._meter.order(_RESUME_CLIENTS, _RESUME_S)
            yield self._meter
        finally:
            self._pause.enter_context(paused(self._meter.shop.services))
