"""The parts of a queue node that the shop replaces with its subclasses, or adds to (utils/extensions.py)."""

from collections.abc import Callable, Coroutine, Iterable

from order_queue.backup.archive_servicer import ArchiveServicer
from order_queue.config import QueueConfig
from order_queue.machine import QueueMachine
from order_queue.memory import DEFAULT_MIB
from order_queue.records.record_store import RecordStore
from order_queue.records.rows import RowFormat
from order_queue.replica import QueueReplica
from order_queue.servicer import QueueServicer
from order_queue.wakeups import topics_of


class Extension:
    """The queue of the checkout alone. A node has one instance."""

    replica_type: type[QueueReplica] = QueueReplica
    rows: RowFormat = RowFormat()

    def new_machine(self, *, ageing: int = 0, memory_mib: int = DEFAULT_MIB) -> QueueMachine:
        return QueueMachine(ageing=ageing, memory_mib=memory_mib)

    def new_archive(self, dsn: str) -> RecordStore:
        """Returns the store from which the servicers read evicted orders."""
        return RecordStore(dsn, self.rows)

    def topics(self, machine: QueueMachine) -> Callable[[object], list[str]]:
        """Returns a function that tells which waiting calls the result of a command wakes."""
        return topics_of

    def servicers(self, replica: QueueReplica, config: QueueConfig) -> list[object]:
        return [QueueServicer(replica), ArchiveServicer(replica)]

    def background_work(self, config: QueueConfig) -> Iterable[Coroutine[None, None, None]]:
        """Returns tasks that run beside the servicers until the node stops."""
        return ()
