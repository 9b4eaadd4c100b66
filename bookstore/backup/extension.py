"""What the shop adds to a restore (utils/extensions.py)."""

from bookstore.backup.restored import Restored
from order_queue.machine import QueueMachine


class Extension:
    def restored_machine(self, state: bytes, index: int, restored: Restored) -> tuple[QueueMachine, int]:
        """Loads the queue's snapshot at a log index, and settles the work that must not be repeated after a restore.

        Returns the machine and its last index, and notes in `restored` what was settled. The checkout settles nothing,
        because all its steps are idempotent. Raises FormatTooNewError, or its subclass ForeignFormatError.
        """
        machine = QueueMachine()
        machine.restore(state)
        return machine, index
