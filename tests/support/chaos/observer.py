"""Queries the system under test for its leaders and its stored data."""

import asyncio
import itertools
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from types import TracebackType
from typing import Any, Self, TypeVar

import msgspec
import psycopg
from msgspec.structs import replace

from bookstore.launcher.system import DB_NODES, QUEUE_NODES
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.testing.shop_client import CLUSTERS
from tests.support.chaos.evidence import Capture, Evidence, HandOut, Record, StockLevel
from tests.support.chaos.machines import Machines
from tests.support.order_queue.words import change_request
from tests.support.waiting import eventually
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES
from utils.db_client.client import DatabaseClient, Operation
from utils.pb import (
    database_pb2,
    database_pb2_grpc,
    payment_pb2,
    payment_pb2_grpc,
    raft_pb2,
    raft_pb2_grpc,
)
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotFound, ServiceError
from utils.settings import stored
from utils.settings.schema import ShopSettings

RPC_TIMEOUT_S = 20.0
LEADER_TIMEOUT_S = 30.0
_STATUS_TIMEOUT_S = 1.0
_REFUND_WAIT_MS = 5_000
_SETTLE_POLL_S = 0.5
_PAGE = 500
# The number of concurrent GetPayment requests.
_CONCURRENT_REQUESTS = 200

# The processes that write JSON logs, and the log events to look for.
_LOGGING = (*itertools.chain.from_iterable(CLUSTERS.values()), PAYMENT, ORCHESTRATOR, *VERIFICATION_SERVICES)
_HANDED_OUT = '"event": "orders handed out"'
_ALARM = '"event": "alarm: '

_T = TypeVar("_T")


