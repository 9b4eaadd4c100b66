"""The queue's Enqueue, RecordRejection, GetOrder, Complete and GetQueueStats methods."""

import asyncio
from typing import Any

import psycopg
import pytest
import structlog

from order_queue.queue_commands import Bounds
from order_queue.wakeups import completion_of
from tests.support.order_queue import words
from tests.support.order_queue.harness import (
    WAIT_MS,
    Context,
    Harness,
    approved,
    enqueue_request,
    rejected,
    rejection_request,
    started,
)
from utils.pb import order_queue_pb2 as pb
from utils.raft.errors import OutcomeUnknownError, ProposalRefusedError
from utils.rpc.errors import NotFound, NotLeader, ResourceExhausted, Unavailable
from utils.wire.convert import queued_order_to_proto


async def test_enqueue_returns_the_first_record_of_an_order() -> None:
    queue = Harness()
    first = await queue.enqueue(1, 3, body=7)
    assert first == pb.OrderRecord(
        order_id=words.order_id(1),
        state=pb.OrderRecord.STATE_PENDING,
        position=1,
        fingerprint=words.fingerprint(7),
        order=queued_order_to_proto(words.order(1, 3)),
        risk_score=12,
    )
    assert await queue.enqueue(1, 9, body=8) == first


async def test_a_later_enqueue_returns_the_stored_rejection() -> None:
    queue = Harness()
    record = (await queue.servicer.RecordRejection(rejection_request(1), Context())).record
    assert record.state == pb.OrderRecord.STATE_REJECTED
    assert [reason.code for reason in record.reasons] == ["card_number_invalid"]
    assert record.risk_score == 40
    assert not record.HasField("order")
    assert await queue.enqueue(1) == record


async def test_a_full_queue_refuses_new_orders_before_they_reach_the_log_and_knows_the_old_ones() -> None:
    queue = Harness(Bounds(pending_max=1, unrecorded_max=10))
    first = await queue.enqueue(1)
    with pytest.raises(ResourceExhausted, match="full: 1 pending"):
        await queue.enqueue(2)
    assert queue.consensus.status.last_applied == 1
    assert await queue.enqueue(1) == first


async def test_a_known_order_is_returned_even_if_raft_refuses_proposals() -> None:
    queue = Harness()
    first = await queue.enqueue(1)
    queue.consensus.failures = [ProposalRefusedError("too many proposals are in flight")]
    assert await queue.enqueue(1) == first


async def test_a_deposed_leader_does_not_refuse_an_order_that_its_successor_may_have() -> None:
    queue = Harness(Bounds(pending_max=1, unrecorded_max=10))
    await queue.enqueue(1)
    queue.consensus.majority.clear()
    retry = await started(queue.enqueue(2))
    queue.lose_leadership()
    queue.consensus.majority.set()
    with pytest.raises(NotLeader):
        await retry


async def test_a_queue_that_fills_up_while_the_proposal_is_in_flight_refuses_too() -> None:
    queue = Harness(Bounds(pending_max=1, unrecorded_max=10))
    filler = words.enqueue(9, bounds=Bounds(pending_max=1, unrecorded_max=10))
    travelling = queue.consensus.propose

    async def propose(command: bytes, *, timeout_s: float) -> Any:
        queue.commit(filler)
        return await travelling(command, timeout_s=timeout_s)

    queue.consensus.propose = propose
    with pytest.raises(ResourceExhausted):
        await queue.enqueue(1)


async def test_an_enqueue_of_unknown_outcome_can_be_sent_again() -> None:
    queue = Harness()
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    queue.consensus.applied_anyway = True
    with pytest.raises(Unavailable):
        await queue.enqueue(1)
    assert (await queue.enqueue(1)).position == 1
    assert await queue.poll() == [1]


async def test_a_follower_redirects_everything_that_needs_the_leader() -> None:
    queue = Harness()
    await queue.enqueue(1)
    queue.lose_leadership()
    calls = [
        queue.enqueue(2),
        queue.servicer.RecordRejection(rejection_request(3), Context()),
        queue.get(1),
        queue.get(1, WAIT_MS),
        queue.get(2),
        queue.poll(),
        queue.complete(approved(1)),
        queue.servicer.GetQueueStats(pb.GetQueueStatsRequest(), Context()),
    ]
    for call in calls:
        with pytest.raises(NotLeader) as redirect:
            await call
        assert redirect.value.leader_address == queue.consensus.status.leader_address


