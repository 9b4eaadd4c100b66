"""DatabaseService: reads and writes of the replicated database."""

import secrets
from collections.abc import Awaitable, Callable
from itertools import accumulate, count, takewhile

from db_node import capacity, json_values, stock_history
from db_node.database_machine import ClientWrite, DatabaseMachine, DecrementStock, Transact, Write, WriteAll, encode
from db_node.freshness import Freshness
from db_node.keyspace import RELEASED_KEYS_MAX
from db_node.remembered_requests import RequestId
from db_node.values import KeyEntry, LoggedOperation, Refusal, RefusalReason, StockLeft, Value, WriteResult, Written
from utils.db_client.keys import LAB_EDITION, OFFICE_PREFIX, STOCK_PREFIX, price_key, refusal_of_plain_write, stock_key
from utils.domain.movements import MovementCause
from utils.domain.order import TITLE_LENGTH_MAX
from utils.identity.permissions import BACK_OFFICE, LAB, OPERATOR
from utils.identity.spiffe import Identity
from utils.pb import database_pb2 as pb, database_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    ServiceError,
    Unavailable,
)
from utils.rpc.mirror import flat_to_proto, struct_from_proto

KEY_LENGTH_MAX = len(STOCK_PREFIX) + TITLE_LENGTH_MAX
TEXT_LENGTH_MAX = 16_384
ENTRIES_MAX = 1_000
# A page is cut short at this many characters, so that the response fits in a gRPC message.
PAGE_TEXT_MAX = 1_000_000
# Applying a transaction blocks the event loop, so its size is limited to keep heartbeats on time.
OPERATIONS_MAX = 2_000
RESERVATIONS_MAX = 1_000
CLIENT_ID_LENGTH_MAX = 64
AUTHOR_LENGTH_MAX = 200
# A write may be at most this large, which is half of the size limit of a log entry.
WRITTEN_BYTES_MAX = 1024 * 1024
# Converting a page of histories blocks the event loop, so it is cut short at this size.
_HISTORY_BYTES_MAX = 100_000
_LAB_KEYS = (price_key(LAB_EDITION), stock_key(LAB_EDITION))
# No key of the back office sorts after this one.
_LAST_OFFICE_KEY = OFFICE_PREFIX.ljust(KEY_LENGTH_MAX, "\U0010ffff")
_REUSED_REQUEST_ID = "request_id was already used for another kind of write"

_WriteRequest = pb.WriteRequest | pb.WriteAllRequest | pb.TransactRequest | pb.DecrementStockRequest


