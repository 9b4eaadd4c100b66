"""A blocking, thread-safe connection to a running shop."""

from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Final, ParamSpec, Protocol

import msgspec

from bookstore.connection import ClusterConnection, not_configured, stub_of
from bookstore.shop import errors
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.cluster.topology import split_addresses
from utils.domain.personal import without_sealed_texts
from utils.pb import (
    billing_pb2_grpc,
    change_pb2,
    change_pb2_grpc,
    covers_pb2_grpc,
    fulfilment_pb2_grpc,
    introspection_pb2_grpc,
    order_queue_pb2,
    outbox_pb2_grpc,
    payment_pb2_grpc,
    refund_pb2_grpc,
    suggestions_pb2_grpc,
)
from utils.rpc.cluster import ClusterChannel
from utils.rpc.replicas import ReplicaChannel
from utils.rpc.transport import Credentials

if TYPE_CHECKING:
    from bookstore.shop.customers import CustomerData
    from bookstore.shop.rules.changes.change import Change

# A change to an old order also reads it from PostgreSQL.
_CHANGE_TIMEOUT_S: Final = 15.0
_P = ParamSpec("_P")


class _OrderResponse(Protocol):
    @property
    def record(self) -> order_queue_pb2.OrderRecord: ...


class Shop(ClusterConnection):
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
        super().__init__(database_nodes=database_nodes, queue_nodes=queue_nodes, credentials=credentials)
        self.customers = customers

        self.changes = self.queue_stub(change_pb2_grpc.ChangeServiceStub)
        self.fulfilment = self.queue_stub(fulfilment_pb2_grpc.FulfilmentServiceStub)
        self.refunds = self.queue_stub(refund_pb2_grpc.RefundServiceStub)
        self.bills = self.queue_stub(billing_pb2_grpc.BillServiceStub)
        self.outbox = self.queue_stub(outbox_pb2_grpc.OutboxServiceStub)

        payment_nodes = split_addresses(payment_node)
        payment = self._open(ReplicaChannel, payment_nodes)
        self.provider = stub_of(billing_pb2_grpc.ProviderServiceStub, payment, "payment_node")
        # A single process has no leader to wait for, so a call to it fails as soon as it is unreachable.
        leader = self._open(ClusterChannel, payment_nodes) if len(payment_nodes) > 1 else payment
        self.payments = stub_of(payment_pb2_grpc.PaymentServiceStub, leader, "payment_node")

        suggestions = self._open(ReplicaChannel, split_addresses(suggestions_node))
        self.suggestions = stub_of(introspection_pb2_grpc.IntrospectionServiceStub, suggestions, "suggestions_node")
        self.search_index = stub_of(suggestions_pb2_grpc.SearchIndexServiceStub, suggestions, "suggestions_node")
        self.covers = stub_of(covers_pb2_grpc.CoverServiceStub, suggestions, "suggestions_node")

    def run_for_order(
        self, call: Callable[_P, Awaitable[_OrderResponse]], *arguments: _P.args, **options: _P.kwargs
    ) -> ShopRecord:
        """Like `run`, but returns the order in the response."""
        return self.record_of(self.run(call, *arguments, **options).record)

    def record_of(self, message: order_queue_pb2.OrderRecord) -> ShopRecord:
        """Converts an order from the queue, and decrypts any texts of release 1.1 that the queue could not."""
        record = order_record_from_proto(message)
        return self.customers.opened(record) if self.customers else without_sealed_texts(record)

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

    def require_customers(self) -> "CustomerData":
        if self.customers is None:
            raise not_configured("customers")
        return self.customers
