"""Any process is late now and then, so one missed probe is no reason for a warning."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import TypeVar

_T = TypeVar("_T")


async def confirmed(probe: Callable[[], Awaitable[_T]], *, is_bad: Callable[[_T], object], timeout_s: float) -> _T:
    """Repeats a probe whose result is bad. That result stands if the second probe takes longer than `timeout_s`."""
    result = await probe()
    if is_bad(result):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                return await probe()
    return result
