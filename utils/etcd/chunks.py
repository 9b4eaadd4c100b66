"""Pipelines the chunks of a snapshot."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from utils.runtime.tasks import background

# Three chunks of 512 KiB fill a link of 100 Mbit/s with a round trip of 100 ms.
CHUNKS_IN_FLIGHT: Final = 3


async def for_each_chunk(numbers: Iterable[int], transfer: Callable[[int], Awaitable[None]]) -> None:
    """Transfers a few chunks concurrently. The first error cancels the other transfers, and is raised."""
    remaining = iter(numbers)
    errors: list[Exception] = []

    async def work() -> None:
        try:
            for number in remaining:
                await transfer(number)
        except Exception as error:  # noqa: BLE001 chunks tend to fail together, which `background` would log as a bug
            errors.append(error)

    async with background(*(work() for _ in range(CHUNKS_IN_FLIGHT))) as workers:
        for worker in asyncio.as_completed(workers):
            await worker
            if errors:
                raise errors[0]