class DatabaseServicer(database_pb2_grpc.DatabaseServiceServicer):
    """Every node serves reads. A replica raises NotLeader for a write, and for a read that it cannot make current.

    A write raises Unavailable if its outcome is unknown. The back office's keys are hidden from the other services.
    """

    def __init__(
        self,
        node: Consensus,
        machine: DatabaseMachine,
        freshness: Freshness,
        confirm_empty: Callable[[], Awaitable[None]] | None = None,
        memory_mib: int = capacity.MEMORY_MIB,
    ) -> None:
        """`confirm_empty` raises a RaftError if the database may be empty because it has lost its data."""
        self._confirm_empty = confirm_empty
        self._memory_mib = memory_mib
        self._node = node
        self._machine = machine
        self._freshness = freshness
        self._own_client_id = f"node-{secrets.token_hex(16)}"
        self._own_sequence = count(1)

    async def Read(self, request: pb.ReadRequest, context: CallContext) -> pb.ReadResponse:
        if context.caller is not None and _is_hidden(request.key, context.caller):
            raise PermissionDenied(f"{context.caller.uri} may not read the back office's keys")
        stale_ms = await self._consistent(request.consistency, context)
        entry = self._machine.keyspace.get(request.key)
        if entry is None and stale_ms is None:
            raise Unavailable(
                f"{self._node.status.node_id} does not have this key, and has not synced with a primary yet"
            )
        if entry is None:
            raise NotFound(f"{request.key[:KEY_LENGTH_MAX]} was never written")
        return pb.ReadResponse(entry=_entry(entry), stale_ms=stale_ms)

    async def ReadMany(self, request: pb.ReadManyRequest, context: CallContext) -> pb.ReadManyResponse:
        keys = request.keys[:ENTRIES_MAX]
        if len(set(keys)) < len(keys):
            raise InvalidArgument("a read may name each key only once")
        if context.caller is not None and any(_is_hidden(key, context.caller) for key in keys):
            raise PermissionDenied(f"{context.caller.uri} may not read the back office's keys")
        await self._consistent(pb.CONSISTENCY_LINEARIZABLE, context)
        entries = list(filter(None, map(self._machine.keyspace.get, keys)))
        page = _within_size(entries)
        keys_read = len(keys) if len(page) == len(entries) else keys.index(entries[len(page)].key)
        return pb.ReadManyResponse(entries=map(_entry, page), keys_read=keys_read)

    async def ReadAll(self, request: pb.ReadAllRequest, context: CallContext) -> pb.ReadAllResponse:
        entries_max = min(request.max_entries or ENTRIES_MAX, ENTRIES_MAX)
        await self._require_revision(request.min_revision, context)
        stale_ms = await self._consistent(request.consistency, context)
        entries, more = self._scan(request.prefix, request.after_key, entries_max, context.caller)
        page = _within_size(entries)
        return pb.ReadAllResponse(
            entries=map(_entry, page), more=more or len(page) < len(entries), stale_ms=stale_ms, revision=self._applied
        )

    async def ReadChanges(self, request: pb.ReadChangesRequest, context: CallContext) -> pb.ReadChangesResponse:
        await self._require_revision(request.after_revision, context)
        applied, prefixes, keys_max = self._applied, tuple(request.prefixes), ENTRIES_MAX
        while changed := self._machine.changes.after(request.after_revision, applied, keys_max):
            keys, revision = changed
            found = (self._machine.keyspace.get(key) for key in keys if key.startswith(prefixes))
            entries = [entry for entry in found if entry is not None and not _is_hidden(entry.key, context.caller)]
            # Never split one transaction across responses. Its size was already limited when it was written.
            if keys_max == 1 or len(_within_size(entries)) == len(entries):
                stale_ms = self._freshness.stale_ms
                return pb.ReadChangesResponse(
                    entries=map(_entry, entries), revision=revision, more=revision < applied, stale_ms=stale_ms
                )
            keys_max //= 10
        raise FailedPrecondition("this node no longer knows the changes after that revision", reason="compacted")

    async def Transact(self, request: pb.TransactRequest, context: CallContext) -> pb.TransactResponse:
        if not 1 <= len(request.operations) <= OPERATIONS_MAX or request.ByteSize() > WRITTEN_BYTES_MAX:
            raise InvalidArgument(
                f"a transaction has from 1 to {OPERATIONS_MAX} operations, and at most {WRITTEN_BYTES_MAX} bytes"
            )
        operations = tuple(map(_operation, request.operations))
        if len({operation.key for operation in operations}) < len(operations):
            raise InvalidArgument("a transaction may name each key only once")
        cause = struct_from_proto(request.cause, MovementCause) if request.HasField("cause") else None
        if cause and len(cause.author) > AUTHOR_LENGTH_MAX:
            raise InvalidArgument(f"an author's name has at most {AUTHOR_LENGTH_MAX} characters")
        await self._write(Transact(operations, self._request_id(request), cause), context)
        return pb.TransactResponse()

    async def ReadStockHistories(
        self, request: pb.ReadStockHistoriesRequest, context: CallContext
    ) -> pb.ReadStockHistoriesResponse:
        await self._consistent(pb.CONSISTENCY_LINEARIZABLE, context)
        keyspace = self._machine.keyspace
        if request.book:
            entries, more = list(filter(None, [keyspace.get(stock_key(request.book))])), False
        else:
            entries, more = keyspace.scan(STOCK_PREFIX, stock_key(request.after_book), ENTRIES_MAX)
        response, size = pb.ReadStockHistoriesResponse(), 0
        for entry in entries:
            packed = keyspace.stored[entry.key].history
            if (size := size + len(packed)) > _HISTORY_BYTES_MAX and response.books:
                more = True
                break
            response.books.add(entry=_entry(entry), history=_history(packed))
        response.next = response.books[-1].entry.key.removeprefix(STOCK_PREFIX) if more else ""
        return response

    async def Write(self, request: pb.WriteRequest, context: CallContext) -> pb.WriteResponse:
        _check_key(request.key)
        _check_writer(context.caller, request.key)
        _check_plain_write(request.key)
        expected_version = request.expected_version if request.HasField("expected_version") else None
        value, request_id = _value(request.key, request.value), self._request_id(request)
        command: ClientWrite = Write(request.key, value, expected_version, request_id)
        if self._exceeds_released_limit(1):
            command = Transact((LoggedOperation(request.key, value, None, expected_version),), request_id)
        result = await self._write(command, context)
        if not isinstance(result, Written):
            raise InvalidArgument(_REUSED_REQUEST_ID)
        return pb.WriteResponse(version=result.version)

    async def WriteAll(self, request: pb.WriteAllRequest, context: CallContext) -> pb.WriteAllResponse:
        if not request.values or request.ByteSize() > WRITTEN_BYTES_MAX:
            raise InvalidArgument(f"a call writes at least one value, and at most {WRITTEN_BYTES_MAX} bytes")
        for key in request.values:
            _check_key(key)
            _check_plain_write(key)
        values = {key: _value(key, value) for key, value in request.values.items()}
        request_id = self._request_id(request)
        command: ClientWrite = WriteAll(values, request_id)
        if self._exceeds_released_limit(len(values)):
            command = Transact(tuple(LoggedOperation(key, value) for key, value in values.items()), request_id)
        await self._write(command, context)
        return pb.WriteAllResponse()

    async def DecrementStock(
        self, request: pb.DecrementStockRequest, context: CallContext
    ) -> pb.DecrementStockResponse:
        if not 1 <= len(request.book) <= TITLE_LENGTH_MAX:
            raise InvalidArgument(f"book is a title of 1 to {TITLE_LENGTH_MAX} characters")
        if request.quantity < 1:
            raise InvalidArgument("quantity is at least 1")
        command = DecrementStock(request.book, request.quantity, self._request_id(request))
        result = await self._write(command, context)
        if not isinstance(result, StockLeft):
            raise InvalidArgument(_REUSED_REQUEST_ID)
        return pb.DecrementStockResponse(stock=result.stock, version=result.version)

    async def GetStatus(
        self, request: pb.GetDatabaseStatusRequest, context: CallContext
    ) -> pb.GetDatabaseStatusResponse:
        status = self._node.status
        return pb.GetDatabaseStatusResponse(
            node_id=status.node_id,
            is_primary=status.ready,
            primary_id=status.leader_id or "",
            term=status.term,
            last_applied=status.last_applied,
            keys=len(self._machine.keyspace.stored),
            reservations=self._reservations(),
            stale_ms=self._freshness.stale_ms,
        )

    @property
    def _applied(self) -> int:
        # `status.last_applied` may lag behind the state machine, so take the higher of the two.
        return max(self._node.status.last_applied, self._machine.changes.revision)

    def _scan(
        self, prefix: str, after_key: str, entries_max: int, caller: Identity | None
    ) -> tuple[list[KeyEntry], bool]:
        entries, more = self._machine.keyspace.scan(prefix, after_key, entries_max)
        before = list(takewhile(lambda entry: not _is_hidden(entry.key, caller), entries))
        if len(before) == len(entries):
            return entries, more
        # A client continues after the last key of a page, so the page must reach past the hidden keys.
        after, more = self._machine.keyspace.scan(prefix, _LAST_OFFICE_KEY, entries_max - len(before))
        return before + after, more

    def _exceeds_released_limit(self, new_keys: int) -> bool:
        return len(self._machine.keyspace.stored) + new_keys > RELEASED_KEYS_MAX

    async def _require_revision(self, revision: int, context: CallContext) -> None:
        """Raises an error unless this node has applied `revision`.

        Only the primary can report that the revision does not exist. A replica may just be lagging, and raises
        Unavailable.
        """
        if revision <= self._applied:
            return
        if not self._node.status.ready:
            raise Unavailable(f"{self._node.status.node_id} has not reached revision {revision} yet")
        await self._consistent(pb.CONSISTENCY_LINEARIZABLE, context)
        if revision > self._applied:
            raise FailedPrecondition(f"the database never had revision {revision}", reason="future_revision")

    def _request_id(self, request: _WriteRequest) -> RequestId:
        """A write without an id gets the next one of this process, so it is never taken for a retry.

        One client id for all such writes keeps them from evicting real clients from the deduplication table. Propose
        the write before the next `await`, so that the ids reach the log in order.
        """
        if not request.HasField("request_id"):
            return RequestId(self._own_client_id, next(self._own_sequence))
        client_id, sequence = request.request_id.client_id, request.request_id.sequence
        if not 1 <= len(client_id) <= CLIENT_ID_LENGTH_MAX or sequence < 1:
            raise InvalidArgument(
                f"request_id needs a client_id of 1 to {CLIENT_ID_LENGTH_MAX} characters and a sequence"
            )
        return RequestId(client_id, sequence)

    async def _write(self, command: ClientWrite, context: CallContext) -> Written | StockLeft:
        # A replica only redirects, and a retry must get its first result.
        if self._node.status.ready and not self._machine.is_retry(command):
            capacity.require_room(self._machine.keyspace, command, self._memory_mib)
        with raft_errors():
            result: WriteResult = await self._node.propose(encode(command), timeout_s=context.time_remaining())
        if isinstance(result, Refusal):
            raise _refused(result)
        return result

    async def _consistent(self, consistency: pb.Consistency.ValueType, context: CallContext) -> int | None:
        """Waits until a read would have the requested consistency. Returns the staleness bound in ms, if known."""
        if self._confirm_empty is not None and not self._machine.keyspace.stored:
            with raft_errors():
                await self._confirm_empty()
        if consistency == pb.CONSISTENCY_STALE:
            return self._freshness.stale_ms
        if consistency != pb.CONSISTENCY_LINEARIZABLE:
            raise InvalidArgument(f"consistency {consistency} is not known")
        with raft_errors():
            await self._node.read_barrier(timeout_s=context.time_remaining(), allow_follower=True)
        return 0

    def _reservations(self) -> list[pb.Reservation]:
        reservations = [
            pb.Reservation(
                order_id=attempt.order_id, epoch=attempt.epoch, number=attempt.number, book=title, quantity=quantity
            )
            for attempt in self._machine.records.in_doubt[:RESERVATIONS_MAX]
            if (record := self._machine.records.get(attempt.order_id)) is not None
            for title, quantity in (record.work or {}).items()
        ]
        return reservations[:RESERVATIONS_MAX]


