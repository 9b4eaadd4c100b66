"""Whatever a servicer accepts must do no harm later: in `apply`, in the next service, or in a snapshot."""

import asyncio
import contextlib
import random
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import msgspec
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import MethodDescriptor

from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from bookstore.shop.rules.billing.bill_steps import StepKind
from bookstore.shop.rules.convert import order_record_from_proto
from order_executor.bully.fenced_log_client import FencedLogClient
from order_queue.witnesses.rules import identity_in
from tests.faults.inputs.random_requests import ORDER_IDS, TITLES, RandomRequests
from tests.faults.inputs.services import Node, Services
from tests.support.virtual_time import VirtualTimeLoop
from utils.db_client.keys import stock_key
from utils.identity.permissions import DB_NODE
from utils.pb import database_pb2, order_queue_pb2, story_pb2, witness_pb2
from utils.rpc.errors import InvalidArgument, NotFound, ServiceError
from utils.runtime.tasks import background
from utils.two_phase_commit.decision_log import RecordDecision

# Each service's methods. A method that is listed repeatedly is called more often.
Methods = dict[str, Sequence[str]]
FROM_CLIENTS: Final[Methods] = {
    "database": [f"DatabaseService.{name}" for name in ("Write", "WriteAll", "Transact", "DecrementStock")],
    "queue": [
        *["OrderQueueService.Enqueue"] * 3,
        *["ChangeService.ChangeOrder"] * 13,
        *("OrderQueueService.EnterOrder", "OrderQueueService.RecordRejection", "BillService.SetLive"),
    ],
}
_PARTICIPANT: Final = [f"ParticipantService.{name}" for name in ("Prepare", "Decide", "Compensate")] * 2
FROM_ANYBODY: Final[Methods] = {
    "database": [
        *FROM_CLIENTS["database"],
        *_PARTICIPANT,
        *(f"DecisionLogService.{name}" for name in ("RaiseEpoch", "RecordDecisions", "ReadDecisions")),
        *(f"DatabaseService.{name}" for name in ("Read", "ReadMany", "ReadAll", "ReadChanges", "ReadStockHistories")),
    ],
    "queue": [
        *FROM_CLIENTS["queue"],
        *["OrderQueueService.Complete"] * 4,
        *("OrderQueueService.Dequeue", "RefundService.PollRefunds", "RefundService.CompleteRefund"),
        *(f"BillService.{name}" for name in ("PollBills", "ReportBill", "ReportBill", "MarkEventsRead")),
    ],
    "payment": [*_PARTICIPANT, "PaymentService.GetPayment", "PaymentService.ListCaptures"],
    "executors": ["CoordinatorService.Resolve", "CoordinatorService.ListCommits"],
}
REQUESTS: Final = 40
TRIES: Final = 4
# The time is virtual. This is enough for several retries of each step.
SETTLED_AFTER_S: Final = 3.0

Scenario = Callable[[Services, random.Random], Awaitable[None]]


def run(scenario: Scenario, seed: int) -> None:
    """Plays the scenario on new services, and checks their reads and snapshots. Raises AssertionError."""

    async def play() -> None:
        with contextlib.closing(Services()) as services:
            await set_stock(services, 10)
            await scenario(services, random.Random(seed))
            await check_reads(services)
            for node in services.nodes:
                node.take_snapshot()
                await node.check_snapshots()

    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        try:
            runner.run(play())
        except Exception as error:
            error.add_note(f"Replay it with: python -m tests.faults.inputs --seed {seed} --seeds 1")
            raise


