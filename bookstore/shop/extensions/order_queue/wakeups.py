"""The shop's topics for order_queue/wakeups.py, and the topics that each command wakes."""

from collections.abc import Callable
from typing import Final

from bookstore.shop.extensions.order_queue.commands import Changed, CommandResult, Completed, Registered
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.wakeups import WORK, Wakeups, completion_of

# Wakes the recorder when an order is completed or a completed order changes.
UNRECORDED: Final = "unrecorded"
# Wakes a waiting PollRefunds call when a refund may have been requested.
REFUNDS: Final = "refunds"
# These wake a waiting PollBills or PollMail call.
BILLS: Final = "bills"
MAIL: Final = "mail"
# Wakes the task that creates the live marker, and stay_live.py.
LIVE: Final = "live"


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
            case None if self._machine.is_live:
                self._wakeups.wake(LIVE)
        return result

    def _wake_for(self, record: ShopRecord) -> None:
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
