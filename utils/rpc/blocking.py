"""Lets synchronous code make RPCs, by running an event loop in a background thread."""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import Future
from contextlib import AsyncExitStack
from contextvars import copy_context
from typing import Any, ParamSpec, Protocol, TypeVar

import uvloop

from utils.runtime.endless_loops import watch_event_loop


class Closable(Protocol):
    async def close(self) -> None: ...


_Opened = TypeVar("_Opened", bound=Closable)
_P = ParamSpec("_P")
_T = TypeVar("_T")


class PreparedCall(Future[_T]):
    """The future of a coroutine that starts only when a thread passes it to `BlockingRuntime.submit_all`.

    The coroutine runs in the context of the thread that prepared it, which holds its trace. Cancelling the future
    cancels the coroutine, or keeps it from starting.
    """

    def __init__(self, coroutine: Coroutine[Any, Any, _T]) -> None:
        super().__init__()
        self._coroutine = coroutine
        self._context = copy_context()

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Must be called on the loop's thread."""
        task = loop.create_task(self._coroutine, context=self._context)
        task.add_done_callback(self._take_outcome)
        self.add_done_callback(lambda call: call.cancelled() and loop.call_soon_threadsafe(task.cancel))
        # That callback would come too late for a call that is already cancelled: after the task's first step.
        if self.cancelled():
            task.cancel()

    def _take_outcome(self, task: asyncio.Task[_T]) -> None:
        if task.cancelled():
            self.cancel()
        if not self.set_running_or_notify_cancel():
            return
        if error := task.exception():
            self.set_exception(error)
        else:
            self.set_result(task.result())


class BlockingRuntime:
    """An event loop in a daemon thread. A threaded program must use all its channels on this loop."""

    def __init__(self) -> None:
        self._loop = uvloop.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="rpc", daemon=True)
        self._thread.start()
        self._opened = AsyncExitStack()
        self._watch = self.submit(watch_event_loop())

    def open(self, kind: Callable[_P, _Opened], *arguments: _P.args, **options: _P.kwargs) -> _Opened:
        """Creates a channel or a client on the loop, as gRPC requires. `close` calls its `close` method."""

        async def create() -> _Opened:
            opened = kind(*arguments, **options)
            self._opened.push_async_callback(opened.close)
            return opened

        return self.run(create())

    def submit(self, coroutine: Coroutine[Any, Any, _T]) -> Future[_T]:
        """Starts a coroutine. Cancelling the returned future cancels the coroutine."""
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop)

    def submit_all(self, calls: Sequence[PreparedCall[Any]]) -> None:
        """Starts the calls in one iteration of the loop, so that their requests share a message."""

        def start() -> None:
            for call in calls:
                call.start(self._loop)

        if calls:
            self._loop.call_soon_threadsafe(start)

    def run(self, coroutine: Coroutine[Any, Any, _T]) -> _T:
        """Blocks until the coroutine returns, with no timeout. A call on the loop's own thread deadlocks."""
        return self.submit(coroutine).result()

    def close(self) -> None:
        """Closes what `open` has created, and stops the loop. Close any other channels first."""
        self._watch.cancel()
        self.run(self._opened.aclose())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
