"""The client of the database cluster.

client = DatabaseClient(["db-node1:50052", "db-node2:50052", "db-node3:50052"])
entry = await client.read("stock:Book A", timeout_s=5)
await client.write("stock:Book A", 10, expected_version=entry.version, timeout_s=5)
await client.close()
"""

import asyncio
import itertools
import secrets
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, Protocol, TypeVar

import msgspec

from utils.db_client.round_robin import RoundRobinChannel
from utils.domain.movements import Movement, MovementCause, MovementKind, StockHistory
from utils.pb import book_index_pb2, book_index_pb2_grpc, database_pb2 as pb, database_pb2_grpc
from utils.rpc.channel import Channel, UnaryMethod
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import (
    DeadlineExceeded,
    InvalidArgument,
    ServiceError,
    Unavailable,
)
from utils.rpc.transport import Credentials
from utils.runtime.delays import Delay, process_delay

# One lookup in the index of books takes this many names, which suffices for a delivery note of 80 lines.
BOOK_NAMES_MAX: Final = 500

# A stale read tries the next node if the current node takes longer than this to return a response or a page. The limit
# grows while the nodes or this process are late (utils/runtime/delays.py), up to the caller's timeout.
STALE_TRY_TIMEOUT_S = 1.0
# A stale read also tries the next node if the data is older than this, because the current node may be partitioned.
STALE_MS_ACCEPTED = 5_000
WRITES_IN_FLIGHT_MAX = 64
_PAGE = 1_000
# On a slow link, sending such a write twice costs more than finding the primary first.
_LARGE_WRITE_BYTES = 100_000
# The request's `quantity` field is a uint32.
_QUANTITY_MAX = 2**32 - 1

_Write = TypeVar("_Write", bound="_HasRequestId")
_Response = TypeVar("_Response")


class _HasRequestId(Protocol):
    @property
    def request_id(self) -> pb.RequestId: ...


class DatabaseEntry(msgspec.Struct, frozen=True, gc=False):
    """A key with its value and version. For a stock key, `value` includes the `reserved` copies."""

    key: str
    value: int | str
    version: int
    reserved: int = 0
    # The copies that orders hold, but that a count did not find.
    missing: int = 0


class BookStock(msgspec.Struct, frozen=True):
    """`history` is None until a transaction with a cause changes the stock."""

    entry: DatabaseEntry
    history: StockHistory | None


class StaleEntries(msgspec.Struct, frozen=True):
    """The result of a stale read. `stale_ms` is an upper bound on its staleness, or None if that is unknown."""

    entries: tuple[DatabaseEntry, ...]
    stale_ms: int | None


class Page(StaleEntries, frozen=True):
    """One page of keys or changes. The page is up to date as of the log index `revision`."""

    revision: int
    more: bool


class Operation(msgspec.Struct, frozen=True):
    """One step of a transaction. The step writes `put`, adds `add` to an integer, or only checks the key's version."""

    key: str
    put: int | str | None = None
    add: int | None = None
    # An expected version of 0 requires that the key does not exist yet.
    expected_version: int | None = None


_Stale = TypeVar("_Stale", bound=StaleEntries)