async def test_only_a_confirmed_leader_reports_pending_or_unknown_but_any_node_reports_completed() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    await queue.complete(approved(2))
    await queue.get(2)
    assert queue.consensus.barriers == 0
    await queue.get(1)
    assert queue.consensus.barriers == 1
    with pytest.raises(NotFound):
        await queue.get(3)
    assert queue.consensus.barriers == 2
    queue.lose_leadership()
    assert (await queue.get(2)).state == pb.OrderRecord.STATE_APPROVED


async def test_checking_a_bill_does_not_by_itself_need_the_leader() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.complete(words.approved(1)))
    queue.lose_leadership()
    request = pb.GetOrderRequest(order_id=words.order_id(1), check_bill=True)
    assert (await queue.servicer.GetOrder(request, Context())).record.state == pb.OrderRecord.STATE_APPROVED


@pytest.mark.parametrize("field", ["from_leader", "with_delivery"])
async def test_a_customers_status_request_needs_a_confirmed_leader_because_the_order_may_have_been_shipped(
    field: str,
) -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    await queue.complete(approved(1))
    request = pb.GetOrderRequest(order_id=words.order_id(1), **{field: True})
    await queue.servicer.GetOrder(request, Context())
    assert queue.consensus.barriers == 1
    queue.lose_leadership()
    with pytest.raises(NotLeader):
        await queue.servicer.GetOrder(request, Context())


async def test_a_waiting_caller_is_woken_as_soon_as_its_order_completes() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    calls = [await started(queue.get(1, WAIT_MS)) for _ in range(3)]
    await queue.complete(approved(2))
    assert not any(call.done() for call in calls)
    await queue.complete(approved(1))
    assert {(await call).state for call in calls} == {pb.OrderRecord.STATE_APPROVED}


async def test_an_enqueue_may_wait_for_its_order_to_complete() -> None:
    queue = Harness()
    request = enqueue_request(1)
    request.wait_ms = WAIT_MS
    enqueued = await started(queue.servicer.Enqueue(request, Context()))
    assert not enqueued.done()
    queue.commit(words.complete(words.approved(1)))
    assert (await enqueued).record.state == pb.OrderRecord.STATE_APPROVED
    request = enqueue_request(2)
    request.wait_ms = 1
    assert (await queue.servicer.Enqueue(request, Context())).record.state == pb.OrderRecord.STATE_PENDING


async def test_an_enqueue_succeeds_even_if_the_leader_is_deposed_while_it_waits() -> None:
    queue = Harness()
    request = enqueue_request(1)
    request.wait_ms = WAIT_MS
    enqueued = await started(queue.servicer.Enqueue(request, Context()))
    queue.lose_leadership()
    assert (await enqueued).record.state == pb.OrderRecord.STATE_PENDING


async def test_a_read_that_may_be_stale_needs_no_majority() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    queue.consensus.majority.clear()
    request = pb.GetOrderRequest(order_id=words.order_id(1), may_be_stale=True)
    assert (await queue.servicer.GetOrder(request, Context())).record.state == pb.OrderRecord.STATE_PENDING
    with pytest.raises(NotFound):
        await queue.servicer.GetOrder(pb.GetOrderRequest(order_id=words.order_id(2), may_be_stale=True), Context())
    queue.lose_leadership()
    with pytest.raises(NotLeader):
        await queue.servicer.GetOrder(request, Context())


async def test_a_read_of_the_whole_order_has_every_change_that_the_majority_has() -> None:
    """This node has not applied the refund yet, and catches up only when it reaches the majority."""
    queue = Harness()
    queue.commit(words.enqueue(1), words.complete(words.approved(1)))
    queue.consensus.majority.clear()
    assert (await queue.get(1)).state == pb.OrderRecord.STATE_APPROVED
    request = pb.GetOrderRequest(order_id=words.order_id(1), with_delivery=True)
    read = await started(queue.servicer.GetOrder(request, Context()))
    queue.commit(words.request_refund(1))
    queue.consensus.majority.set()
    assert (await read).record.HasField("refund")


