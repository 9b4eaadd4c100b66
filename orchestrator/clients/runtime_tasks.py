"""Gives an owner to the tasks that threads start on the clients' event loop."""

from collections.abc import Coroutine
from typing import Any

from utils.rpc.blocking import BlockingRuntime
from utils.runtime.tasks import Tasks


class RuntimeTasks:
    """A thread-safe `Tasks`. Close it before the runtime."""

    def __init__(self, runtime: BlockingRuntime) -> None:
        self._runtime = runtime
        self._tasks = Tasks()

    def start(self, work: Coroutine[Any, Any, object]) -> None:
        """Does not block."""

        async def start() -> None:
            self._tasks.start(work)

        self._runtime.submit(start())

    def close(self) -> None:
        """Cancels the tasks, and waits for them."""
        self._runtime.run(self._tasks.close())