class DatabaseClient:
    """Use it from one event loop. Every method may raise ServiceError (utils.rpc.errors).

    Writes go to the primary. A write is retried until a primary responds, and takes effect at most once. After
    DeadlineExceeded or Unavailable, its outcome is unknown. Reads go to the nodes in turn, and are linearizable unless
    the method says that they are stale.
    """

    def __init__(self, addresses: Sequence[str], *, credentials: Credentials | None = None) -> None:
        """`addresses` has the host:port of each node."""
        if isinstance(addresses, str):
            raise TypeError(f"addresses must be a list, not a single string: [{addresses!r}]")
        self._primary_channel = ClusterChannel(addresses, credentials)
        self._primary = database_pb2_grpc.DatabaseServiceStub(self._primary_channel)
        self._book_index = book_index_pb2_grpc.BookIndexServiceStub(self._primary_channel)
        self._has_found_primary = False
        self._read_delay = Delay("the database serves stale reads late")
        self._channels = {address: Channel(address, credentials) for address in addresses}
        self._nodes = {
            address: database_pb2_grpc.DatabaseServiceStub(channel) for address, channel in self._channels.items()
        }
        self._round_robin = RoundRobinChannel(self._channels.values(), self._primary_channel)
        self._any_node = database_pb2_grpc.DatabaseServiceStub(self._round_robin)
        # A pool of client ids, each with its own sequence counter. The database deduplicates only the latest request
        # from each client id, so concurrent writes must use different ids. The pool is LIFO, so that a client with few
        # concurrent writes uses few ids.
        self._ids: asyncio.LifoQueue[tuple[str, Iterator[int]]] = asyncio.LifoQueue()
        client_id = secrets.token_hex(16)
        for number in reversed(range(WRITES_IN_FLIGHT_MAX)):
            self._ids.put_nowait((f"{client_id}-{number}", itertools.count(1)))

    async def close(self) -> None:
        await self._primary_channel.close()
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    # This alias lets contextlib.aclosing close the client.
    aclose = close

    async def read(self, key: str, *, timeout_s: float) -> DatabaseEntry:
        """Reads a key linearizably. Raises NotFound for a key that was never written."""
        response = await self._any_node.Read(pb.ReadRequest(key=key), timeout=timeout_s)
        return _entry(response.entry)

    async def read_many(self, keys: Sequence[str], *, timeout_s: float) -> tuple[list[DatabaseEntry], int]:
        """Reads the first of some distinct keys linearizably. Returns those that exist, and how many keys it read."""
        response = await self._any_node.ReadMany(pb.ReadManyRequest(keys=keys[:_PAGE]), timeout=timeout_s)
        return [_entry(entry) for entry in response.entries], response.keys_read

    async def read_all(self, prefix: str, *, timeout_s: float) -> tuple[DatabaseEntry, ...]:
        """Returns every key that begins with `prefix`, sorted.

        Each page is linearizable, but the scan is not atomic. `timeout_s` applies to each page.
        """
        return (await _scan(prefix, pb.CONSISTENCY_LINEARIZABLE, self._any_node, timeout_s)).entries

    async def read_stock_histories(self, title: str = "", *, timeout_s: float) -> list[BookStock]:
        """Returns the stock of the book with this key, or else of all books. `timeout_s` applies to each page."""
        request = pb.ReadStockHistoriesRequest(book=title)
        books = []
        while True:
            page = await self._any_node.ReadStockHistories(request, timeout=timeout_s)
            books += [BookStock(_entry(book.entry), _history(book)) for book in page.books]
            if not page.next:
                return books
            request.after_book = page.next

    async def find_book_keys(
        self, names: Collection[str] = (), title_part: str = "", *, words: Collection[str] = (), timeout_s: float
    ) -> book_index_pb2.FindBookKeysResponse | None:
        """Looks books up in the primary's index. Returns None if the caller must read all books instead."""
        if len(names) + len(words) > BOOK_NAMES_MAX:
            return None
        request = book_index_pb2.FindBookKeysRequest(names=names, title_part=title_part, words=words)
        found = await self._book_index.FindBookKeys(request, timeout=timeout_s)
        has_ignored_words = bool(words) and not found.HasField("counts")
        return None if found.has_too_many or has_ignored_words else found

    async def read_revision(self, *, timeout_s: float) -> int:
        """Returns a revision that includes every completed write."""
        request = pb.ReadAllRequest(max_entries=1, consistency=pb.CONSISTENCY_LINEARIZABLE)
        revision: int = (await self._any_node.ReadAll(request, timeout=timeout_s)).revision
        return revision

    async def node_statuses(self, *, timeout_s: float) -> dict[str, pb.GetDatabaseStatusResponse | ServiceError]:
        """Returns each node's status, or the error from requesting it, by address."""

        async def ask(node: database_pb2_grpc.DatabaseServiceStub) -> pb.GetDatabaseStatusResponse | ServiceError:
            try:
                return await node.GetStatus(pb.GetDatabaseStatusRequest(), timeout=timeout_s)
            except ServiceError as error:
                return error

        return dict(zip(self._nodes, await asyncio.gather(*map(ask, self._nodes.values())), strict=True))

    async def read_stale(self, key: str, *, timeout_s: float) -> StaleEntries:
        """Returns one entry from any node. Raises NotFound if that node does not have the key."""
        request = pb.ReadRequest(key=key, consistency=pb.CONSISTENCY_STALE)

        async def ask(node: database_pb2_grpc.DatabaseServiceStub, timeout: float) -> StaleEntries:
            response = await node.Read(request, timeout=timeout)
            stale_ms = response.stale_ms if response.HasField("stale_ms") else None
            return StaleEntries((_entry(response.entry),), stale_ms)

        return await self._read_round_robin(ask, timeout_s)

    async def read_all_stale(self, prefix: str, *, timeout_s: float) -> StaleEntries:
        """Returns every key that begins with `prefix`, sorted, from any one node. `timeout_s` applies to each page."""
        return await self._read_round_robin(partial(_scan, prefix, pb.CONSISTENCY_STALE), timeout_s)

    async def read_page_stale(self, prefix: str, after_key: str, *, min_revision: int = 0, timeout_s: float) -> Page:
        """Returns the next page of keys that begin with `prefix`, from any node that has reached `min_revision`."""
        request = pb.ReadAllRequest(
            prefix=prefix, after_key=after_key, consistency=pb.CONSISTENCY_STALE, min_revision=min_revision
        )

        async def ask(node: database_pb2_grpc.DatabaseServiceStub, timeout: float) -> Page:
            return _page(await node.ReadAll(request, timeout=timeout))

        return await self._read_round_robin(ask, timeout_s)

    async def read_changes(self, prefixes: Sequence[str], after_revision: int, *, timeout_s: float) -> Page:
        """Returns the next page of changed entries from any node. See `utils.db_client.watch` for error handling."""
        request = pb.ReadChangesRequest(prefixes=prefixes, after_revision=after_revision)

        async def ask(node: database_pb2_grpc.DatabaseServiceStub, timeout: float) -> Page:
            return _page(await node.ReadChanges(request, timeout=timeout))

        return await self._read_round_robin(ask, timeout_s)

    async def write(self, key: str, value: int | str, *, expected_version: int | None = None, timeout_s: float) -> int:
        """Writes the value, and returns the new version. An `expected_version` of 0 requires that the key is new.

        Raises FailedPrecondition on a version mismatch, and InvalidArgument for a value that the key cannot hold, or
        for one of the shop's own keys (utils.db_client.keys).
        """
        request = pb.WriteRequest(key=key, value=_value(value), expected_version=expected_version)
        response: pb.WriteResponse = await self._send_once(self._primary.Write, request, timeout_s)
        return response.version

    async def write_all(self, values: Mapping[str, int | str], *, timeout_s: float) -> None:
        """Writes all values (at most 1 MiB in total) atomically. Refuses the same keys as `write`."""
        request = pb.WriteAllRequest(values={key: _value(value) for key, value in values.items()})
        await self._send_once(self._primary.WriteAll, request, timeout_s)

    async def transact(
        self, operations: Sequence[Operation], *, timeout_s: float, cause: MovementCause | None = None
    ) -> None:
        """Applies all operations or none. Each key may appear once, and the limits are 1 MiB and 2,000 keys.

        Raises FailedPrecondition, whose metadata has the `key` and the `reason`: "version_conflict", "too_few_copies"
        or "too_many_copies". Raises NotFound for an addition to a key that was never written.

        With a `cause`, each change of stock is recorded as a movement, and a count may take more copies than are free.
        """
        why = pb.Cause(**msgspec.structs.asdict(cause)) if cause else None
        request = pb.TransactRequest(operations=[_operation(operation) for operation in operations], cause=why)
        if request.ByteSize() > _LARGE_WRITE_BYTES and not self._has_found_primary:
            # A replica redirects a write only after it has received all of it. This one changes nothing.
            check = pb.TransactRequest(operations=[pb.Operation(key=operations[0].key)])
            await self._send_once(self._primary.Transact, check, timeout_s)
        await self._send_once(self._primary.Transact, request, timeout_s)

    async def decrement_stock(self, title: str, quantity: int, *, timeout_s: float) -> int:
        """Returns how many copies are left. Raises FailedPrecondition if fewer than `quantity` are free."""
        if not 1 <= quantity <= _QUANTITY_MAX:
            raise InvalidArgument(f"the number of copies must be from 1 to {_QUANTITY_MAX:,}, not {quantity}")
        request = pb.DecrementStockRequest(book=title, quantity=quantity)
        response: pb.DecrementStockResponse = await self._send_once(self._primary.DecrementStock, request, timeout_s)
        return response.stock

    async def _send_once(self, method: UnaryMethod[_Write, _Response], request: _Write, timeout_s: float) -> _Response:
        """Sends a write, using the same request id for all its retries."""
        deadline = asyncio.get_running_loop().time() + timeout_s
        try:
            async with asyncio.timeout_at(deadline):
                client_id, sequence = await self._ids.get()
        except TimeoutError:
            raise DeadlineExceeded(f"{WRITES_IN_FLIGHT_MAX} writes are in flight") from None
        try:
            request.request_id.CopyFrom(pb.RequestId(client_id=client_id, sequence=next(sequence)))
            response = await method(request, timeout=deadline - asyncio.get_running_loop().time())
            self._has_found_primary = True
            return response
        finally:
            self._ids.put_nowait((client_id, sequence))

    async def _read_round_robin(
        self, ask: Callable[[database_pb2_grpc.DatabaseServiceStub, float], Awaitable[_Stale]], timeout_s: float
    ) -> _Stale:
        """Returns the first response that is fresh enough, or else the freshest response. Raises if all nodes fail."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        try_s = STALE_TRY_TIMEOUT_S + max(self._read_delay.growth_s, process_delay().growth_s)
        # A node that is skipped for linearizable reads may still have data, so it comes last.
        channels = dict.fromkeys([*self._round_robin.next_nodes(), *self._channels.values()])
        responses: list[_Stale] = []
        error: ServiceError | None = None
        has_timed_out = False
        for channel in channels:
            asked_at = loop.time()
            if asked_at >= deadline:
                break
            try:
                response = await ask(self._nodes[channel.address], min(deadline - asked_at, try_s))
            except (Unavailable, DeadlineExceeded) as failure:
                error = failure
                has_timed_out |= isinstance(failure, DeadlineExceeded)
                continue
            self._read_delay.add(loop.time() - asked_at)
            if _staleness_ms(response) <= STALE_MS_ACCEPTED:
                return response
            responses.append(response)
        if responses:
            return min(responses, key=_staleness_ms)
        if has_timed_out and try_s < timeout_s:
            # Every node that is up needs at least this long.
            self._read_delay.add(try_s)
        raise error or DeadlineExceeded("no time was left to read")


async def _scan(
    prefix: str, consistency: pb.Consistency.ValueType, node: database_pb2_grpc.DatabaseServiceStub, timeout_s: float
) -> StaleEntries:
    """Returns all entries, and the highest staleness bound among the pages (None if one is unknown)."""
    entries: list[DatabaseEntry] = []
    stale_ms: int | None = 0
    while True:
        after_key = entries[-1].key if entries else ""
        request = pb.ReadAllRequest(prefix=prefix, after_key=after_key, max_entries=_PAGE, consistency=consistency)
        page = await node.ReadAll(request, timeout=timeout_s)

        entries += [_entry(entry) for entry in page.entries]
        if not page.HasField("stale_ms"):
            stale_ms = None
        elif stale_ms is not None:
            stale_ms = max(stale_ms, page.stale_ms)
        if not page.more:
            return StaleEntries(tuple(entries), stale_ms)


def _staleness_ms(response: StaleEntries) -> float:
    return float("inf") if response.stale_ms is None else response.stale_ms


def _page(response: pb.ReadAllResponse | pb.ReadChangesResponse) -> Page:
    stale_ms = response.stale_ms if response.HasField("stale_ms") else None
    return Page(tuple(map(_entry, response.entries)), stale_ms, response.revision, response.more)


def _operation(operation: Operation) -> pb.Operation:
    message = pb.Operation(key=operation.key, expected_version=operation.expected_version)
    if operation.put is not None:
        message.put.CopyFrom(_value(operation.put))
    elif operation.add is not None:
        message.add = operation.add
    return message


def _value(value: int | str) -> pb.Value:
    if isinstance(value, float):
        raise TypeError(f"a value must be an integer or a string, not {value!r}")
    return pb.Value(integer=value) if isinstance(value, int) else pb.Value(text=value)


def _entry(entry: pb.Entry) -> DatabaseEntry:
    value = entry.value.integer if entry.value.WhichOneof("kind") == "integer" else entry.value.text
    return DatabaseEntry(entry.key, value, entry.version, entry.reserved, entry.missing)


def _history(book: pb.BookStock) -> StockHistory | None:
    if not book.HasField("history"):
        return None
    movements = (Movement(MovementKind(it.kind), it.difference, it.at_ms, it.author) for it in book.history.movements)
    return StockHistory(book.history.opening, book.history.since_position, tuple(movements))
