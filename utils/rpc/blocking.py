"""Lets synchronous code make RPCs, by running an event loop in a background thread."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import AsyncExitStack
from typing import Any, ParamSpec, Protocol, TypeVar

import uvloop


class Closable(Protocol):
    async def close(self) -> None: ...


_Opened = TypeVar("_Opened", bound=Closable)
_P = ParamSpec("_P")
_T = TypeVar("_T")


class BlockingRuntime:
    """An event loop in a daemon thread. A threaded program must use all its channels on this loop."""

    def __init__(self) -> None:
        self._loop = uvloop.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="rpc", daemon=True)
        self._thread.start()
        self._opened = AsyncExitStack()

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

    def run(self, coroutine: Coroutine[Any, Any, _T]) -> _T:
        """Blocks until the coroutine returns, with no timeout. A call on the loop's own thread deadlocks."""
        return self.submit(coroutine).result()

    def close(self) -> None:
        """Closes what `open` has created, and stops the loop. Close any other channels first."""
        self.run(self._opened.aclose())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
