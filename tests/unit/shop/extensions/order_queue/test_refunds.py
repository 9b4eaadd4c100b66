"""Refunds in the state machine, the service and the recorder."""

from typing import Any

import psycopg
import pytest
import structlog

from bookstore.shop.extensions.order_queue.bills.refund_servicer import RefundServicer
from bookstore.shop.extensions.order_queue.commands import Changed, ChangeOrder, ChangeRefused
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.changes.money import FinishRefund, RefundAll
from order_queue.queue_commands import Bounds, Full, InArchive
from tests.support.order_queue import words
from tests.support.order_queue.fake_store import FakeStore, recording
from tests.support.order_queue.harness import WAIT_MS, Context, Harness, started
from tests.support.order_queue.words import request_refund
from tests.support.waiting import eventually_async
from utils.pb import refund_pb2 as pb
from utils.raft.errors import OutcomeUnknownError
from utils.rpc.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    NotLeader,
    ResourceExhausted,
    Unavailable,
    from_status,
    to_status,
)


def completion(number: int, code: str = "REF-1") -> ChangeOrder:
    return words.change(words.order_id(number), FinishRefund(code))


def apply(machine: ShopMachine, *commands: Any) -> list[Any]:
    """Applies the commands at the next log indexes."""
    applied = getattr(machine, "_test_index", 0)
    outcomes = [machine.apply(index, encode(command)) for index, command in enumerate(commands, applied + 1)]
    machine._test_index = applied + len(commands)
    return outcomes


def approved_orders(*numbers: int) -> ShopMachine:
    machine = words.machine()
    apply(machine, *(words.enqueue(number) for number in numbers))
    apply(machine, words.complete(*(words.approved(number) for number in numbers)))
    return machine


def unfinished(machine: ShopMachine) -> list[int]:
    return [words.number_of(record.order_id) for record in machine.unfinished_refunds(9)]


def test_a_refund_is_completed_once() -> None:
    machine = approved_orders(1)
    apply(machine, request_refund(1))
    identity = words.order_id(1)
    (completed,) = apply(machine, completion(1))
    record = machine.record(identity)
    assert completed == Changed(record, is_new=True)
    assert unfinished(machine) == []
    assert apply(machine, completion(1)) == [Changed(record, is_new=False)]
    assert apply(machine, completion(1, "REF-2")) == [ChangeRefused(record, "it has no such refund")]
    assert machine.record(identity) == record
    assert record is not None
    assert record.refund is not None
    assert (record.refund.refund_code, record.refund.requested_index, record.refund.done_index) == ("REF-1", 3, 4)
    (again,) = apply(machine, request_refund(1))
    assert again == Changed(record, is_new=False)
    assert unfinished(machine) == [], "refunded twice"


def test_refunds_are_bounded() -> None:
    machine = approved_orders(1, 2, 3)
    bounds = Bounds(pending_max=1, unrecorded_max=3)
    assert apply(machine, request_refund(1, bounds=bounds)) == [Full("completed orders that are not recorded yet", 3)]
    _, first, second = apply(
        machine, words.mark_recorded(4), request_refund(1, bounds=bounds), request_refund(2, bounds=bounds)
    )
    assert isinstance(first, Changed)
    assert second == Full("unfinished refunds", 1)


def test_a_refunded_order_is_evicted_only_after_postgresql_has_the_completed_refund() -> None:
    machine = approved_orders(1, 2)
    apply(machine, request_refund(1), words.mark_recorded(4), words.evict(99))
    assert machine.is_evicted(words.order_id(2))
    assert unfinished(machine) == [1], "an unfinished refund was evicted"
    (_, evicted) = apply(machine, completion(1), words.evict(99))
    assert evicted.orders == 0
    (_, kept, gone) = apply(machine, words.mark_recorded(7), words.evict(6), words.evict(7))
    assert (kept.orders, gone.orders) == (0, 1)
    assert machine.is_evicted(words.order_id(1))
    assert apply(machine, completion(1)) == [InArchive()]


def test_a_restored_machine_knows_its_refunds() -> None:
    machine = approved_orders(1, 2, 3)
    apply(machine, request_refund(3), request_refund(1), request_refund(2), completion(3))
    copy = words.machine()
    copy.restore(machine.snapshot())
    assert copy.snapshot() == machine.snapshot()
    assert unfinished(copy) == unfinished(machine) == [1, 2]
    assert copy.first_unrecorded(9) == machine.first_unrecorded(9)


# Tests of RefundService


class RefundHarness(Harness):
    def __init__(self, bounds: Bounds = words.BOUNDS) -> None:
        super().__init__(bounds)
        self.refunds = RefundServicer(ShopReplica(*self.shared, archive=self.archive))

    async def request(
        self,
        number: int,
        *,
        wait_ms: int = 0,
        operator: str = "ada",
        reason: str = "The parcel was lost.",
        restock: bool = True,
    ) -> Any:
        return await self.change_order(words.order_id(number), RefundAll(reason, restock), operator, wait_ms=wait_ms)

    async def poll_refunds(self, *held: int, wait_ms: int = 0) -> list[int]:
        held_ids = [words.order_id(number) for number in held]
        message = pb.PollRefundsRequest(held_order_ids=held_ids, max_refunds=8, wait_ms=wait_ms)
        response = await self.refunds.PollRefunds(message, Context())
        return [words.number_of(refund.order_id) for refund in response.refunds]

    async def complete_refund(self, number: int, code: str = "REF-1") -> None:
        message = pb.CompleteRefundRequest(order_id=words.order_id(number), refund_code=code)
        await self.refunds.CompleteRefund(message, Context())


