import asyncio
import time
from collections.abc import Callable


def now_ms() -> int:
    """Returns Unix time."""
    return time.time_ns() // 1_000_000


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 the conditions have no event in common
        await asyncio.sleep(0.01)