class Observer:
    """Uses one event loop for the whole run. Addresses are looked up for each query, because restarts change them."""

    def __init__(self, machines: Machines) -> None:
        self._machines = machines
        self._runtime = BlockingRuntime()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._runtime.close()

    def leader(self, cluster: str) -> str:
        """Returns the cluster's ready leader with the highest term. Raises TimeoutError if there is none for 30 s."""
        nodes = CLUSTERS[cluster]

        def find() -> str | None:
            statuses = self._runtime.run(_all(_status(self._machines.address(node)) for node in nodes))
            terms = [it.term if it and it.role == "leader" and it.ready else 0 for it in statuses]
            return nodes[terms.index(max(terms))] if max(terms) > 0 else None

        try:
            return eventually(find, f"{cluster} has a leader", LEADER_TIMEOUT_S)
        except AssertionError as error:
            raise TimeoutError(f"{cluster} has no leader for {LEADER_TIMEOUT_S:.0f} s") from error

    def status(self, node: str) -> raft_pb2.GetRaftStatusResponse | None:
        """Returns None if the node does not respond."""
        return self._runtime.run(_status(self._machines.address(node)))

    def take_snapshot(self, node: str) -> None:
        async def ask(channel: Any) -> None:
            stub = raft_pb2_grpc.RaftAdminServiceStub(channel)
            await stub.TakeSnapshot(raft_pb2.TakeSnapshotRequest(), timeout=RPC_TIMEOUT_S)

        self._runtime.run(_with_channel(lambda: Channel(self._machines.address(node)), ask))

    def write_inventory(self, copies: dict[str, int], prices_cents: dict[str, int]) -> None:
        """Writes each title's price and stock. Call it before the clients start."""
        keys = {f"price:{title}": cents for title, cents in prices_cents.items()}
        keys |= {f"stock:{title}": count for title, count in copies.items()}

        client_id = secrets.token_hex(8)

        async def write(channel: Any) -> None:
            stub = database_pb2_grpc.DatabaseServiceStub(channel)
            for sequence, (key, value) in enumerate(keys.items(), 1):
                request = database_pb2.WriteRequest(
                    key=key,
                    value=database_pb2.Value(integer=value),
                    request_id=database_pb2.RequestId(client_id=client_id, sequence=sequence),
                )
                await stub.Write(request, timeout=RPC_TIMEOUT_S)

        self._runtime.run(_with_channel(self._database, write))

    def refund(self, order_id: str, restock: bool) -> str:
        """Requests a refund and waits briefly. Returns the refund code, or "" if still pending. Raises ServiceError."""
        request = change_request(order_id, RefundAll("A test.", restock), "chaos", wait_ms=_REFUND_WAIT_MS)
        response = self.ask_queue(ChangeServiceStub, "ChangeOrder", request)
        return str(response.record.refund.refund_code)

    def ask_queue(self, stub: Callable[[Any], Any], method: str, request: Any) -> Any:
        """Calls the queue's leader. Raises ServiceError, or RuntimeError while the whole system is restarting."""

        async def ask(channel: Any) -> Any:
            return await getattr(stub(channel), method)(request, timeout=RPC_TIMEOUT_S)

        addresses = [self._machines.address(node) for node in QUEUE_NODES]
        return self._runtime.run(_with_channel(lambda: ClusterChannel(addresses), ask))

    def write_settings(self, settings: ShopSettings) -> None:
        async def write(database: DatabaseClient) -> None:
            operations = [Operation(key, value) for key, value in stored.encode(settings).items()]
            await database.transact(operations, timeout_s=RPC_TIMEOUT_S)

        addresses = [self._machines.address(node) for node in DB_NODES]
        self._runtime.run(_with_channel(lambda: DatabaseClient(addresses), write))

    def stock(self) -> dict[str, int]:
        levels, _ = self._runtime.run(_with_channel(self._database, _read_database))
        return {title: level.copies for title, level in levels.items()}

    def gather(self, order_ids: set[str], *, settle_s: float) -> Evidence:
        """Collects all evidence. Waits up to `settle_s` for missing records and undecided transactions."""
        deadline = time.monotonic() + settle_s
        while True:
            evidence = self._evidence(order_ids)
            recorded = {record.order_id for record in evidence.records}
            reserved = any(level.reserved for level in evidence.stock.values())
            refunded = {capture.refund_code for capture in evidence.captures if capture.refund_code}
            refunded -= {record.refund_code for record in evidence.records}
            settled = (
                order_ids <= recorded and not refunded and not (evidence.holds or evidence.reservations or reserved)
            )
            if settled or time.monotonic() > deadline:
                return self._with_logs(evidence)
            time.sleep(_SETTLE_POLL_S)

    def _evidence(self, order_ids: set[str]) -> Evidence:
        async def read_payment(channel: Any) -> tuple[list[Capture], list[str]]:
            stub = payment_pb2_grpc.PaymentServiceStub(channel)
            return await _captures(stub), await _holds(stub, sorted(order_ids))

        stock, reservations = self._runtime.run(_with_channel(self._database, _read_database))
        payment = self._machines.address(PAYMENT).split(",")
        captures, holds = self._runtime.run(_with_channel(lambda: ClusterChannel(payment), read_payment))
        return Evidence(stock, reservations, captures, holds, _records(self._machines.database_url))

    def _with_logs(self, evidence: Evidence) -> Evidence:
        hand_outs = itertools.chain.from_iterable(map(_hand_outs, map(self._machines.logged, QUEUE_NODES)))
        lines = itertools.chain.from_iterable(map(self._machines.logged, _LOGGING))
        return replace(evidence, hand_outs=list(hand_outs), alarms=[line for line in lines if _ALARM in line])

    def _database(self) -> ClusterChannel:
        return ClusterChannel([self._machines.address(node) for node in DB_NODES])


async def _status(address: str) -> raft_pb2.GetRaftStatusResponse | None:
    async def ask(channel: Any) -> raft_pb2.GetRaftStatusResponse | None:
        stub = raft_pb2_grpc.RaftServiceStub(channel)
        try:
            return await stub.GetRaftStatus(raft_pb2.GetRaftStatusRequest(), timeout=_STATUS_TIMEOUT_S)
        except ServiceError:
            return None

    return await _with_channel(lambda: Channel(address), ask)


