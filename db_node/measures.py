"""The database's metrics."""

import heapq
from collections.abc import Sequence
from typing import Final

from db_node.database_machine import DatabaseMachine
from db_node.keyspace import KEYS_MAX, Entry
from utils.db_client.keys import STOCK_PREFIX
from utils.observe import metrics
from utils.observe.metrics import Figure
from utils.raft.consensus import Consensus

# Only the books with the fewest free copies are reported, to limit label cardinality.
BOOKS_SHOWN: Final = 10


def watch(node: Consensus, machine: DatabaseMachine) -> None:
    """Registers the stock gauges. Only the primary reports values, so that no book is counted twice."""

    def books() -> Sequence[Entry]:
        return machine.keyspace.scan(STOCK_PREFIX, "", KEYS_MAX)[0] if node.status.ready else ()

    def free() -> Sequence[Figure]:
        copies = ((int(book.value) - book.reserved, book.key.removeprefix(STOCK_PREFIX)) for book in books())
        return [(count, {"book": title}) for count, title in heapq.nsmallest(BOOKS_SHOWN, copies)]

    metrics.watch_all("bookstore.stock.free", free)
    metrics.watch("bookstore.stock.reserved", lambda: sum(book.reserved for book in books()))
