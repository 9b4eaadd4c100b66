"""DatabaseService: reads and writes of the replicated database."""

from typing import Any

from db_node.database_machine import Command, DatabaseMachine, DecrementStock, Write, WriteAll, encode
from db_node.freshness import Freshness
from db_node.keyspace import Entry, Refusal, RefusalReason, StockLeft, Value, WriteResult, Written
from db_node.remembered_requests import RequestId
from utils.db_client.keys import LAB_EDITION, STOCK_PREFIX, price_key, stock_key
from utils.domain.order import TITLE_LENGTH_MAX
from utils.identity.permissions import LAB
from utils.identity.spiffe import Identity
from utils.pb import database_pb2 as pb, database_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    ResourceExhausted,
    ServiceError,
    Unavailable,
)

KEY_LENGTH_MAX = len(STOCK_PREFIX) + TITLE_LENGTH_MAX
TEXT_LENGTH_MAX = 4_096
ENTRIES_MAX = 1_000
RESERVATIONS_MAX = 1_000
CLIENT_ID_LENGTH_MAX = 64
# A write may be at most this large, which is half of the size limit of a log entry.
WRITTEN_BYTES_MAX = 1024 * 1024
_LAB_KEYS = (price_key(LAB_EDITION), stock_key(LAB_EDITION))


class DatabaseServicer(database_pb2_grpc.DatabaseServiceServicer):
    """Raises NotLeader on a replica, except for stale reads, and Unavailable if a write's outcome is unknown."""

    def __init__(self, node: Consensus, machine: DatabaseMachine, freshness: Freshness) -> None:
        self._node = node
        self._machine = machine
        self._freshness = freshness

    async def Read(self, request: pb.ReadRequest, context: Any) -> pb.ReadResponse:
        stale_ms = await self._consistent(request.consistency, context)
        entry = self._machine.keyspace.get(request.key)
        if entry is None and stale_ms is None:
            raise Unavailable(
                f"{self._node.status.node_id} does not have this key, and has not synced with a primary yet"
            )
        if entry is None:
            raise NotFound(f"{request.key[:KEY_LENGTH_MAX]} was never written")
        return pb.ReadResponse(entry=_entry(entry), stale_ms=stale_ms)

    async def ReadAll(self, request: pb.ReadAllRequest, context: Any) -> pb.ReadAllResponse:
        entries_max = min(request.max_entries or ENTRIES_MAX, ENTRIES_MAX)
        stale_ms = await self._consistent(request.consistency, context)
        entries, more = self._machine.keyspace.scan(request.prefix, request.after_key, entries_max)
        return pb.ReadAllResponse(entries=[_entry(entry) for entry in entries], more=more, stale_ms=stale_ms)

    async def Write(self, request: pb.WriteRequest, context: Any) -> pb.WriteResponse:
        _check_key(request.key)
        _check_writer(context.caller, request.key)
        expected_version = request.expected_version if request.HasField("expected_version") else None
        command = Write(request.key, _value(request.value), expected_version, _request_id(request.request_id))
        result = await self._write(command, context)
        assert isinstance(result, Written), result
        return pb.WriteResponse(version=result.version)

    async def WriteAll(self, request: pb.WriteAllRequest, context: Any) -> pb.WriteAllResponse:
        if not request.values or request.ByteSize() > WRITTEN_BYTES_MAX:
            raise InvalidArgument(f"a call writes at least one value, and at most {WRITTEN_BYTES_MAX} bytes")
        for key in request.values:
            _check_key(key)
        values = {key: _value(value) for key, value in request.values.items()}
        await self._write(WriteAll(values, _request_id(request.request_id)), context)
        return pb.WriteAllResponse()

    async def DecrementStock(self, request: pb.DecrementStockRequest, context: Any) -> pb.DecrementStockResponse:
        if not 1 <= len(request.book) <= TITLE_LENGTH_MAX:
            raise InvalidArgument(f"book is a title of 1 to {TITLE_LENGTH_MAX} characters")
        if request.quantity < 1:
            raise InvalidArgument("quantity is at least 1")
        command = DecrementStock(request.book, request.quantity, _request_id(request.request_id))
        result = await self._write(command, context)
        assert isinstance(result, StockLeft), result
        return pb.DecrementStockResponse(stock=result.stock, version=result.version)

    async def GetDatabaseStatus(
        self, request: pb.GetDatabaseStatusRequest, context: Any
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

    async def _write(self, command: Command, context: Any) -> Written | StockLeft:
        with raft_errors():
            result: WriteResult = await self._node.propose(encode(command), timeout_s=context.time_remaining())
        if isinstance(result, Refusal):
            raise _refused(result)
        return result

    async def _consistent(self, consistency: pb.Consistency.ValueType, context: Any) -> int | None:
        """Waits until a read would have the requested consistency. Returns the staleness bound in ms, if known."""
        if consistency == pb.CONSISTENCY_STALE:
            return self._freshness.stale_ms
        if consistency != pb.CONSISTENCY_LINEARIZABLE:
            raise InvalidArgument(f"consistency {consistency} is not known")
        with raft_errors():
            await self._node.read_barrier(timeout_s=context.time_remaining())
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


def _entry(entry: Entry) -> pb.Entry:
    value = pb.Value(integer=entry.value) if isinstance(entry.value, int) else pb.Value(text=entry.value)
    return pb.Entry(key=entry.key, value=value, version=entry.version, reserved=entry.reserved)


def _check_key(key: str) -> None:
    if not 1 <= len(key) <= KEY_LENGTH_MAX:
        raise InvalidArgument(f"a key has from 1 to {KEY_LENGTH_MAX} characters")


def _check_writer(caller: Identity | None, key: str) -> None:
    """Raises PermissionDenied if the lab writes any key but its own. This protects the data of a real shop."""
    if caller is not None and caller.service == LAB and not key.startswith(_LAB_KEYS):
        raise PermissionDenied(f"{caller.uri} may write only the price and stock of its own books, not {key!r}")


def _value(message: pb.Value) -> Value:
    kind = message.WhichOneof("kind")
    if kind is None:
        raise InvalidArgument("value is missing")
    if kind == "integer":
        return message.integer
    if len(message.text) > TEXT_LENGTH_MAX:
        raise InvalidArgument(f"a text value has at most {TEXT_LENGTH_MAX} characters")
    return message.text


def _request_id(message: pb.RequestId) -> RequestId:
    if not 1 <= len(message.client_id) <= CLIENT_ID_LENGTH_MAX or message.sequence < 1:
        raise InvalidArgument(f"request_id needs a client_id of 1 to {CLIENT_ID_LENGTH_MAX} characters and a sequence")
    return RequestId(message.client_id, message.sequence)


def _refused(refusal: Refusal) -> ServiceError:
    match refusal.reason:
        case RefusalReason.KEY_UNKNOWN:
            return NotFound(refusal.message)
        case RefusalReason.WRONG_VALUE:
            return InvalidArgument(refusal.message)
        case RefusalReason.FULL:
            return ResourceExhausted(refusal.message)
        case _:
            return FailedPrecondition(refusal.message, reason=refusal.reason)