async def _read_database(channel: Any) -> tuple[dict[str, StockLevel], list[str]]:
    stub = database_pb2_grpc.DatabaseServiceStub(channel)
    stock: dict[str, StockLevel] = {}
    after, more = "", True
    while more:
        request = database_pb2.ReadAllRequest(prefix="stock:", after_key=after, max_entries=_PAGE)
        page = await stub.ReadAll(request, timeout=RPC_TIMEOUT_S)
        for entry in page.entries:
            stock[entry.key.removeprefix("stock:")] = StockLevel(entry.value.integer, entry.reserved)
        more = page.more
        after = page.entries[-1].key if page.entries else ""
    # The channel stays with the node that served the linearizable read above, so this status is at least as recent.
    status = await stub.GetStatus(database_pb2.GetDatabaseStatusRequest(), timeout=RPC_TIMEOUT_S)
    return stock, [reservation.order_id for reservation in status.reservations]


async def _captures(stub: Any) -> list[Capture]:
    captures: list[Capture] = []
    after = ""
    while True:
        request = payment_pb2.ListCapturesRequest(after_order_id=after, max_captures=_PAGE)
        page = (await stub.ListCaptures(request, timeout=RPC_TIMEOUT_S)).captures
        if not page:
            return captures
        captures += [
            Capture(found.order_id, found.amount_cents, found.confirmation_code, found.refund_code) for found in page
        ]
        after = page[-1].order_id


async def _holds(stub: Any, order_ids: list[str]) -> list[str]:
    async def held(order_id: str) -> bool:
        try:
            payment = await stub.GetPayment(payment_pb2.GetPaymentRequest(order_id=order_id), timeout=RPC_TIMEOUT_S)
        except NotFound:
            return False
        return bool(payment.state == payment_pb2.GetPaymentResponse.STATE_AUTHORISED)

    holds: list[str] = []
    for start in range(0, len(order_ids), _CONCURRENT_REQUESTS):
        asked = order_ids[start : start + _CONCURRENT_REQUESTS]
        responses = await asyncio.gather(*map(held, asked))
        holds += [order_id for order_id, is_held in zip(asked, responses, strict=True) if is_held]
    return holds


def _records(dsn: str) -> list[Record]:
    try:
        with psycopg.connect(dsn, connect_timeout=5) as connection:
            rows = connection.execute(
                "SELECT order_id, state, amount_cents, confirmation_code, items, coalesce(refund->>'refund_code', ''), "
                "position FROM order_records"
            ).fetchall()
    except psycopg.errors.UndefinedTable:
        return []  # The table does not exist until the first record is written.
    return [
        Record(order_id, state, amount_cents, code, _quantities(items), refund_code, position)
        for order_id, state, amount_cents, code, items, refund_code, position in rows
    ]


def _quantities(items: list[dict[str, Any]] | None) -> dict[str, int] | None:
    return None if items is None else {item["title"]: item["quantity"] for item in items}


def _hand_outs(lines: Iterable[str]) -> Iterator[HandOut]:
    for line in lines:
        # Skip a truncated log line. The queue was killed while writing the line, so the line's orders never reached an
        # executor.
        if _HANDED_OUT in line:
            with suppress(msgspec.DecodeError):
                yield msgspec.json.decode(line, type=HandOut)


async def _all(requests: Iterable[Awaitable[_T]]) -> list[_T]:
    return await asyncio.gather(*requests)


async def _with_channel(make: Callable[[], Any], use: Callable[[Any], Awaitable[_T]]) -> _T:
    """Creates the channel inside the event loop that uses it, as gRPC requires."""
    channel = make()
    try:
        return await use(channel)
    finally:
        await channel.close()
