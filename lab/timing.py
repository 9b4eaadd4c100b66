import asyncio
import time
from collections.abc import Callable
from typing import Final

# No experiment or fault lasts longer than this limit.
_WAIT_S_MAX: Final = 60.0
_POLL_INTERVAL_S: Final = 0.01


def now_ms() -> int:
    """Returns Unix time."""
    return time.time_ns() // 1_000_000


async def until(condition: Callable[[], object], *, timeout_s: float = _WAIT_S_MAX) -> None:
    """Polls until the condition holds. Raises TimeoutError after `timeout_s`."""
    async with asyncio.timeout(timeout_s):
        while not condition():  # noqa: ASYNC110 the conditions have no event in common
            await asyncio.sleep(_POLL_INTERVAL_S)
