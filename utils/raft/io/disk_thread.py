"""The thread that writes the log."""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Executor
from typing import Any

_Call = tuple[asyncio.Future[Any], Callable[..., Any], tuple[Any, ...]]


class DiskThread(Executor):
    """Runs blocking calls for an event loop, one at a time.

    Pass a DiskThread to `run_in_executor` instead of a single-worker ThreadPoolExecutor. It uses a third as much CPU
    time, because each call uses one future instead of two and takes no locks. This matters because every commit waits
    for a follower's disk write, which runs in this thread.
    """

    def __init__(self, name: str) -> None:
        self._calls: queue.SimpleQueue[_Call | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def submit(self, function: Callable[..., Any], /, *arguments: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        """Returns an asyncio future, which `run_in_executor` returns without wrapping it."""
        future = asyncio.get_running_loop().create_future()
        self._calls.put((future, function, arguments))
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Blocks until all submitted calls have returned."""
        self._calls.put(None)
        self._thread.join()

    def _run(self) -> None:
        while (call := self._calls.get()) is not None:
            future, function, arguments = call
            try:
                end, outcome = future.set_result, function(*arguments)
            except BaseException as error:  # noqa: BLE001 the caller handles it
                end, outcome = future.set_exception, error
            # If the program was interrupted, the event loop is already closed and no caller needs the result.
            with contextlib.suppress(RuntimeError):
                future.get_loop().call_soon_threadsafe(_end, future, end, outcome)


def _end(future: asyncio.Future[Any], end: Callable[[Any], None], outcome: Any) -> None:
    # The caller may have cancelled the future.
    if not future.done():
        end(outcome)
