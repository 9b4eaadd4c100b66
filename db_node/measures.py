"""The database's metrics. They leave out the lab's books, which are not the shop's stock."""

import heapq
from typing import Final

from db_node.database_machine import DatabaseMachine
from db_node.keyspace import Keyspace
from utils.catalogue import details
from utils.db_client.keys import details_key
from utils.domain.lab_orders import is_lab_key
from utils.observe import metrics
from utils.observe.metrics import Figure
from utils.raft.consensus import Consensus

# Only the books with the fewest free copies are reported, to limit label cardinality.
BOOKS_SHOWN: Final = 10


def watch(node: Consensus, machine: DatabaseMachine) -> None:
    """Registers the stock gauges. Only the primary reports values, so that no book is counted twice."""
    metrics.watch_all("bookstore.stock.free", lambda: lowest_stock(machine.keyspace) if node.status.ready else [])
    metrics.watch("bookstore.stock.reserved", lambda: reserved(machine.keyspace) if node.status.ready else 0)


def lowest_stock(keyspace: Keyspace) -> list[Figure]:
    """Returns the free copies of the books on sale that have the fewest."""
    books = list(keyspace.free_copies())
    heapq.heapify(books)
    found: list[Figure] = []
    while books and len(found) < BOOKS_SHOWN:
        copies, key = heapq.heappop(books)
        stored = keyspace.stored.get(details_key(key))
        book = (stored and details.decode(key, str(stored.value))) or details.BookDetails()
        if not book.removed and not is_lab_key(key):
            found.append((copies, {"book": key, "title": book.title or key}))
    return found


def reserved(keyspace: Keyspace) -> int:
    return sum(copies for key, copies in keyspace.reservations().items() if not is_lab_key(key))
