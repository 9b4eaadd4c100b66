"""BookIndexService: finds books by their names, or by parts of words.

The index is derived from the keyspace, and is never stored. Each request first applies the changes since the previous
one, so the index is never stale, and costs a write nothing. The first request builds it.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from db_node.database_machine import DatabaseMachine
from db_node.keyspace import KEYS_MAX
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, decode, details_of, own_book_id
from utils.db_client.client import BOOK_NAMES_MAX
from utils.db_client.keys import (
    DETAILS_PREFIX,
    LAB_EDITION,
    PRICE_PREFIX,
    STOCK_PREFIX,
    details_key,
    price_key,
    stock_key,
    without_suffix,
)
from utils.domain import spelling
from utils.pb import book_index_pb2 as pb, book_index_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument

FOUND_MAX: Final = 500
# Indexing blocks the event loop, so it pauses after this many books.
_BATCH_BOOKS: Final = 500
# A dictionary with an entry for each name would need three times the memory.
_BUCKETS: Final = 2**14


class NameIndex:
    """Maps normalized names to the keys of books."""

    def __init__(self) -> None:
        # Each book's names, one on a line. The first two are its key and its title. One more line follows the names,
        # with the text that a search for words reads besides the title.
        self._names: dict[str, str] = {}
        self._buckets: defaultdict[int, list[str]] = defaultdict(list)

    def __len__(self) -> int:
        return len(self._names)

    def put(self, key: str, title: str, *others: str, searched: str) -> None:
        old = _buckets_of(self._names[key]) if key in self._names else set()
        self._names[key] = "\n".join(map(spelling.key, (key, title, *others, searched)))
        new = _buckets_of(self._names[key])
        for bucket in old - new:
            self._buckets[bucket].remove(key)
        for bucket in new - old:
            self._buckets[bucket].append(key)

    def named(self, name: str) -> list[str]:
        name = spelling.key(name)
        return [key for key in self._buckets[hash(name) % _BUCKETS] if name in _names_in(self._names[key])]

    def with_title_part(self, part: str) -> list[str]:
        part = spelling.key(part)
        likely = ((key, names.split("\n")) for key, names in self._names.items() if part in names)
        return [key for key, names in likely if part in names[0] or part in names[1]]

    def with_words(self, words: Iterable[str]) -> list[str]:
        """The words must lack case and accents, because removing those twice can give another spelling."""
        parts = {"".join(filter(str.isalnum, word)) for word in words}
        likely = self._names
        # The longest part usually leaves the fewest books for the others.
        for part in sorted(parts, key=len, reverse=True):
            likely = {key: lines for key, lines in likely.items() if part in lines}
        # A short word, such as "ace", also occurs in many ids.
        return [key for key, lines in likely.items() if all(part in _searched_in(lines) for part in parts)]


def _names_in(lines: str) -> list[str]:
    return lines.split("\n")[:-1]


def _searched_in(lines: str) -> str:
    _, title, *_, searched = lines.split("\n")
    return f"{title}\n{searched}"


def _buckets_of(lines: str) -> set[int]:
    return {hash(name) % _BUCKETS for name in _names_in(lines)}


class BookIndexServicer(book_index_pb2_grpc.BookIndexServiceServicer):
    def __init__(self, node: Consensus, machine: DatabaseMachine) -> None:
        self._node = node
        self._machine = machine
        self._samples = {book.key: book for book in load_catalogue()}
        self._start_over()
        # Every book that has changed up to this revision is either indexed or pending.
        self._revision = -1
        self._pending: set[str] = set()

    def _start_over(self) -> None:
        self._index = NameIndex()
        # The indexed keys that are not in the catalogue, because they lack a stock level or belong to the lab.
        self._unlisted: set[str] = set()
        # The books of the catalogue that are no longer sold.
        self._removed: set[str] = set()

    async def FindBookKeys(self, request: pb.FindBookKeysRequest, context: CallContext) -> pb.FindBookKeysResponse:
        if len(request.names) + len(request.words) > BOOK_NAMES_MAX:
            raise InvalidArgument(f"a request has at most {BOOK_NAMES_MAX} names and words")
        with raft_errors():
            await self._node.read_barrier(timeout_s=context.time_remaining())
        await self._catch_up()

        found = {key for name in request.names for key in self._index.named(name)}
        if request.title_part:
            found.update(self._index.with_title_part(request.title_part))
        if request.words:
            found.update(self._index.with_words(request.words))
        if len(found) > FOUND_MAX:
            return pb.FindBookKeysResponse(has_too_many=True)
        has_samples = all(price_key(key) in self._machine.keyspace.stored for key in self._samples)
        on_sale = len(self._index) - len(self._unlisted) - len(self._removed)
        return pb.FindBookKeysResponse(
            book_keys=sorted(found),
            priced_keys=len(self._index),
            has_samples=has_samples,
            counts=pb.BookCounts(on_sale=on_sale, removed=len(self._removed)),
        )

    async def _catch_up(self) -> None:
        """Concurrent requests share the work, and a cancelled one leaves the rest to the next."""
        while True:
            self._note_changes()
            for _ in range(min(len(self._pending), _BATCH_BOOKS)):
                self._put(self._pending.pop())
            if not self._pending:
                return
            await asyncio.sleep(0)

    def _note_changes(self) -> None:
        # `status.last_applied` may lag behind the state machine, so take the higher of the two.
        applied = max(self._node.status.last_applied, self._machine.changes.revision)
        if changed := self._machine.changes.after(self._revision, applied, KEYS_MAX):
            keys, self._revision = changed
        else:
            keys, self._revision = list(self._machine.keyspace.stored), applied
            self._start_over()
        for key in keys:
            book = key.partition(":")[2]
            # Only a book's first stock level matters, so a sale costs the index nothing.
            may_list_book = key.startswith(STOCK_PREFIX) and book in self._unlisted
            if key.startswith((DETAILS_PREFIX, PRICE_PREFIX)) or may_list_book:
                self._pending.add(book)

    def _put(self, key: str) -> None:
        stored = self._machine.keyspace.stored
        if price_key(key) not in stored:
            return
        details = self._details(key)
        others = [without_suffix(key), own_book_id(key), details.isbn, details.sku.casefold()]
        if sample := self._samples.get(key):
            others += [sample.book_id, sample.isbn, sample.sku.casefold()]
        searched = details.author + details.isbn + details.sku
        self._index.put(key, details.title or key, *filter(None, others), searched=searched)

        self._unlisted.discard(key)
        self._removed.discard(key)
        if stock_key(key) not in stored or (key.startswith(LAB_EDITION) and details_key(key) not in stored):
            self._unlisted.add(key)
        elif details.removed:
            self._removed.add(key)

    def _details(self, key: str) -> BookDetails:
        """A book without readable details is known by its key."""
        if stored := self._machine.keyspace.stored.get(details_key(key)):
            return decode(key, str(stored.value)) or BookDetails()
        return details_of(self._samples[key]) if key in self._samples else BookDetails()
