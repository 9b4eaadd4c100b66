"""Brief recurring pauses of the whole machine, as a busy host causes in its virtual machines."""

import contextlib
import random
from collections.abc import Iterator
from typing import Final

from tests.faults.simulation.loop import SimulatedLoop

_LONGEST_PAUSES_US: Final = (100_000, 250_000, 400_000, 700_000, 990_000)
_SHARES_MAX: Final = (0.04, 0.1, 0.1)


class Pauses:
    """Pauses of almost `longest_us` each, which together take at most `share_max` of the time."""

    def __init__(self, loop: SimulatedLoop, rng: random.Random, *, longest_us: int, share_max: float) -> None:
        self._loop = loop
        self._rng = rng
        self._is_over = False
        self.longest_us = longest_us
        self.share_max = share_max

    @property
    def period_us(self) -> int:
        """The typical time from one pause to the next."""
        return round(self.longest_us / self.share_max)

    @contextlib.contextmanager
    def recurring(self) -> Iterator[None]:
        self._loop.schedule(self._rng.randrange(self.period_us), self._pause)
        yield
        self._is_over = True

    def _pause(self) -> None:
        if self._is_over:
            return
        pause_us = self._rng.randint(self.longest_us * 3 // 4, self.longest_us)
        self._loop.pause(pause_us)
        self._loop.schedule(self.period_us - pause_us, self._pause)


def random_pauses(loop: SimulatedLoop, rng: random.Random) -> Pauses:
    """Each pause is shorter than a second, and the machine keeps at least 90 % of its time."""
    return Pauses(loop, rng, longest_us=rng.choice(_LONGEST_PAUSES_US), share_max=rng.choice(_SHARES_MAX))
