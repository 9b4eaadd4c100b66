"""Bills, test orders and the outbox in the queue, in virtual time."""

import asyncio

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Unship
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.convert import event_to_proto
from bookstore.shop.rules.record.bill import BillState, RefundState
from bookstore.shop.rules.record.mail import MailKind, MailState
from order_queue import queue_commands
from tests.support.order_queue import words
from tests.support.order_queue.billing import ERASE, FIRST, LONG, OPENED, PAID, SHIP, Queue
from tests.support.order_queue.harness import started
from utils.domain.order import PaymentMethod, QueuedOrder, UnpaidLimits
from utils.pb import bill_pb2, billing_pb2 as pb, order_queue_pb2
from utils.rpc.errors import FailedPrecondition, InvalidArgument, NotFound, NotLeader, ResourceExhausted
from utils.wire.convert import queued_order_to_proto

TRANSFER = words.billed(1, PaymentMethod.PREPAYMENT)


async def test_steps_are_handed_out_with_leases_backoff_and_pauses() -> None:
    queue = Queue(words.billed(1))
    assert await queue.next_step() == (0, "open")
    assert await queue.next_step() == (20, "open")
    assert await queue.next_step(epoch=2) == (0, "open")
    pauses = []
    for _ in range(8):
        await queue.report("open", failed=True)
        pauses.append((await queue.next_step(epoch=2))[0])
    assert pauses == [0.5, 1, 2, 4, 8, 16, 30, 30]
    await queue.report("open", OPENED)
    assert await queue.next_step(epoch=2) == (0, "read")
    await queue.report("read")
    assert await queue.next_step(epoch=2) == (30, "read")
    await queue.report("read")
    queue.happen(events.Cancel())
    assert (await queue.next_step(epoch=1))[1] == "", "a deposed leader got a step"
    assert await queue.next_step(epoch=2) == (0, "close")


async def test_a_new_step_does_not_wait_behind_slow_ones() -> None:
    queue = Queue(words.billed(1))
    queue.happen(OPENED)
    await queue.next_step()
    await queue.report("read", failed=True)
    queue.approve(words.billed(2))
    await asyncio.sleep(1)
    assert [await queue.next_step() for _ in range(2)] == [(0, "open"), (0, "read")]


async def test_a_burst_of_refused_pages_alerts_the_owner_once_an_hour_for_each_reason() -> None:
    queue, alerts = Queue(), []
    for number, reason in enumerate(("Under 0.50.", "Under 0.60.", "Not activated.", "Not activated.", "Under 1."), 1):
        await asyncio.sleep(1_000)
        queue.approve(order := words.billed(number))
        event = event_to_proto(events.NotOpened(reason))
        for _ in range(2):
            await queue.bills.ReportBill(pb.ReportBillRequest(order_id=order.order_id, event=event), LONG)
        record = queue.machine.record(order.order_id)
        assert record.bill.notices[0].text.endswith(reason)
        alerts.append((len(record.bill.open_notices), [mail.kind for mail in record.mails]))
    alert, none = (1, [MailKind.ATTENTION]), (0, [])
    assert alerts == [alert, none, alert, none, alert]


async def test_a_customer_waits_for_the_page_and_only_the_leader_reads_a_bill() -> None:
    queue = Queue(words.billed(1))
    waiting = await started(queue.get(1, wait_ms=20_000))
    assert not waiting.done()
    queue.happen(OPENED)
    assert (await waiting).bill.url == OPENED.url
    queue.lose_leadership()
    with pytest.raises(NotLeader):
        await queue.get(1)


async def test_a_cancellation_responds_once_the_copies_are_back() -> None:
    queue = Queue(TRANSFER)
    waiting = await started(queue.change(events.Cancel(), wait_ms=20_000))
    await queue.report("close", events.Expired())
    await queue.report("restock", events.Restocked())
    assert (await waiting).bill.state is BillState.LAPSED


async def test_callers_cannot_send_each_others_events() -> None:
    queue = Queue(words.billed(1))
    queue.happen(OPENED)
    for call in (queue.change(PAID), queue.change(events.Expired("cs_1")), queue.report("", events.Refund())):
        with pytest.raises(InvalidArgument):
            await call


