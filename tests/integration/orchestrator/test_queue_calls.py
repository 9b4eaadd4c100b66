"""Tests what a checkout concludes from its calls to the queue, which a real channel retries."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial

import pytest

from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from orchestrator.checkout import CheckoutFlow
from orchestrator.deadline import ShutdownDeadline
from orchestrator.identity import Identities
from orchestrator.model.problems import OrderUnconfirmed, QueueFull
from orchestrator.sale import Sales
from orchestrator.status.order_lookup import CheckoutLimits
from tests.support.orchestrator.cluster import Cluster, Held, Hook, unavailable
from tests.support.orchestrator.fakes import SEALER, FakePrices, FakeVerifier, body
from tests.support.waiting import TIMEOUT_S
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.pb.order_queue_pb2 import EnqueueRequest
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import NotLeader, ResourceExhausted
from utils.rpc.stream import LINGER_CALLS_MIN

Order = Callable[..., OrderRecord]
NEVER_S = 3_600


def order_and_wait(
    runtime: BlockingRuntime,
    *,
    address: str,
    key: str | None = None,
    within_s: float = TIMEOUT_S,
    shutdown: ShutdownDeadline | None = None,
    queue: ShopQueue | None = None,
) -> OrderRecord:
    identities = Identities("a secret of some length")
    checkout = CheckoutFlow(
        identities=identities,
        sales=Sales(identities, FakePrices()),
        verifier=FakeVerifier(),
        queue=queue or ShopQueue(runtime, [address], shutdown=shutdown),
        sealer=SEALER,
        limits=CheckoutLimits(accept_s=within_s, wait_s=within_s),
        shutdown=shutdown,
    )
    ticket = checkout.begin(key)
    return checkout.wait_for_completion(checkout.accept(ticket, body()), ticket.wait_until)


@pytest.fixture
def order(cluster: Cluster) -> Iterator[Order]:
    with closing(BlockingRuntime()) as runtime:
        yield partial(order_and_wait, runtime, address=cluster.address)


def respond_first(cluster: Cluster, method: str, *hooks: Hook) -> None:
    """Each hook serves one delivery. The real queue serves the rest."""
    remaining = list(hooks)

    async def respond(request: object) -> object:
        if len(remaining) == 1:
            del cluster.hooks[method]
        return await remaining.pop(0)(request)

    cluster.hooks[method] = respond


async def full(_request: object) -> None:
    raise ResourceExhausted("the queue is full")


async def not_leader(_request: object) -> None:
    raise NotLeader("there is an election")


def test_a_full_queue_does_not_refuse_an_order_whose_first_delivery_is_still_being_written(
    cluster: Cluster, order: Order
) -> None:
    async def refuse_and_finish_the_write(request: EnqueueRequest) -> None:
        await cluster.queue.call("Enqueue", cluster.requests["Enqueue"][0])
        await full(request)

    respond_first(cluster, "Enqueue", unavailable, refuse_and_finish_the_write)
    record = order()
    assert record.state is OrderState.APPROVED
    assert list(cluster.records) == [record.order_id]


def test_a_queue_that_stays_full_after_an_unanswered_delivery_leaves_the_outcome_unknown(
    cluster: Cluster, order: Order
) -> None:
    respond_first(cluster, "Enqueue", unavailable, *[full] * 100)
    with pytest.raises(OrderUnconfirmed):
        order(within_s=1.0)


def test_a_full_queue_after_an_election_is_a_refusal(cluster: Cluster, order: Order) -> None:
    respond_first(cluster, "Enqueue", not_leader, full)
    with pytest.raises(QueueFull):
        order()
    assert not cluster.records


def test_a_node_that_does_not_respond_gets_only_a_part_of_the_deadline(
    cluster: Cluster, order: Order, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def commit_and_hang(request: EnqueueRequest) -> None:
        await cluster.queue.call("Enqueue", request)
        await asyncio.Event().wait()

    monkeypatch.setattr("orchestrator.clients.order_queue.TRY_TIMEOUT_S", 0.3)
    respond_first(cluster, "Enqueue", commit_and_hang)
    record = order()
    assert list(cluster.records) == [record.order_id]


@pytest.mark.parametrize("key", ["key", None], ids=["the lookup of a key", "the poll"])
def test_a_read_waits_for_the_queue_to_recover(cluster: Cluster, order: Order, key: str | None) -> None:
    respond_first(cluster, "GetOrder", unavailable, not_leader, unavailable)
    assert order(key=key).state is OrderState.APPROVED


def test_a_shutdown_ends_the_call_in_flight(cluster: Cluster, order: Order, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orchestrator.clients.order_queue.TRY_TIMEOUT_S", NEVER_S)
    shutdown = ShutdownDeadline()
    held = Held(None)

    async def shut_down_and_hang(request: EnqueueRequest) -> None:
        shutdown.set(0.01)
        await held(request)

    cluster.hooks["Enqueue"] = shut_down_and_hang
    with pytest.raises(OrderUnconfirmed):
        order(within_s=NEVER_S, shutdown=shutdown)
    assert held.cancelled.wait(TIMEOUT_S)


def test_an_order_does_not_wait_for_the_batching_delay_of_polls(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orchestrator.clients.order_queue.LINGER_S", NEVER_S)
    monkeypatch.setattr("orchestrator.clients.order_queue.TRY_TIMEOUT_S", NEVER_S)
    monkeypatch.setattr("utils.rpc.stream.LINGER_CALL_AGE_S_MAX", NEVER_S)
    # A ping would end the delay, too.
    monkeypatch.setattr("utils.rpc.stream.PING_INTERVAL_S", NEVER_S)
    monkeypatch.setattr("utils.rpc.peer.IDLE_PING_INTERVAL_S", NEVER_S)
    cluster.hooks |= {"GetOrder": lambda _: asyncio.Event().wait(), "Enqueue": full}
    with closing(BlockingRuntime()) as runtime:
        queue = ShopQueue(runtime, [cluster.address])
        for count in range(1, LINGER_CALLS_MIN + 1):
            queue.watch(f"{count:032x}", wait_s=NEVER_S)
            cluster.wait_for("GetOrder", count)
        with pytest.raises(QueueFull):
            order_and_wait(runtime, address=cluster.address, queue=queue)