async def test_a_wait_that_times_out_returns_pending() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    assert (await queue.get(1, wait_ms=30)).state == pb.OrderRecord.STATE_PENDING
    # The caller requests a wait that is longer than the call's own deadline.
    assert (await queue.get(1, WAIT_MS, timeout_s=1.03)).state == pb.OrderRecord.STATE_PENDING


async def test_waiting_leaves_nothing_behind() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    call = await started(queue.get(1, WAIT_MS))
    await queue.get(1, wait_ms=1)
    call.cancel()
    await asyncio.wait((call,))
    assert completion_of(words.order_id(1)) not in queue.wakeups._waiting


async def test_a_conflicting_result_returns_success_and_raises_an_alarm() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    with structlog.testing.capture_logs() as logs:
        await queue.complete(approved(1))
        await queue.complete(approved(1, epoch=2))
        assert [entry["log_level"] for entry in logs] == ["info"], "a retry is not an alarm"
        await queue.complete(rejected(1, epoch=2), approved(2, epoch=2))
    assert [(entry["log_level"], entry["order_id"], entry["state_kept"]) for entry in logs[1:]] == [
        ("error", words.order_id(1), "approved"),
        ("error", words.order_id(2), "unknown order"),
    ]
    assert (await queue.get(1)).state == pb.OrderRecord.STATE_APPROVED


async def test_stats_tell_waiting_from_claimed() -> None:
    queue = Harness()
    queue.commit(*(words.enqueue(number) for number in range(1, 6)), words.rejection(6))
    await queue.poll(max_orders=3)
    await queue.complete(approved(1))
    stats = await queue.servicer.GetQueueStats(pb.GetQueueStatsRequest(), Context())
    assert stats == pb.GetQueueStatsResponse(waiting=2, claimed=2, completed=2, unrecorded=2)


async def test_a_pending_order_says_how_many_come_before_it() -> None:
    queue = Harness()
    for number, quantity in ((1, 5), (2, 1), (3, 3)):
        await queue.enqueue(number, quantity)
    assert await queue.orders_ahead(2) == 2
    await queue.poll(max_orders=1)
    assert [await queue.orders_ahead(number) for number in (1, 2, 3)] == [0, 1, 0]
    await queue.complete(approved(2))
    assert await queue.orders_ahead(2) is None


async def test_an_evicted_order_is_served_from_the_archive() -> None:
    queue = Harness()
    first = await queue.enqueue(1)
    await queue.complete(approved(1))
    completed = await queue.get(1)
    queue.evict(1)
    assert await queue.get(1) == await queue.enqueue(1) == completed
    rejection = await queue.servicer.RecordRejection(rejection_request(1), Context())
    assert (rejection.record, completed.fingerprint) == (completed, first.fingerprint)
    assert queue.machine.queue.pending_count == 0
    # A follower also serves the evicted order from the archive.
    queue.lose_leadership()
    assert await queue.get(1) == completed


async def test_an_order_evicted_while_leadership_is_confirmed_is_still_found() -> None:
    """While a restarted leader confirms its leadership, it may still be replaying evictions from its log."""
    queue = Harness()
    queue.consensus.majority.clear()
    call = await started(queue.get(1))
    queue.commit(words.enqueue(1), words.complete(words.approved(1)))
    queue.evict(1)
    queue.consensus.majority.set()
    assert (await call).state == pb.OrderRecord.STATE_APPROVED


@pytest.mark.parametrize("failure", [psycopg.OperationalError("gone"), OSError("no route"), TimeoutError(), None])
async def test_without_its_archive_an_evicted_order_is_neither_run_again_nor_unknown(
    failure: Exception | None,
) -> None:
    queue = Harness()
    await queue.enqueue(1)
    await queue.complete(approved(1))
    queue.evict(1)
    queue.archive.failure = failure
    queue.archive.records.clear()
    for ask in (queue.get, queue.enqueue):
        with pytest.raises(Unavailable, match="was evicted"):
            await ask(1)
    assert queue.machine.queue.pending_count == 0


async def test_a_late_result_for_an_evicted_order_is_ignored_without_an_alarm() -> None:
    queue = Harness()
    await queue.enqueue(1)
    await queue.complete(approved(1))
    queue.evict(1)
    with structlog.testing.capture_logs() as logs:
        await queue.complete(approved(1))
    assert logs == []
    assert queue.machine.completed_count == 1