async def test_a_repeated_or_foreign_event_does_not_enter_the_log() -> None:
    queue = Queue()
    with pytest.raises(NotFound):
        await queue.report("", PAID)
    queue.approve(words.billed(1))
    queue.happen(OPENED, PAID)
    await queue.report("", PAID)
    assert queue.consensus.commands == []


async def test_a_simulated_order_has_no_bill() -> None:
    with pytest.raises(FailedPrecondition, match="it has no bill, because its payment is simulated"):
        await Queue(words.order(1)).change(events.Received(1))


@pytest.mark.parametrize(
    ("contact", "client", "quantity", "limit"),
    [(1, 1, 2, "per_contact"), (9, 1, 3, "per_client_address"), (9, 9, 3, "in_total")],
)
async def test_unpaid_copies_are_limited_until_they_are_paid(
    contact: int, client: int, quantity: int, limit: str
) -> None:
    queue = Queue(words.billed(1, contact=1, client=1))
    queue.commit(queue_commands.Enqueue(words.billed(2, contact=2, client=2), words.fingerprint(1), words.BOUNDS))
    request = order_queue_pb2.EnqueueRequest(
        order=queued_order_to_proto(words.billed(3, quantity=quantity, contact=contact, client=client)),
        fingerprint=words.fingerprint(1),
        unpaid_limits=bill_pb2.UnpaidLimits(per_contact=3, per_client_address=4, in_total=6),
    )
    with pytest.raises(ResourceExhausted) as refused:
        await queue.servicer.Enqueue(request, LONG)
    assert refused.value.metadata == {"unpaid": limit}
    queue.happen(OPENED, PAID)
    await queue.servicer.Enqueue(request, LONG)
    assert queue.machine.is_pending(words.order_id(3))


async def test_a_stranger_who_types_a_contact_cannot_tell_that_it_has_an_unpaid_order() -> None:
    queue = Queue(words.billed(1, contact=1, client=1))
    # This order alone reaches the default limit, so a refusal would reveal the other one.
    probe = words.billed(2, quantity=UnpaidLimits().per_contact, contact=1, client=2)
    request = order_queue_pb2.EnqueueRequest(order=queued_order_to_proto(probe), fingerprint=words.fingerprint(1))
    for _attempt in range(2):
        assert (await queue.servicer.Enqueue(request, LONG)).record.order_id == probe.order_id


@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_only_an_old_log_ships_during_a_dispute_whose_notice_was_released(is_upgraded: bool) -> None:
    queue = Queue(words.billed(1))
    happened = (OPENED, PAID, events.Noticed("dp_1", "Disputed."), events.Release(("dp_1",)))
    queue.commit(*(words.released(words.on_bill(FIRST, event, 1)) for event in happened))
    assert queue.accepts(SHIP if is_upgraded else words.released(SHIP)) is not is_upgraded


async def test_only_a_paid_order_without_notices_is_shipped_and_only_then_erased() -> None:
    queue = Queue(words.billed(1))
    for happened in ((OPENED,), (PAID, events.Noticed("odd", "Look at this."))):
        queue.happen(*happened)
        assert not queue.accepts(SHIP)
        assert not queue.accepts(ERASE)
    queue.happen(events.Release(("odd",)))
    assert queue.accepts(SHIP)
    assert queue.accepts(ERASE)
    assert (queue.record.delivery, queue.record.order.terms.client_hash) == (b"", "")


async def test_an_order_is_evicted_only_without_open_work_and_can_still_be_refunded() -> None:
    queue = Queue(TRANSFER)
    for number in (0, 1):
        await queue.mailed(number, MailState.SENT)
    queue.evict_all()
    queue.happen(events.Received(2_999))
    queue.evict_all()
    await queue.mailed(2, MailState.SENT)
    queue.evict_all()
    assert queue.machine.is_evicted(FIRST)
    assert (await queue.change(events.Refund("one", amount_cents=100))).bill.state is BillState.REFUNDING
    assert await queue.next_step() == (0, "refund")