def queue_with_approved(*numbers: int) -> RefundHarness:
    queue = RefundHarness()
    queue.commit(*(words.enqueue(number) for number in numbers))
    queue.commit(words.complete(*(words.approved(number) for number in numbers)))
    return queue


async def test_an_operator_waits_until_the_executors_have_refunded_the_order() -> None:
    queue = queue_with_approved(1, 2)
    polling = await started(queue.poll_refunds(wait_ms=WAIT_MS))
    asking = await started(queue.request(1, wait_ms=WAIT_MS))
    assert await polling == [1]
    assert await queue.poll_refunds(1) == []
    waiting_for_more = await started(queue.poll_refunds(1, wait_ms=WAIT_MS))
    assert not asking.done()
    await queue.complete_refund(1)
    assert (await asking).refund.refund_code == "REF-1"
    await queue.request(2)
    assert await waiting_for_more == [2]
    order = await queue.get(1)
    assert (order.refund.operator, order.refund.reason, order.refund.restock) == ("ada", "The parcel was lost.", True)


async def test_a_leader_that_is_deposed_after_the_commit_does_not_deny_the_refund() -> None:
    queue = queue_with_approved(1)
    asking = await started(queue.request(1, wait_ms=WAIT_MS))
    queue.lose_leadership()
    with pytest.raises(Unavailable) as raised:
        await asking
    assert from_status(to_status(raised.value)).outcome_unknown


async def test_a_repeated_request_is_answered_with_the_first() -> None:
    queue = queue_with_approved(1)
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    with pytest.raises(Unavailable):
        await queue.request(1)
    first = await queue.request(1)
    other = await queue.request(1, operator="bob", reason="Goodwill.", restock=False)
    assert other == first
    assert await queue.poll_refunds() == [1]


async def test_what_cannot_be_refunded_says_why_and_changes_nothing() -> None:
    queue = RefundHarness()
    queue.commit(words.enqueue(1), words.enqueue(2), words.complete(words.rejected(2)), words.rejection(3))
    before = queue.machine.snapshot()
    with pytest.raises(FailedPrecondition, match="is pending: only an approved order"):
        await queue.request(1)
    for number in (2, 3):
        with pytest.raises(FailedPrecondition, match="is rejected: only an approved order"):
            await queue.request(number)
    with pytest.raises(NotFound, match="is not known"):
        await queue.request(4)
    with structlog.testing.capture_logs() as logs:
        await queue.complete_refund(1)
    assert [entry["log_level"] for entry in logs] == ["error"]
    assert queue.machine.snapshot() == before


@pytest.mark.parametrize(
    ("fields", "named"),
    [
        ({"operator": ""}, "operator"),
        ({"operator": "x" * 101}, "operator"),
        ({"reason": " "}, "reason"),
        ({"reason": "x" * 501}, "reason"),
        ({"reason": "\0"}, "reason"),
    ],
)
async def test_a_malformed_request_does_not_reach_the_log(fields: dict[str, Any], named: str) -> None:
    queue = queue_with_approved(1)
    index = queue.consensus.status.last_applied
    with pytest.raises(InvalidArgument, match=named):
        await queue.request(1, **fields)
    with pytest.raises(InvalidArgument, match="refund_code"):
        await queue.complete_refund(1, "")
    with pytest.raises(InvalidArgument, match="max_refunds"):
        await queue.refunds.PollRefunds(pb.PollRefundsRequest(), Context())
    assert queue.consensus.status.last_applied == index


async def test_a_follower_redirects_new_and_waiting_calls() -> None:
    queue = queue_with_approved(1, 2)
    await queue.request(1)
    polling = await started(queue.poll_refunds(1, wait_ms=WAIT_MS))
    queue.lose_leadership()
    for call in (polling, queue.request(2), queue.poll_refunds(), queue.complete_refund(1)):
        with pytest.raises(NotLeader):
            await call


async def test_an_evicted_order_is_refunded_if_postgresql_is_available() -> None:
    queue = queue_with_approved(1, 2)
    queue.evict(1)
    before = queue.machine.snapshot()
    queue.archive.failure = psycopg.OperationalError("gone")
    with pytest.raises(Unavailable, match="PostgreSQL cannot return"):
        await queue.request(1)
    assert queue.machine.snapshot() == before
    queue.archive.failure = None
    assert (await queue.request(1)).refund.restock
    assert await queue.poll_refunds() == [1]


async def test_a_full_queue_takes_no_refund() -> None:
    queue = RefundHarness(Bounds(pending_max=5, unrecorded_max=1))
    queue.commit(words.enqueue(1), words.complete(words.approved(1)))
    with pytest.raises(ResourceExhausted, match="full: 1 completed orders"):
        await queue.request(1)


async def test_a_refund_is_recorded_when_it_is_requested_and_when_it_is_done() -> None:
    queue, store = queue_with_approved(1), FakeStore()
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
        await queue.request(1)
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
        await queue.complete_refund(1)
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert store.order_ids == [words.order_id(1)] * 3
