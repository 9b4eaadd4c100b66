"""Provides separate thread pools (lanes) for the requests that the storefront's web server forwards.

All forwarded requests come from one address, so the per-address limit would treat all visitors as one client. Forwarded
requests instead queue for a few dedicated threads, and never use a thread that an order needs. The web server enforces
the per-visitor limit.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final, TypeVar

from orchestrator.model.problems import Overloaded

_T = TypeVar("_T")

WAITING_MAX: Final = 512
# How long a request may wait for a thread. Keep it short, so that a queued request can still finish within the drain
# timeout at shutdown.
WAIT_S: Final = 2.0
_BUSY: Final = "The shop is too busy to process this request. Please try again."


class Lane:
    """A thread pool with a bounded queue, for the paths that start with one of `prefixes`. Use it from one loop."""

    def __init__(self, name: str, prefixes: tuple[str, ...], threads: int) -> None:
        self.prefixes = prefixes
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix=name)
        self._free = asyncio.Semaphore(threads)
        self._waiting = 0

    async def run(self, work: Callable[[], _T]) -> _T:
        """Raises Overloaded if the queue is full or no thread becomes free in time."""
        if self._waiting >= WAITING_MAX:
            raise Overloaded(_BUSY)
        self._waiting += 1
        try:
            async with asyncio.timeout(WAIT_S):
                await self._free.acquire()
        except TimeoutError:
            raise Overloaded(_BUSY) from None
        finally:
            self._waiting -= 1
        try:
            return await asyncio.get_running_loop().run_in_executor(self._threads, work)
        finally:
            self._free.release()

    async def close(self) -> None:
        await asyncio.to_thread(self._threads.shutdown)


def storefront_lanes() -> tuple[Lane, ...]:
    """Creates separate lanes, because a cover may wait for the suggestions service, and an order for the queue."""
    return (
        Lane("page", ("/home", "/basket", "/book/", "/brand/", "/info/", "/sitemap", "/robots.txt"), threads=4),
        Lane("cover", ("/covers/",), threads=8),
        Lane("order", ("/invoices/", "/order", "/withdraw"), threads=8),
    )