async def test_open_work_survives_a_snapshot() -> None:
    queue = Queue(words.billed(1), words.billed(2, PaymentMethod.PREPAYMENT))
    queue.commit(
        commands.SetLive(live=True), queue_commands.Enqueue(words.billed(3), words.fingerprint(1), words.BOUNDS)
    )
    restored = ShopMachine()
    restored.restore(queue.machine.snapshot())
    assert vars(restored.work) == vars(queue.machine.work)
    assert (len(restored.work.unpaid), restored.is_live) == (3, True)


async def test_simulated_orders_become_test_orders_for_good() -> None:
    queue = Queue(words.order(1))
    await queue.bills.SetLive(pb.SetLiveRequest(live=False), LONG)
    assert queue.consensus.commands == []
    await queue.bills.SetLive(pb.SetLiveRequest(live=True), LONG)
    queue.approve(words.order(2))
    with pytest.raises(FailedPrecondition, match="cannot return to test mode"):
        await queue.bills.SetLive(pb.SetLiveRequest(live=False), LONG)
    queue.approve(words.order(3))
    assert [(await queue.get(number)).is_test for number in (1, 2, 3)] == [True, True, True]
    assert not queue.accepts(SHIP)
    assert queue.accepts(ERASE)


WHOLE = events.refund_id_of(FIRST, events.WHOLE)
REFUNDED = (events.Refund(), events.RefundReported(RefundState.SUCCEEDED, WHOLE, "re_1"))


@pytest.mark.parametrize(
    ("order", "happened", "kinds"),
    [
        (replace(words.billed(1), notify=False), (OPENED, PAID, *REFUNDED), ""),
        (words.billed(1), (OPENED, PAID, PAID, *REFUNDED), "receipt newOrder refunded"),
        (words.billed(1), (OPENED, PAID, events.Noticed("dp_1", "Disputed.")), "receipt newOrder attention"),
        (words.billed(1), (OPENED, events.Expired("cs_1"), events.Restocked()), "lapsed"),
        (words.billed(1), (OPENED, events.Withdraw(), events.Expired("cs_1"), events.Restocked()), ""),
        (
            words.billed(1),
            (OPENED, PAID, events.Refund("a", copies={"Book A": 1}, amount_cents=0)),
            "receipt newOrder refunded",
        ),
        (TRANSFER, (events.Received(1), events.Received(2_999)), "instructions newOrder instructions receipt"),
    ],
)
async def test_a_bills_changes_fill_the_outbox(
    order: QueuedOrder, happened: tuple[events.BillEvent, ...], kinds: str
) -> None:
    queue = Queue(order)
    queue.happen(*happened)
    assert [mail.kind for mail in queue.record.mails] == kinds.split()


async def test_a_simulated_order_gets_email_too_but_not_about_an_undone_shipment() -> None:
    queue = Queue(replace(words.order(1), notify=True))
    queue.commit(SHIP, words.change(FIRST, Unship()), words.request_refund(1))
    queue.commit(words.change(FIRST, FinishRefund("REF-1")))
    waiting = [mail.kind for mail in queue.record.mails if mail.state is MailState.WAITING]
    assert waiting == [MailKind.RECEIPT, MailKind.NEW_ORDER, MailKind.REFUNDED]


async def test_each_recipient_gets_messages_in_sequence_until_they_are_sent() -> None:
    queue = Queue(TRANSFER)
    queue.happen(events.Received(2_999))
    assert await queue.waiting_mail() == ["instructions", "newOrder"]
    await queue.mailed(0, MailState.WAITING)
    assert await queue.waiting_mail() == []
    assert await queue.waiting_mail(wait_ms=1_000) == ["instructions"]
    await queue.mailed(0, MailState.SENT)
    await queue.mailed(0, MailState.UNDELIVERABLE)
    assert await queue.waiting_mail() == ["receipt"]
    await queue.mailed(2, MailState.SENT)
    assert await queue.waiting_mail(wait_ms=100_000) == ["newOrder"]
    assert [mail.state for mail in queue.record.mails] == ["sent", "waiting", "sent"]