def _entry(entry: KeyEntry) -> pb.Entry:
    value = pb.Value(integer=entry.value) if isinstance(entry.value, int) else pb.Value(text=entry.value)
    return pb.Entry(key=entry.key, value=value, version=entry.version, reserved=entry.reserved, missing=entry.missing)


def _history(packed: bytes) -> pb.StockHistory | None:
    if (history := stock_history.unpack(packed)) is None:
        return None
    movements = [flat_to_proto(movement, pb.Movement) for movement in history.movements]
    return pb.StockHistory(opening=history.opening, since_position=history.since_position, movements=movements)


def _within_size(entries: list[KeyEntry]) -> list[KeyEntry]:
    sizes = accumulate(len(entry.value) if isinstance(entry.value, str) else 0 for entry in entries)
    return [entry for entry, size in zip(entries, sizes, strict=True) if size <= PAGE_TEXT_MAX]


def _operation(message: pb.Operation) -> LoggedOperation:
    _check_key(message.key)
    return LoggedOperation(
        message.key,
        _value(message.key, message.put) if message.HasField("put") else None,
        message.add if message.HasField("add") else None,
        message.expected_version if message.HasField("expected_version") else None,
    )


def _check_key(key: str) -> None:
    if not 1 <= len(key) <= KEY_LENGTH_MAX:
        raise InvalidArgument(f"a key has from 1 to {KEY_LENGTH_MAX} characters")


