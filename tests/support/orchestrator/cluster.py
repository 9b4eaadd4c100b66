"""Scriptable fakes of all services that the orchestrator calls, served over real gRPC on one port."""

import asyncio
import copy
import re
import threading
from collections.abc import Awaitable, Callable
from typing import Any

from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.order_queue.in_memory import MemoryQueue
from utils.catalogue import load_catalogue
from utils.db_client.keys import (
    DETAILS_CHANGED,
    DETAILS_PREFIX,
    PRICE_PREFIX,
    STOCK_PREFIX,
    price_key,
    stock_key,
)
from utils.pb import (
    database_pb2 as db,
    database_pb2_grpc,
    fraud_detection_pb2 as fraud,
    fraud_detection_pb2_grpc,
    order_pb2,
    order_queue_pb2_grpc,
    raft_pb2,
    raft_pb2_grpc,
    suggestions_pb2 as suggestions,
    suggestions_pb2_grpc,
    transaction_verification_pb2 as transaction,
    transaction_verification_pb2_grpc,
    vector_clock_pb2,
    verification_pb2 as verification,
    verification_pb2_grpc,
)
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import NotFound, Unavailable
from utils.rpc.server import RpcServer
from utils.settings import stored

BOOK = order_pb2.Book(book_id="book-c", title="Book C", author="C. Author")

Hook = Callable[[Any], Awaitable[Any]]


def outcome(*, stopped: bool = False, reasons: tuple[str, ...] = (), **clock: int) -> verification.RunOutcome:
    return verification.RunOutcome(
        clock=vector_clock_pb2.VectorClock(entries=clock),
        reasons=[order_pb2.Reason(code=code, message=f"{code} in words.") for code in reasons],
        stopped=stopped,
    )


class Cluster:
    """The fake services. `requests` records the requests received, keyed by method name.

    An entry in `hooks` overrides a method's default response. The tests of a file share one instance, so call `reset`
    before each test.
    """

    def __init__(self) -> None:
        self.requests: dict[str, list[Any]] = {}
        self.hooks: dict[str, Hook] = {}
        self.queue = MemoryQueue()
        self._changed = threading.Condition()
        self._runtime = BlockingRuntime()
        self.address = f"127.0.0.1:{self._runtime.run(self._start())}"

    async def _start(self) -> int:
        self._server = RpcServer("127.0.0.1:0", node_id="everybody")
        services: tuple[tuple[Callable[..., None], type[_Servicer]], ...] = (
            (transaction_verification_pb2_grpc.add_TransactionVerificationServiceServicer_to_server, _Verification),
            (fraud_detection_pb2_grpc.add_FraudDetectionServiceServicer_to_server, _Verification),
            (suggestions_pb2_grpc.add_SuggestionsServiceServicer_to_server, _Verification),
            (suggestions_pb2_grpc.add_DiscoveryServiceServicer_to_server, _Discovery),
            (verification_pb2_grpc.add_VerificationPeerServicer_to_server, _Verification),
            (order_queue_pb2_grpc.add_OrderQueueServiceServicer_to_server, _Queue),
            (database_pb2_grpc.add_DatabaseServiceServicer_to_server, _Database),
            (raft_pb2_grpc.add_RaftServiceServicer_to_server, _Raft),
        )
        for add, servicer in services:
            add(servicer(self), self._server)
        await self._server.start()
        await self._server.set_serving(True)
        return self._server.port

    def reset(self) -> None:
        """Clears all requests, hooks and orders. Late requests from an earlier test may still arrive."""
        with self._changed:
            self.requests.clear()
        self.hooks.clear()
        self.queue = MemoryQueue()

    @property
    def records(self) -> dict[str, ShopRecord]:
        """Reads the queue's records on the thread that changes them."""

        async def read() -> dict[str, ShopRecord]:
            return self.queue.records

        return self._runtime.run(read())

    def close(self) -> None:
        self._runtime.run(self._stop())
        self._runtime.close()

    async def _stop(self) -> None:
        await self._server.stop(grace_s=0)
        # Wait for the handlers that the server cancelled, which finish asynchronously.
        if others := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(others, timeout=5)

    async def respond(self, method: str, request: Any, default: Hook) -> Any:
        with self._changed:
            self.requests.setdefault(method, []).append(request)
            self._changed.notify_all()
        return await self.hooks.get(method, default)(request)

    def wait_for(self, method: str, count: int = 1, *, order_id: str | None = None) -> list[Any]:
        """Waits for `count` requests and returns them. If `order_id` is set, only requests for that order count."""

        def found() -> list[Any]:
            sent = self.requests.get(method, [])
            return [request for request in sent if order_id is None or request.run_id.order_id == order_id]

        with self._changed:
            assert self._changed.wait_for(lambda: len(found()) >= count, timeout=60), method
            return found()


