"""Lets calls on this node wait until a relevant command has been applied."""

import asyncio
import itertools
from collections.abc import Callable
from typing import Final

from order_queue.machine import QueueMachine
from order_queue.queue_commands import Completed, Registered
from utils.identity.permissions import ORDER_QUEUE
from utils.rpc.containment import report_bug

# Wakes a waiting Dequeue call when an order arrives or a newer poll begins.
WORK: Final = "work"
# Wakes the recorder when an order is completed or a completed order changes.
UNRECORDED: Final = "unrecorded"


def loop_time() -> float:
    """The clock of the queue's deadlines, leases and pauses."""
    return asyncio.get_running_loop().time()


def completion_of(order_id: str) -> str:
    """This topic is also woken when the completed order changes."""
    return f"completion of {order_id}"


def topics_of(result: object) -> list[str]:
    """Returns the topics that the result of a command wakes."""
    match result:
        case Registered(record, is_new=True):
            return [UNRECORDED if record.ended_index else WORK]
        case Completed(records):
            return [*(completion_of(record.order_id) for record in records), UNRECORDED]
    return []


class Wakeups:
    """Lets tasks wait on named topics. Wakeups can be spurious, so a woken task must recheck its condition."""

    def __init__(self) -> None:
        self._waiting: dict[str, set[asyncio.Future[None]]] = {}
        self.is_paused_for_backup = False
        self.is_stopped: Callable[[], bool] = lambda: False

    @property
    def is_paused(self) -> bool:
        """While a backup pauses the queue, or the witnesses stop it, the tasks that pass work on keep waiting."""
        return self.is_paused_for_backup or self.is_stopped()

    async def wait(self, topic: str, timeout_s: float | None = None) -> None:
        loop = asyncio.get_running_loop()
        woken: asyncio.Future[None] = loop.create_future()
        self._waiting.setdefault(topic, set()).add(woken)
        timer = None if timeout_s is None else loop.call_later(timeout_s, _resume, woken)
        try:
            await woken
        finally:
            if timer is not None:
                timer.cancel()
            # Look up the topic's set of waiters again: `wake` removes it, and another task may have made a new one.
            waiting = self._waiting.get(topic, set())
            waiting.discard(woken)
            if not waiting:
                self._waiting.pop(topic, None)

    def wake(self, topic: str) -> None:
        for woken in self._waiting.pop(topic, ()):
            _resume(woken)

    def wake_all(self) -> None:
        waiting, self._waiting = self._waiting, {}
        for woken in itertools.chain.from_iterable(waiting.values()):
            _resume(woken)


class WakingMachine:
    """Wraps the queue's state machine. After applying a command, it wakes any calls waiting for that change."""

    def __init__(self, machine: QueueMachine, wakeups: Wakeups, topics: Callable[[object], list[str]]) -> None:
        """`topics` is `topics_of`, or the shop's extension of it."""
        self._machine = machine
        self._wakeups = wakeups
        self._topics = topics

    def apply(self, index: int, command: bytes) -> object:
        result = self._machine.apply(index, command)
        try:
            self._observe(result)
        except Exception as bug:  # noqa: BLE001 - this is no part of the replicated state, and gets no dry run
            report_bug(bug, ORDER_QUEUE)
            self._wakeups.wake_all()
        return result

    def snapshot(self) -> bytes:
        return self._machine.snapshot()

    def capture(self) -> Callable[[], bytes]:
        return self._machine.capture()

    def restore(self, snapshot: bytes) -> None:
        self._machine.restore(snapshot)
        self._wakeups.wake_all()

    def _observe(self, result: object) -> None:
        for topic in self._topics(result):
            self._wakeups.wake(topic)


def _resume(woken: asyncio.Future[None]) -> None:
    if not woken.done():
        woken.set_result(None)
