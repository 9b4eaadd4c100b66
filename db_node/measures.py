"""The database's metrics."""

import heapq
from collections.abc import Sequence
from typing import Final

from db_node.database_machine import DatabaseMachine
from utils.observe import metrics
from utils.observe.metrics import Figure
from utils.raft.consensus import Consensus

# Only the books with the fewest free copies are reported, to limit label cardinality.
BOOKS_SHOWN: Final = 10


def watch(node: Consensus, machine: DatabaseMachine) -> None:
    """Registers the stock gauges. Only the primary reports values, so that no book is counted twice."""

    def free() -> Sequence[Figure]:
        fewest = heapq.nsmallest(BOOKS_SHOWN, machine.keyspace.free_copies()) if node.status.ready else []
        return [(count, {"book": key}) for count, key in fewest]

    metrics.watch_all("bookstore.stock.free", free)
    metrics.watch("bookstore.stock.reserved", lambda: machine.keyspace.reserved_copies if node.status.ready else 0)
