"""Provides separate thread pools (lanes) for the storefront's pages and covers.

These requests queue for a few dedicated threads, and never use a thread that an order needs. One page has many covers,
so they do not count towards the per-address limit. The web server enforces a per-visitor limit instead.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final, TypeVar

from orchestrator.web.waiting_room import WaitingRoom
from utils.api.wsgi import Receive

_T = TypeVar("_T")

WAITING_MAX: Final = 512
# How long a request may wait for a thread. Keep it short, so that a queued request can still finish within the drain
# timeout at shutdown.
WAIT_S: Final = 2.0


class Lane:
    """A thread pool with a bounded queue, for the paths that start with one of `prefixes`. Use it from one loop."""

    def __init__(self, name: str, prefixes: tuple[str, ...], threads: int) -> None:
        self.prefixes = prefixes
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix=name)
        self._room = WaitingRoom(threads, waiting_max=WAITING_MAX, wait_s=WAIT_S)

    async def run(self, work: Callable[[], _T], receive: Receive) -> _T:
        """Raises Overloaded if the queue is full, no thread becomes free in time, or the client disconnects first."""
        await self._room.acquire(receive)
        try:
            return await asyncio.get_running_loop().run_in_executor(self._threads, work)
        finally:
            self._room.release()

    async def close(self) -> None:
        await asyncio.to_thread(self._threads.shutdown)


def storefront_lanes() -> tuple[Lane, ...]:
    """Creates separate lanes, because a cover may wait for the suggestions service, and an order for the queue."""
    return (
        Lane("page", ("/home", "/basket", "/book/", "/brand/", "/info/", "/sitemap", "/robots.txt"), threads=4),
        Lane("cover", ("/covers/",), threads=8),
        Lane("order", ("/invoices/", "/order", "/withdraw"), threads=8),
    )
