"""Encrypted records in the replicated database, with a copy in memory that outlasts an outage of the database.

The database cannot delete a key, so each kind of record has a ring of keys in which a new record replaces the oldest.
Every write also puts a random value into the head key, conditional on the head's version. This serialises the writes of
all instances, and one linearizable read of the head tells an instance whether its copy is current.

| what happens | outcome |
|---|---|
| Another instance writes. | The next read finds another head, and loads all records again. |
| The database is slow or down. | One call times out, and the log says so. Later calls use the copy without waiting. |
| It stays down for hours. | New records wait in memory, at most a ring of each kind, and are lost with the process. |
| It recovers. | `follow` notices, and writes the waiting records. |
| The response to a write is lost. | The write is repeated, except for records whose names are already in their ring. |
| The database has been down since the start. | Reads raise UnavailableError. They never report an empty ring. |
"""

import base64
import contextlib
import secrets
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, NamedTuple, NoReturn

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotFoundError, RefusedError, ShopError, UnavailableError
from utils.db_client.client import DatabaseEntry, Operation
from utils.db_client.keys import OFFICE_PREFIX
from utils.observe.logging import get_logger
from utils.storage.sealing import CannotOpenError, Sealer

log = get_logger()

HEAD_KEY: Final = f"{OFFICE_PREFIX}head"
# Long enough for an election, and short enough to wait for once before a page appears.
CALL_TIMEOUT_S = 3.0
_FOLLOW_INTERVAL_S: Final = 2.0
# A record has at most 16 kB, and a transaction at most 1 MiB.
_BATCH_MAX: Final = 50
_CONFLICTS_MAX: Final = 10
_NOT_LOADED: Final = (
    "the back office cannot check your login, because the shop's database is not responding. Your password has not "
    "changed. Try again in a moment"
)


class Ring(NamedTuple):
    prefix: str
    size: int


class RingRecord(msgspec.Struct, frozen=True, gc=False):
    # Unique in its ring.
    name: str
    at_ms: int
    texts: tuple[str, ...]
    # The position in the ring's history, counted from 1. It is assigned when the record is added.
    id: int = 0


class _Head(NamedTuple):
    """The entry of HEAD_KEY. Its version is 0 before the first write."""

    value: int | str
    version: int