async def serve_clients(services: Services, rng: random.Random) -> None:
    """Only clients send random requests. The executors must be able to complete all the work that results."""
    async with background(services.executor.run()):
        await send_requests(services, rng, FROM_CLIENTS)
        # A refund waits on purpose, with an alarm, while its copies would overflow the stock.
        await set_stock(services, 10**9)
        await asyncio.sleep(SETTLED_AFTER_S)
    errors = [error for node in services.nodes for error in node.errors]
    refusals = [error for error in errors if isinstance(error, InvalidArgument | AssertionError)]
    if refusals:
        raise AssertionError(f"a service did not accept the executors' request: {refusals[0]}") from refusals[0]
    queue = services.queue.machine
    assert not queue.queue.pending_count, "an order stays pending"
    assert not services.executors.machine.unfinished(), "a decision is never fully acknowledged"
    assert not queue.unfinished_refunds(1), "a refund never completes"
    assert all(step.kind is not StepKind.RESTOCK for step in queue.work.steps.values()), "copies are never restocked"
    await check_that_the_database_accepts_the_decisions(services)


async def serve_anybody(services: Services, rng: random.Random) -> None:
    """The executors' own requests are random too, so no order needs to complete."""
    await FencedLogClient(services.database).raise_epoch(0, "ada", "ada")
    await send_requests(services, rng, FROM_ANYBODY)


async def set_stock(services: Services, copies: int) -> None:
    stock = {stock_key(title): database_pb2.Value(integer=copies) for title in TITLES}
    await services.database.call("WriteAll", database_pb2.WriteAllRequest(values=stock))


async def send_requests(services: Services, rng: random.Random, methods: Methods) -> None:
    requests = RandomRequests(rng)
    calls = [(service, name) for service, names in methods.items() for name in names]
    # Each run has only some of the methods, so that they meet each other's results (swarm testing).
    calls = rng.sample(calls, rng.randint(len(calls) // 4, len(calls)))
    # A value matters once an order reads it, and most other methods need an order.
    writes = [("database", "DatabaseService.Transact")] * rng.choice((0, 6, 6))
    orders = [("queue", "OrderQueueService.Enqueue")] * rng.randint(0, len(ORDER_IDS))
    snapshot_at = rng.randrange(REQUESTS)
    for number, (service, name) in enumerate([*writes, *orders, *rng.choices(calls, k=REQUESTS)]):
        method = descriptor_pool.Default().FindMethodByName(f"bookstore.v1.{name}")
        await call_until_accepted(getattr(services, service), method, requests)
        if number == snapshot_at:
            for node in services.nodes:
                node.take_snapshot()
        await asyncio.sleep(rng.choice((0, 0.1)))


async def call_until_accepted(node: Node, method: MethodDescriptor, requests: RandomRequests) -> None:
    """Many random requests are refused, which shows nothing."""
    for _ in range(TRIES):
        with contextlib.suppress(ServiceError):
            await node.call(method.name, requests.make(method))
            return


async def check_that_the_database_accepts_the_decisions(services: Services) -> None:
    """Executors that elect their leader by Bully store their decisions there."""
    client = FencedLogClient(services.database)
    epoch = await client.raise_epoch(0, "ada", "ada")
    for decision in filter(None, map(services.executors.machine.decision, ORDER_IDS)):
        await client.record(epoch, [RecordDecision(decision)])


async def check_reads(services: Services) -> None:
    await services.database.call("ReadAll", database_pb2.ReadAllRequest())
    await services.database.call("ReadStockHistories", database_pb2.ReadStockHistoriesRequest())
    identity_in({DB_NODE: await services.database.call("GetMarks", witness_pb2.GetMarksRequest())}, DB_NODE)
    for order_id in ORDER_IDS:
        for node in services.nodes:
            with contextlib.suppress(NotFound):
                await node.call("GetStory", story_pb2.GetStoryRequest(order_id=order_id))
        if (record := services.queue.machine.record(order_id)) is None:
            continue
        response = await services.queue.call("GetOrder", order_queue_pb2.GetOrderRequest(order_id=order_id))
        order_record_from_proto(response.record)
        if record.ended_index:
            SHOP_ROWS.batch_of([record])
            without_backslashes = msgspec.json.encode(record).replace(rb"\\", b"")
            assert rb"\u0000" not in without_backslashes, "PostgreSQL cannot store a NUL"
