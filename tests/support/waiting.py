"""Polling helpers, for conditions that a test cannot wait for with an event."""

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from tests.support.speed import PATIENCE

T = TypeVar("T")
# Describes the awaited condition. A callable is evaluated only on timeout, so that the description can quote a log.
What = str | Callable[[], str]

TIMEOUT_S = 30.0
# The polling interval grows, so that short waits return quickly and long waits use little CPU.
_PAUSE_S_FIRST, _PAUSE_S_MAX = 0.001, 0.05


def eventually(
    condition: Callable[[], T | None],
    what: What,
    timeout_s: float = TIMEOUT_S,
    *,
    pause_s_min: float = _PAUSE_S_FIRST,
    pause_s_max: float = _PAUSE_S_MAX,
) -> T:
    """Returns the first true result of `condition`. Raises AssertionError, naming `what`, after the timeout.

    If `pause_s_min` exceeds `pause_s_max`, every pause takes `pause_s_min`.
    """
    pause_s = _pauses(time.monotonic, what, timeout_s, pause_s_max)
    while not (result := condition()):
        time.sleep(max(pause_s_min, pause_s()))
    return result


async def eventually_async(
    condition: Callable[[], Awaitable[T | None] | T | None],
    what: What,
    timeout_s: float = TIMEOUT_S,
    *,
    is_brief: bool = False,
) -> T:
    """Like `eventually`, but uses the event loop's clock, which may be virtual. `condition` may be async.

    Set `is_brief` if the condition holds only briefly. The polling interval then stays at its minimum. Even so, a brief
    condition is caught reliably only in virtual time.
    """
    pause_s = _pauses(asyncio.get_running_loop().time, what, timeout_s, _PAUSE_S_FIRST if is_brief else _PAUSE_S_MAX)
    while True:
        result = condition()
        if inspect.isawaitable(result):
            result = await result
        if result:
            return result
        await asyncio.sleep(pause_s())


def _pauses(
    now: Callable[[], float], what: What, timeout_s: float, longest_s: float = _PAUSE_S_MAX
) -> Callable[[], float]:
    began = now()

    def pause_s() -> float:
        waited_s = now() - began
        assert waited_s < timeout_s * PATIENCE, f"not within {timeout_s} s: {what() if callable(what) else what}"
        return min(max(_PAUSE_S_FIRST, waited_s / 10), longest_s)

    return pause_s
