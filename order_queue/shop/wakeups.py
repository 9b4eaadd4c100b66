"""Lets calls on this node wait until a relevant command has been applied."""

import asyncio
from collections.abc import Callable
from typing import Final

from order_queue.shop.commands import Changed, CommandResult, Completed, Registered
from order_queue.shop.machine import ShopMachine
from shop_rules.record.order_record import OrderRecord

# Wakes a waiting Dequeue call when an order arrives or a newer poll begins.
WORK: Final = "work"
# Wakes the recorder when an order is completed or a completed order changes.
UNRECORDED: Final = "unrecorded"
# Wakes a waiting PollRefunds call when a refund may have been requested.
REFUNDS: Final = "refunds"
# These wake a waiting PollBills or PollMail call.
BILLS: Final = "bills"
MAIL: Final = "mail"


def loop_time() -> float:
    """The clock of the queue's deadlines, leases and pauses."""
    return asyncio.get_running_loop().time()


def completion_of(order_id: str) -> str:
    """This topic is also woken when the completed order changes."""
    return f"completion of {order_id}"


class Wakeups:
    """Lets tasks wait on named topics. Wakeups can be spurious, so a woken task must recheck its condition."""

    def __init__(self) -> None:
        self._waiting: dict[str, set[asyncio.Future[None]]] = {}
        self._is_paused = False
        self.is_stopped: Callable[[], bool] = lambda: False

    @property
    def is_paused(self) -> bool:
        """While a backup pauses the queue, or the witnesses stop it, the tasks that pass work on keep waiting."""
        return self._is_paused or self.is_stopped()

    @is_paused.setter
    def is_paused(self, is_paused: bool) -> None:
        self._is_paused = is_paused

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

    def is_awaited(self, topic: str) -> bool:
        return topic in self._waiting

    def wake(self, topic: str) -> None:
        for woken in self._waiting.pop(topic, ()):
            _resume(woken)

    def wake_all(self) -> None:
        for topic in list(self._waiting):
            self.wake(topic)


def _resume(woken: asyncio.Future[None]) -> None:
    if not woken.done():
        woken.set_result(None)


class WakingMachine:
    """Wraps the queue's state machine. After applying a command, it wakes any calls waiting for that change."""

    def __init__(self, machine: ShopMachine, wakeups: Wakeups) -> None:
        self._machine = machine
        self._wakeups = wakeups

    def apply(self, index: int, command: bytes) -> CommandResult:
        result = self._machine.apply(index, command)
        match result:
            case Registered(record, is_new=True):
                self._wakeups.wake(UNRECORDED if record.ended_index else WORK)
            case Completed(records):
                for record in records:
                    self._wake_for(record)
                self._wakeups.wake(UNRECORDED)
            case Changed(record, is_new=True):
                self._wake_for(record)
                self._wakeups.wake(REFUNDS)
                self._wakeups.wake(UNRECORDED)
        return result

    def _wake_for(self, record: OrderRecord) -> None:
        self._wakeups.wake(completion_of(record.order_id))
        if record.bill is not None:
            self._wakeups.wake(BILLS)
        if record.mails:
            self._wakeups.wake(MAIL)

    def snapshot(self) -> bytes:
        return self._machine.snapshot()

    def capture(self) -> Callable[[], bytes]:
        return self._machine.capture()

    def restore(self, snapshot: bytes) -> None:
        self._machine.restore(snapshot)
        self._wakeups.wake_all()