class Rings:
    """One instance's copy of the rings, which it keeps in step with the database. Thread-safe.

    Call `refresh` before a read that must see the writes of other instances.
    """

    def __init__(self, shop: Shop, key: str, rings: Sequence[Ring]) -> None:
        self._shop = shop
        self._sealer = Sealer([key])
        self._rings = rings
        # Held during calls to the database, all of which have timeouts.
        self._syncing = threading.Lock()
        self._is_down = False
        # Guards the fields below, and is never held during a call.
        self._lock = threading.Lock()
        # The head that belongs to the copy, or None until the first load.
        self._head: _Head | None = None
        self._stored: dict[Ring, dict[str, RingRecord]] = {ring: {} for ring in rings}
        self._waiting: dict[Ring, dict[str, RingRecord]] = {ring: {} for ring in rings}
        self._unreadable: set[Ring] = set()

    def follow(self) -> NoReturn:
        """Keeps the copy current, also while nobody uses the back office, and detects the end of an outage."""
        while True:
            try:
                with contextlib.suppress(ShopError):
                    self.sync()
            except Exception:
                # Without this loop, an outage would never end.
                log.exception("the back office's state cannot be synchronised")
            time.sleep(_FOLLOW_INTERVAL_S)

    def sync(self) -> None:
        """Updates the copy and writes the waiting records, even if the database was down. Raises ShopError."""
        with self._syncing, self._noting_outage():
            self._write(self._next_batch)

    def refresh(self) -> None:
        """Like `sync`, but keeps the copy during an outage. Raises UnavailableError only if there is no copy."""
        self._try_sync()
        if self._head is None:
            raise UnavailableError(_NOT_LOADED)

    def find(self, ring: Ring, name: str) -> RingRecord | None:
        with self._lock:
            return self._stored[ring].get(name) or self._waiting[ring].get(name)

    def records(self, ring: Ring) -> list[RingRecord]:
        """Returns the records, oldest first. The ids of those that wait for the database are provisional."""
        with self._lock:
            return [*self._stored[ring].values(), *self._numbered(ring, self._waiting[ring].values())][-ring.size :]

    def is_unreadable(self, ring: Ring) -> bool:
        """Returns whether the ring has only records that were encrypted with another key."""
        with self._lock:
            return ring in self._unreadable and not self._stored[ring]

    def add(self, ring: Ring, record: RingRecord) -> None:
        """Adds a record unless its name is in the ring. During an outage, only this instance has it."""
        with self._lock:
            waiting = self._waiting[ring]
            waiting.setdefault(record.name, record)
            if len(waiting) > ring.size:
                del waiting[next(iter(waiting))]
        self._try_sync()

    def commit(self, ring: Ring, record: RingRecord, condition: Callable[[], bool] = lambda: True) -> bool:
        """Atomically checks `condition` on the current records and adds one. Raises ShopError during an outage."""
        with self._syncing, self._noting_outage():
            self._write(lambda: (ring, [record]) if not self.find(ring, record.name) and condition() else None)
            return self.find(ring, record.name) is not None

    def _try_sync(self) -> None:
        # The second check keeps the threads that waited for the lock from each waiting for a timeout too.
        if not self._is_down:
            with self._syncing, contextlib.suppress(ShopError):
                if not self._is_down:
                    with self._noting_outage():
                        self._write(self._next_batch)

    @contextlib.contextmanager
    def _noting_outage(self) -> Iterator[None]:
        try:
            yield
        except ShopError as error:
            if not self._is_down:
                log.warning("the database is unavailable for logins", has_copy=self._head is not None, why=str(error))
            self._is_down = True
            raise
        if self._is_down:
            log.info("the database is available for logins again")
        self._is_down = False

    def _write(self, next_batch: Callable[[], tuple[Ring, list[RingRecord]] | None]) -> None:
        """Updates the copy, and writes batches until there is none."""
        for _ in range(_CONFLICTS_MAX):
            self._load()
            with contextlib.suppress(RefusedError):
                while batch := next_batch():
                    self._transact(*batch)
                return
        raise UnavailableError("other instances of the back office keep changing its state")

    def _next_batch(self) -> tuple[Ring, list[RingRecord]] | None:
        with self._lock:
            ring = next((ring for ring in self._rings if self._waiting[ring]), None)
            return (ring, list(islice(self._waiting[ring].values(), _BATCH_MAX))) if ring else None

    def _transact(self, ring: Ring, records: list[RingRecord]) -> None:
        assert self._head is not None
        new_head = _Head(value=secrets.token_hex(16), version=self._head.version + 1)
        records = self._numbered(ring, records)
        operations = [self._put(ring, record) for record in records]
        operations.append(Operation(HEAD_KEY, new_head.value, expected_version=self._head.version))
        self._shop.run(self._shop.database.transact, operations, timeout_s=CALL_TIMEOUT_S)
        with self._lock:
            self._head = new_head
            self._keep(ring, [*self._stored[ring].values(), *records])

    def _load(self) -> None:
        """Reads all records again, unless the head shows that the copy is current."""
        head = self._read_head()
        if head == self._head:
            return
        # The scan is not atomic. The head was read before it, so a concurrent write leads to another load.
        entries = self._shop.run(self._shop.database.read_all, OFFICE_PREFIX, timeout_s=TIMEOUT_S)
        found = {ring: self._open_ring(ring, entries) for ring in self._rings}
        unreadable = {ring for ring, records in found.items() if None in records}
        if unreadable:
            prefixes = sorted(ring.prefix for ring in unreadable)
            log.error("records were encrypted with another ORDER_ID_KEY", keys=prefixes)
        with self._lock:
            self._head = head
            self._unreadable = unreadable
            for ring, records in found.items():
                readable = [record for record in records if record is not None]
                self._keep(ring, sorted(readable, key=lambda record: record.id))

    def _read_head(self) -> _Head:
        try:
            entry = self._shop.run(self._shop.database.read, HEAD_KEY, timeout_s=CALL_TIMEOUT_S)
        except NotFoundError:
            return _Head(value="", version=0)
        return _Head(entry.value, entry.version)

    def _open_ring(self, ring: Ring, entries: Iterable[DatabaseEntry]) -> list[RingRecord | None]:
        """Decrypts the entries that belong to the ring. None stands for one that cannot be read."""
        return [self._open(entry) for entry in entries if entry.key.startswith(ring.prefix) and entry.value]

    def _keep(self, ring: Ring, records: list[RingRecord]) -> None:
        stored = self._stored[ring] = {record.name: record for record in records[-ring.size :]}
        self._waiting[ring] = {name: record for name, record in self._waiting[ring].items() if name not in stored}

    def _numbered(self, ring: Ring, records: Iterable[RingRecord]) -> list[RingRecord]:
        last_id = next((record.id for record in reversed(self._stored[ring].values())), 0)
        return [msgspec.structs.replace(record, id=number) for number, record in enumerate(records, last_id + 1)]

    def _put(self, ring: Ring, record: RingRecord) -> Operation:
        key = f"{ring.prefix}{record.id % ring.size}"
        return Operation(key, base64.b64encode(self._sealer.seal(msgspec.json.encode(record), key)).decode())

    def _open(self, entry: DatabaseEntry) -> RingRecord | None:
        try:
            return msgspec.json.decode(
                self._sealer.open(base64.b64decode(str(entry.value)), entry.key), type=RingRecord
            )
        except (CannotOpenError, ValueError):
            return None
