"""Checks that no process's memory keeps growing while a dependency is down."""

import enum
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from tests.support.chaos.checker import Violation

# In a shorter outage, a process that has just started may still be loading.
OUTAGE_S_MIN = 60.0
# The process that computes the vectors varies by about 20 MiB while it works.
GROWTH_BYTES_MAX = 32 * 2**20
# The queue and the participants keep recent orders in memory, also without an outage.
GROWTH_BYTES_PER_ORDER = 20 * 2**10


class Rule(enum.StrEnum):
    GROWING = "a process's memory kept growing during an outage"


@contextmanager
def bounded_growth(
    memory_bytes: Callable[[], Mapping[str, int]],
    orders: Callable[[], int],
    duration_s: float,
    violations: list[Violation],
    say: Callable[[str], None],
) -> Iterator[None]:
    """Wraps an outage, and adds to `violations`. Only the second half counts: bounded buffers may fill in the first."""
    if duration_s < OUTAGE_S_MIN:
        yield
        return
    halfway: list[tuple[Mapping[str, int], int]] = []
    timer = threading.Timer(duration_s / 2, lambda: halfway.append((memory_bytes(), orders())))
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
    ((before, orders_before),) = halfway
    growth = {name: size - before[name] for name, size in memory_bytes().items() if name in before}
    most, new_orders = max(growth, key=growth.get), orders() - orders_before
    say(f"  {most} grew most in the second half: {growth[most] / 2**20:.1f} MiB, with {new_orders} new orders")
    violations += excessive(growth, new_orders)


def excessive(growth_bytes: Mapping[str, int], new_orders: int) -> list[Violation]:
    allowed = GROWTH_BYTES_MAX + new_orders * GROWTH_BYTES_PER_ORDER
    return [
        Violation(Rule.GROWING, name, f"{grown / 2**20:.0f} MiB, and {allowed / 2**20:.0f} are allowed")
        for name, grown in growth_bytes.items()
        if grown > allowed
    ]