def _check_plain_write(key: str) -> None:
    """The state machine does not check this, because earlier releases have logged such writes."""
    if refusal := refusal_of_plain_write(key):
        raise InvalidArgument(refusal)


def _is_hidden(key: str, caller: Identity | None) -> bool:
    """The orchestrator faces the internet, and has the key with which the back office encrypts its login."""
    return key.startswith(OFFICE_PREFIX) and caller is not None and caller.service not in (BACK_OFFICE, OPERATOR)


def _check_writer(caller: Identity | None, key: str) -> None:
    """Raises PermissionDenied if the lab tries to write anything but the price or stock of its own books.

    This protects a real shop's data from the lab's experiments.
    """
    if caller is not None and caller.service == LAB and not key.startswith(_LAB_KEYS):
        raise PermissionDenied(f"{caller.uri} may write only the price and stock of its own books, not {key!r}")


def _value(key: str, message: pb.Value) -> Value:
    kind = message.WhichOneof("kind")
    if kind is None:
        raise InvalidArgument("value is missing")
    if len(message.text) > TEXT_LENGTH_MAX:
        raise InvalidArgument(f"a text value has at most {TEXT_LENGTH_MAX} characters")
    value = message.integer if kind == "integer" else message.text
    if why := json_values.why_refused(key, str(value)):
        raise InvalidArgument(why)
    return value


def _refused(refusal: Refusal) -> ServiceError:
    match refusal.reason:
        case RefusalReason.KEY_UNKNOWN:
            return NotFound(refusal.message)
        case RefusalReason.WRONG_VALUE:
            return InvalidArgument(refusal.message)
        case RefusalReason.FULL:
            return ResourceExhausted(refusal.message)
        case _:
            key = {"key": refusal.key} if refusal.key else {}
            return FailedPrecondition(refusal.message, reason=refusal.reason, **key)
