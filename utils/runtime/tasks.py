"""Every task has an owner, which cancels it, waits for it, and learns of its failure.

The owner is a block wherever possible: an `asyncio.TaskGroup` for work that ends, and `background` for work that does
not. A `Service` is a stack of such blocks. `Tasks` is for an object that outlives its callers, such as a channel.

A permanent task never ends unnoticed. It either fails its service, as in a `background` block, or runs in
`retries.keep_running`, which restarts and reports it.
"""

import asyncio
import contextlib
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Collection, Coroutine
from functools import cached_property
from typing import Any, Final, TypeVar

from utils.observe.logging import get_logger

log = get_logger()

_T = TypeVar("_T")
# This is also the time that a cancelled task has for its clean-up.
_CANCEL_AGAIN_S: Final = 3.0


@contextlib.asynccontextmanager
async def background(*parts: Coroutine[Any, Any, _T]) -> AsyncIterator[list[asyncio.Task[_T]]]:
    """Runs `parts` until the block ends. If one fails, the block is cancelled, and raises that error."""
    try:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(part) for part in parts]
            try:
                yield tasks
                await _cancel(tasks)
            except (Exception, asyncio.CancelledError):
                # The group cancels each task only once, and would wait forever for one that swallows that.
                for task in tasks:
                    _cancel_again_later(task)
                raise
    except BaseExceptionGroup as errors:
        first, *others = errors.exceptions
    else:
        return
    for error in others:
        log.error("a task failed", exc_info=error)
    raise first


class Service(ABC):
    """A process's parts, which start in the order of `_start_parts` and stop in the reverse order."""

    _owner: asyncio.Task[None] | None = None

    @abstractmethod
    async def _start_parts(self, stack: contextlib.AsyncExitStack) -> None:
        """Starts each part, and registers on `stack` how it stops. Tasks run in `background` blocks."""

    async def run(self, stopping: asyncio.Event) -> None:
        """Runs until `stopping` is set. If a part fails, all parts stop, and its error is raised."""
        await self._run(asyncio.Event(), stopping)

    async def start(self) -> None:
        """Like `run`, for a program that calls `stop` later. Raises if the start fails. See also `failed`."""
        started = asyncio.Event()
        self._stop_requested = asyncio.Event()
        owner = asyncio.create_task(self._run(started, self._stop_requested))
        owner.add_done_callback(lambda _: started.set())
        try:
            await started.wait()
        except asyncio.CancelledError:
            owner.cancel()
            await asyncio.wait([owner])
            raise
        if owner.done():
            owner.result()
        owner.add_done_callback(self._report_failure)
        self._owner = owner

    async def stop(self) -> None:
        if self._owner is not None:
            self._stop_requested.set()
            await asyncio.wait([self._owner])

    @cached_property
    def failed(self) -> asyncio.Future[None]:
        """Gets the error that has stopped the service after `start`."""
        return asyncio.get_running_loop().create_future()

    async def _run(self, started: asyncio.Event, stopping: asyncio.Event) -> None:
        async with contextlib.AsyncExitStack() as stack:
            await self._start_parts(stack)
            started.set()
            await stopping.wait()

    def _report_failure(self, owner: asyncio.Task[None]) -> None:
        if not owner.cancelled() and (error := owner.exception()) and not self.failed.done():
            self.failed.set_exception(error)


class Tasks:
    """The tasks of an object that has a `close` method. No block waits for them, so a failure is only logged.

    That is enough for disposable work. Wrap a permanent task in `retries.keep_running`.
    """

    def __init__(self) -> None:
        self._running: set[asyncio.Task[object]] = set()
        self.is_closed = False

    def __len__(self) -> int:
        return len(self._running)

    def start(self, work: Coroutine[Any, Any, _T]) -> asyncio.Task[_T]:
        """After `close`, the task is cancelled before it begins."""
        task = asyncio.create_task(work)
        self._running.add(task)
        task.add_done_callback(self._on_done)
        if self.is_closed:
            task.cancel()
        return task

    async def wait(self) -> None:
        """Waits for the tasks that are running now."""
        if self._running:
            await asyncio.wait(self._running)

    async def close(self) -> None:
        self.is_closed = True
        await _cancel(self._running)

    def _on_done(self, task: asyncio.Task[object]) -> None:
        self._running.discard(task)
        if not task.cancelled() and (error := task.exception()):
            log.error("a task failed", exc_info=error)


async def _cancel(tasks: Collection[asyncio.Task[_T]]) -> None:
    """Waits until the tasks have ended. A library can swallow a cancellation that coincides with a response."""
    while running := [task for task in tasks if task.cancel()]:
        await asyncio.wait(running, timeout=_CANCEL_AGAIN_S)


def _cancel_again_later(task: asyncio.Task[_T]) -> None:
    def cancel() -> None:
        if task.cancel():
            _cancel_again_later(task)

    timer = task.get_loop().call_later(_CANCEL_AGAIN_S, cancel)
    task.add_done_callback(lambda _: timer.cancel())