class _Servicer:
    """Passes each RPC to the Cluster, which calls the test's hook if there is one, and otherwise `default_<Method>`."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def __getattr__(self, method: str) -> Any:
        if not method[0].isupper():
            raise AttributeError(method)
        default = getattr(self, f"default_{method}", self.unexpected)

        async def serve(request: Any, context: Any) -> Any:
            return await self.cluster.respond(method, request, default)

        return serve

    async def unexpected(self, request: Any) -> Any:
        raise AssertionError(f"nobody should send {request}")


class _Verification(_Servicer):
    async def default_VerifyTransaction(self, request: Any) -> Any:
        if not request.items or request.unknown_titles:
            return transaction.VerifyTransactionResponse(outcome=outcome(reasons=("items_missing",), stopped=True))
        # The real service approves only numbers that consist of digits, and the queue relies on that.
        last_four = re.sub("[^0-9]", "", request.card.number)[-4:]
        instrument = order_pb2.PaymentInstrument(
            method=order_pb2.PAYMENT_METHOD_CARD, brand="visa", last_four=last_four
        )
        return transaction.VerifyTransactionResponse(
            outcome=outcome(transaction_verification=3, fraud_detection=1), instrument=instrument
        )

    async def default_DetectFraud(self, request: Any) -> Any:
        return fraud.DetectFraudResponse(outcome=outcome(transaction_verification=3, fraud_detection=2), risk_score=7)

    async def default_RetractOrder(self, request: Any) -> Any:
        return fraud.RetractOrderResponse()

    async def default_SuggestBooks(self, request: Any) -> Any:
        return suggestions.SuggestBooksResponse(
            outcome=outcome(transaction_verification=3, fraud_detection=2, suggestions=1),
            books=[BOOK],
        )

    async def default_Stop(self, request: Any) -> Any:
        return verification.StopResponse()

    async def default_Forget(self, request: Any) -> Any:
        return verification.ForgetResponse(within_final=True)


class _Discovery(_Servicer):
    async def default_SearchBooks(self, request: Any) -> Any:
        return suggestions.SearchBooksResponse(books=[BOOK], ranking="full-text")

    async def default_RecommendBooks(self, request: Any) -> Any:
        return suggestions.RecommendBooksResponse(books=[BOOK], source="static", reasons=["same_author"])


class _Queue(_Servicer):
    """The real queue. An order is approved when a GetOrder waits for it, and never while its Enqueue waits."""

    async def default_Enqueue(self, request: Any) -> Any:
        without_waiting = copy.copy(request)
        without_waiting.wait_ms = 0
        return await self.cluster.queue.call("Enqueue", without_waiting)

    async def default_RecordRejection(self, request: Any) -> Any:
        return await self.cluster.queue.call("RecordRejection", request)

    async def default_GetOrder(self, request: Any) -> Any:
        if request.wait_ms and self.cluster.queue.machine.is_pending(request.order_id):
            self.cluster.queue.execute(request.order_id)
        return await self.cluster.queue.call("GetOrder", request)


class _Database(_Servicer):
    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self._entries = {
            key: db.Entry(key=key, value=db.Value(integer=value), version=1)
            for book in load_catalogue()
            for key, value in ((price_key(book.title), book.price_cents), (stock_key(book.title), book.stock))
        }

    async def default_Read(self, request: Any) -> Any:
        if request.key not in self._entries:
            raise NotFound("never written")
        return db.ReadResponse(entry=self._entries[request.key])

    async def default_ReadAll(self, request: Any) -> Any:
        assert request.prefix in {PRICE_PREFIX, STOCK_PREFIX, DETAILS_PREFIX, DETAILS_CHANGED, stored.PREFIX}
        assert request.consistency == db.CONSISTENCY_STALE
        found = [entry for key, entry in self._entries.items() if key.startswith(request.prefix)]
        return db.ReadAllResponse(entries=found, stale_ms=3, revision=1)

    async def default_ReadChanges(self, request: Any) -> Any:
        return db.ReadChangesResponse(stale_ms=3, revision=1)


class _Raft(_Servicer):
    async def default_GetRaftStatus(self, request: Any) -> Any:
        return raft_pb2.GetRaftStatusResponse(node_id="n1", role="leader", term=1, leader_id="n1", ready=True)


async def unavailable(_request: Any) -> Any:
    """A hook that simulates an unavailable service."""
    raise Unavailable("gone")


class Held:
    """A hook that blocks a call until the test calls `release`.

    It sets `begun` when the call arrives, and `cancelled` if the call is cancelled.
    """

    def __init__(self, response: Any) -> None:
        self._respond = response
        self._release = asyncio.Event()
        self._loop: asyncio.AbstractEventLoop | None = None
        self.begun = threading.Event()
        self.cancelled = threading.Event()

    async def __call__(self, _request: Any) -> Any:
        self._loop = asyncio.get_running_loop()
        self.begun.set()
        try:
            await self._release.wait()
        except asyncio.CancelledError:
            self.cancelled.set()
            raise
        return self._respond

    def release(self) -> None:
        assert self._loop is not None
        self._loop.call_soon_threadsafe(self._release.set)
