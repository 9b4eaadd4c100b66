"""A blocking, thread-safe connection to a running shop."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, NoReturn, ParamSpec, Protocol, Self, TypeVar

import msgspec

from bookstore.shop import errors
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.cluster.topology import split_addresses
from utils.cluster.witnesses import ABSTAINS, problem_of
from utils.db_client.client import DatabaseClient
from utils.pb import (
    archive_pb2_grpc,
    backup_pb2_grpc,
    billing_pb2_grpc,
    change_pb2,
    change_pb2_grpc,
    covers_pb2_grpc,
    fulfilment_pb2_grpc,
    introspection_pb2_grpc,
    order_queue_pb2,
    order_queue_pb2_grpc,
    outbox_pb2_grpc,
    payment_pb2_grpc,
    refund_pb2_grpc,
    stuck_order_pb2_grpc,
    upgrade_pb2_grpc,
    witness_pb2,
    witness_pb2_grpc,
)
from utils.rpc.blocking import BlockingRuntime, Closable
from utils.rpc.channel import StubChannel, UnaryMethod
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.replicas import ReplicaChannel
from utils.rpc.transport import Credentials
from utils.storage.sealed_texts import open_texts, with_discount_code
from utils.storage.sealing import Sealer

if TYPE_CHECKING:
    from bookstore.shop.customers import CustomerData
    from bookstore.shop.rules.changes.change import Change

TIMEOUT_S: Final = 10.0
# A change to an old order also reads it from PostgreSQL.
_CHANGE_TIMEOUT_S: Final = 15.0
_ERRORS: Final = {
    "invalid_argument": errors.InvalidInputError,
    "not_found": errors.NotFoundError,
    "failed_precondition": errors.RefusedError,
    "unavailable": errors.UnavailableError,
    "deadline_exceeded": errors.UnavailableError,
}
_P = ParamSpec("_P")
_T = TypeVar("_T")
_Opened = TypeVar("_Opened", bound=Closable)
_Page = TypeVar("_Page", bound="_PagedResponse")


class _PagedResponse(Protocol):
    @property
    def next(self) -> int | str: ...


class _OrderResponse(Protocol):
    @property
    def record(self) -> order_queue_pb2.OrderRecord: ...


def _not_configured(argument: str) -> errors.NotConfiguredError:
    return errors.NotConfiguredError(f"this operation needs a Shop that was created with {argument}", argument=argument)


def _missing(argument: str) -> Any:
    """Returns a stand-in for the client of a service whose address was not given. Any use raises NotConfiguredError."""

    class MissingClient:
        def __getattr__(self, _: str) -> NoReturn:
            raise _not_configured(argument)

    return MissingClient()


def _stub(kind: Callable[[StubChannel], _T], channel: StubChannel | None, argument: str) -> _T:
    return kind(channel) if channel else _missing(argument)


class Shop:
    """A connection to a shop, which every operation needs. Create one per process, after any fork. Thread-safe.

    Addresses are host:port. Pass only the services that you use: `database_nodes` for books, `queue_nodes` for orders,
    `suggestions_node` for the search index and covers, and `payment_node` for the payment provider and the audit.
    These two may be comma-separated lists, as in SUGGESTIONS and PAYMENT_SERVICE.

    `credentials` default to the process's TLS credentials. An operation raises NotConfiguredError if it needs a service
    that you did not pass, or if it needs the secret keys and you did not pass `customers`.
    """

    def __init__(
        self,
        *,
        database_nodes: Sequence[str] = (),
        queue_nodes: Sequence[str] = (),
        suggestions_node: str = "",
        payment_node: str = "",
        customers: "CustomerData | None" = None,
        credentials: Credentials | None = None,
    ) -> None:
        self.customers = customers
        self.credentials = credentials
        self.has_queue = bool(queue_nodes)
        self._runtime = BlockingRuntime()

        self.database: DatabaseClient = self._open(DatabaseClient, database_nodes) or _missing("database_nodes")

        queue = self._open(ClusterChannel, queue_nodes)
        self.queue = _stub(order_queue_pb2_grpc.OrderQueueServiceStub, queue, "queue_nodes")
        self.pending = _stub(stuck_order_pb2_grpc.PendingOrderServiceStub, queue, "queue_nodes")
        self.changes = _stub(change_pb2_grpc.ChangeServiceStub, queue, "queue_nodes")
        self.fulfilment = _stub(fulfilment_pb2_grpc.FulfilmentServiceStub, queue, "queue_nodes")
        self.refunds = _stub(refund_pb2_grpc.RefundServiceStub, queue, "queue_nodes")
        self.bills = _stub(billing_pb2_grpc.BillServiceStub, queue, "queue_nodes")
        self.archive = _stub(archive_pb2_grpc.ArchiveServiceStub, queue, "queue_nodes")
        self.backups = _stub(backup_pb2_grpc.BackupServiceStub, queue, "queue_nodes")
        self.outbox = _stub(outbox_pb2_grpc.OutboxServiceStub, queue, "queue_nodes")
        self.upgrades = _stub(upgrade_pb2_grpc.UpgradeServiceStub, queue, "queue_nodes")
        self.cross_check = _stub(witness_pb2_grpc.CrossCheckServiceStub, queue, "queue_nodes")

        payment_nodes = split_addresses(payment_node)
        payment = self._open(ReplicaChannel, payment_nodes)
        self.provider = _stub(billing_pb2_grpc.ProviderServiceStub, payment, "payment_node")
        # A single process has no leader to wait for, so a call to it fails as soon as it is unreachable.
        leader = self._open(ClusterChannel, payment_nodes) if len(payment_nodes) > 1 else payment
        self.payments = _stub(payment_pb2_grpc.PaymentServiceStub, leader, "payment_node")

        suggestions = self._open(ReplicaChannel, split_addresses(suggestions_node))
        self.suggestions = _stub(introspection_pb2_grpc.IntrospectionServiceStub, suggestions, "suggestions_node")
        self.covers = _stub(covers_pb2_grpc.CoverServiceStub, suggestions, "suggestions_node")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._runtime.run(self._cancel_calls())
        self._runtime.close()

    def run(self, call: Callable[_P, Awaitable[_T]], *arguments: _P.args, **options: _P.kwargs) -> _T:
        """Runs an async client call on the connection's event loop and waits for its result. Raises ShopError."""

        async def on_loop() -> _T:
            return await call(*arguments, **options)

        try:
            return self._runtime.run(on_loop())
        except ServiceError as error:
            raise _ERRORS.get(error.code, errors.ShopError)(error.message, code=error.code) from error

    def pages(self, call: UnaryMethod[_T, _Page], request: _T, cursor: str, timeout_s: float) -> Iterator[_Page]:
        """Yields each page of a listing. `cursor` names the request's field that takes the `next` of a page."""
        while (page := self.run(call, request, timeout=timeout_s)).next:
            yield page
            setattr(request, cursor, page.next)
        yield page

    def run_for_order(
        self, call: Callable[_P, Awaitable[_OrderResponse]], *arguments: _P.args, **options: _P.kwargs
    ) -> ShopRecord:
        """Like `run`, but returns the order in the response."""
        return self.record_of(self.run(call, *arguments, **options).record)

    def record_of(self, message: order_queue_pb2.OrderRecord) -> ShopRecord:
        """Converts an order from the queue, and decrypts any texts of release 1.1 that the queue could not."""
        sealer = self.customers.sealer if self.customers else Sealer(())
        record = with_discount_code(order_record_from_proto(message), sealer)
        return open_texts(record, sealer)

    def change(self, order_id: str, change: "Change", *, operator: str, wait_s: float = 0) -> ShopRecord:
        """Makes a change to an order, and waits up to `wait_s` for the executors' part. Idempotent.

        Raises InvalidInputError, and RefusedError if the order's state does not allow the change.
        """
        request = change_pb2.ChangeOrderRequest(
            order_id=order_id,
            change=msgspec.json.encode(change).decode(),
            operator=operator,
            wait_ms=max(0, int(wait_s * 1_000)),
        )
        try:
            return self.run_for_order(self.changes.ChangeOrder, request, timeout=wait_s + _CHANGE_TIMEOUT_S)
        except errors.ShopError as error:
            if error.code != "unimplemented":
                raise
            raise errors.RefusedError("nothing was changed, because the order queue is not upgraded yet") from error

    def require_intact(self, key: str, *, fresh: bool = False, timeout_s: float = TIMEOUT_S) -> None:
        """Raises ShopError if a store has lost data, or if `key` is not the fingerprint of the shop's ORDER_ID_KEY."""
        try:
            request = witness_pb2.CrossCheckRequest(fresh=fresh, key=key)
            verdict = self.run(self.cross_check.CrossCheck, request, timeout=timeout_s)
        except errors.ShopError as error:
            if isinstance(error.__cause__, ABSTAINS):
                return
            raise
        if problem := problem_of(verdict):
            # Without a finding, the queue only waits for a witness, so a retry can succeed.
            raise (errors.RefusedError if verdict.findings else errors.UnavailableError)(problem)

    def require_customers(self) -> "CustomerData":
        if self.customers is None:
            raise _not_configured("customers")
        return self.customers

    def _open(self, kind: Callable[..., _Opened], addresses: Sequence[str]) -> _Opened | None:
        """Opens a channel or client on the event loop, until `close`. Returns None if there are no addresses."""
        return self._runtime.open(kind, addresses, credentials=self.credentials) if addresses else None

    async def _cancel_calls(self) -> None:
        # Cancel any calls that are still in flight, as after Ctrl-C. Otherwise they would retry on closed channels.
        calls = asyncio.all_tasks() - {asyncio.current_task()}
        for task in calls:
            task.cancel()
        await asyncio.gather(*calls, return_exceptions=True)
