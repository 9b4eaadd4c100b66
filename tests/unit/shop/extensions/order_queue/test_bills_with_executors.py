"""The executors' loop against the queue's real BillService, in virtual time, while its other peers fail."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.backup import restore
from bookstore.backup.restored import Restored
from bookstore.shop.books import movements
from bookstore.shop.extensions.order_executor.bills import Bills
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_steps import next_step
from bookstore.shop.rules.convert import event_from_proto, event_to_proto
from bookstore.shop.rules.record.bill import BillState, Closing, RefundState
from bookstore.shop.rules.record.order_states import PaymentState
from bookstore.shop.sales.order_timeline import timeline
from db_node.database_machine import DatabaseMachine
from db_node.replicated_participant import ReplicatedParticipant
from order_executor.failing_steps import FailingSteps
from tests.support.order_queue import words
from tests.support.order_queue.billing import FIRST, OPENED, PAID, Peer, Queue
from tests.support.order_queue.in_memory import stub_of
from utils.clocks.history import DATABASE, PAYMENT
from utils.db_client.keys import IDENTITY_KEY
from utils.domain.movements import MovementKind
from utils.domain.order import PaymentMethod
from utils.observe.counters import counters
from utils.pb import billing_pb2 as pb
from utils.rpc.errors import Unreachable


@pytest.fixture(autouse=True)
def _orders_are_new(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bookstore.shop.extensions.order_executor.bills._now_ms", lambda: words.order(1).accepted_at_ms)


@asynccontextmanager
async def executing(
    queue: Queue, provider: Peer, failing: FailingSteps | None = None, **participants: Peer
) -> AsyncIterator[None]:
    """Runs the loop during the block, and for ten more virtual minutes."""
    client = stub_of(queue.bills, "PollBills", "ReportBill", "MarkEventsRead")
    task = asyncio.create_task(
        Bills(client, provider, {PAYMENT: provider, **participants}, events_interval_s=3_600, failing=failing).run(1)
    )
    yield
    await asyncio.sleep(600)
    task.cancel()
    with suppress(asyncio.CancelledError):
        await task


async def test_a_bill_without_a_page_by_its_deadline_lapses_although_payment_is_down() -> None:
    order = words.billed(1)
    queue, database, loyalty = Queue(replace(order, terms=replace(order.terms, due_at_ms=1))), Peer(failures=3), Peer()
    async with executing(queue, Peer(failures=10**6), **{DATABASE: database, "loyalty": loyalty}):
        pass
    assert (queue.record.bill.state, queue.record.bill.closing) == (BillState.LAPSED, Closing.NOT_OPENED)
    assert [(one.items, one.refund_id) for one in database.compensations + loyalty.compensations] == [
        (order.items, "")
    ] * 2


async def test_a_partial_refund_restocks_only_its_copies_and_only_in_the_database() -> None:
    queue, database, loyalty, refund_id = Queue(words.billed(1)), Peer(), Peer(), events.refund_id_of(FIRST, "one")
    queue.happen(OPENED, PAID, events.Refund("one", restock=True, copies={"Book A": 1}))
    provider = Peer({"refund": events.RefundReported(RefundState.SUCCEEDED, refund_id, "re_1")}, failures=3)
    async with executing(queue, provider, **{DATABASE: database, "loyalty": loyalty}):
        pass
    assert (queue.record.bill.state, queue.record.bill.refunded_cents) == (BillState.PAID, 1_250)
    assert [(one.items[0].quantity, one.refund_id) for one in database.compensations] == [(1, refund_id)]
    assert loyalty.compensations == []
    assert queue.record.bill.notices == ()


def database_after_a_loss() -> ReplicatedParticipant:
    machine = DatabaseMachine()
    machine.keyspace.write(IDENTITY_KEY, '{"accepted": {"db_node": 1000}}', None)
    node = mock.Mock(propose=mock.AsyncMock(side_effect=lambda command, **_: machine.apply(1, command)))
    return ReplicatedParticipant(node, machine)


@pytest.mark.parametrize(
    "history",
    [[events.Cancel()], [events.Received(2_999), events.Refund("one", restock=True, copies={"Book A": 1})]],
    ids=["cancelled", "refunded"],
)
async def test_the_owner_hears_that_the_copies_of_a_lost_sale_were_not_restocked(
    history: list[events.BillEvent],
) -> None:
    queue = Queue(words.billed(1, PaymentMethod.PREPAYMENT))
    queue.happen(*history)
    owed = events.RefundReported(RefundState.OWED, events.refund_id_of(FIRST, "one"))
    provider = Peer({"close": events.Expired(), "refund": owed})
    async with executing(queue, provider, **{DATABASE: database_after_a_loss()}):
        pass
    assert next_step(queue.record.bill) is None
    assert [notice.text for notice in queue.record.bill.open_notices] == [
        "The copies were not restocked, because the database has lost their sale. Count these books again."
    ]
    details = [detail for event in timeline(queue.record) for detail in event.details]
    assert all("not restocked" in detail for detail in details if "restocked" in detail)
    assert [line.kind for line in movements._of_order(queue.record, "Book A")] == [MovementKind.SALE]


async def test_foreign_events_are_skipped_and_an_early_one_is_reported_again() -> None:
    queue, provider = Queue(words.billed(1)), Peer()
    queue.happen(OPENED)
    refund = event_to_proto(events.RefundReported(RefundState.SUCCEEDED, "", "re_1", 500))
    provider.pages = [
        pb.ListProviderEventsResponse(
            entries=[{"order_id": name, "event": refund} for name in ("?", "e" * 32, FIRST)], next="1"
        ),
        pb.ListProviderEventsResponse(entries=[{"order_id": FIRST, "event": event_to_proto(PAID)}]),
    ]
    async with executing(queue, provider):
        pass
    assert (queue.record.bill.is_paid, queue.record.bill.refunded_cents) == (True, 500)


async def test_reading_events_resumes_after_a_failure_and_after_a_change_of_leader() -> None:
    queue, provider = Queue(), Peer(failures=2)
    async with executing(queue, Peer()):
        pass
    assert queue.consensus.commands == []
    entries = [{"order_id": FIRST, "event": event_to_proto(PAID)}]
    provider.pages = [pb.ListProviderEventsResponse(next="1"), pb.ListProviderEventsResponse(entries=entries)]
    for _ in range(2):
        async with executing(queue, provider):
            pass
    assert [after for _, after in provider.listed] == ["", "1", "1", "1", "", "1"]
    assert round((provider.listed[-1][0] - provider.listed[0][0]) / 86_400_000) == 30


async def test_the_owner_is_warned_while_events_stay_unread_and_newer_ones_follow_without_a_pause() -> None:
    provider, failing = Peer(failures=10**6), FailingSteps()
    provider.pages = [pb.ListProviderEventsResponse(next="1"), pb.ListProviderEventsResponse()]
    alarms = counters().get("executor.alarms", 0)
    async with executing(Queue(), provider, failing):
        await asyncio.sleep(50)
        assert failing.report() == []
        await asyncio.sleep(20)
        (warning,) = failing.report()
        assert warning.endswith("Check Stripe's dashboard before you ship a card order. The last attempt failed: down")
        await asyncio.sleep(3_600)
        provider.failures = 0
        await asyncio.sleep(3_600)
        assert (failing.report(), counters()["executor.alarms"]) == ([], alarms + 1)
        assert [after for _, after in provider.listed].count("") == 2


@pytest.mark.parametrize(("read_to_ms", "warnings"), [(0, 0), (1, 1)])
async def test_an_outage_of_payment_warns_of_unread_events_only_if_the_shop_has_had_any(
    read_to_ms: int, warnings: int
) -> None:
    queue, failing = Queue(), FailingSteps()
    queue.machine.events_read_to_ms = read_to_ms
    provider = mock.Mock(ListProviderEvents=mock.AsyncMock(side_effect=Unreachable("refused")))
    async with executing(queue, provider, failing):
        await asyncio.sleep(70)
        assert len(failing.report()) == warnings


async def test_the_owner_is_warned_if_the_queue_does_not_take_an_event() -> None:
    queue, failing = Queue(), FailingSteps()
    queue.commit(replace(words.enqueue(1), order=words.billed(1)))
    async with executing(queue, listing((FIRST, PAID)), failing):
        await asyncio.sleep(70)
        (warning,) = failing.report()
        assert warning.startswith("Stripe's latest events are still unread")


async def test_a_slow_queue_takes_a_busy_shops_events_without_an_alarm_and_each_orders_in_sequence() -> None:
    orders = [words.order_id(number) for number in range(500)]
    refund = events.RefundReported(RefundState.SUCCEEDED, "", "re_1", 500)
    provider = listing(*((order_id, event) for order_id in orders for event in (PAID, refund)))
    taken = {order_id: [] for order_id in orders}

    async def take_slowly(request: pb.ReportBillRequest, _context: object) -> pb.ReportBillResponse:
        event = event_from_proto(request.event)
        await asyncio.sleep(0.2 if event == PAID else 0.1)
        taken[request.order_id].append(event)
        return pb.ReportBillResponse()

    queue = Queue()
    queue.bills.ReportBill = take_slowly
    alarms = counters().get("executor.alarms", 0)
    async with executing(queue, provider):
        pass
    assert counters().get("executor.alarms", 0) == alarms
    assert taken == {order_id: [PAID, refund] for order_id in orders}


def listing(*entries: tuple[str, events.BillEvent]) -> Peer:
    provider = Peer({"open": OPENED})
    provider.pages[0].entries.extend(
        pb.ListProviderEventsResponse.Entry(order_id=order_id, event=event_to_proto(event))
        for order_id, event in entries
    )
    return provider


@pytest.mark.parametrize("is_pending", [True, False])
async def test_a_restored_card_order_gets_no_second_page_and_the_owner_hears_of_its_payment(is_pending: bool) -> None:
    queue, database, approval = Queue(), Peer(), words.complete(words.approved(1))
    order = replace(words.billed(1), accepted_at_ms=1)
    queue.commit(replace(words.enqueue(1), order=order), *([] if is_pending else [approval]))
    queue.commit(replace(words.enqueue(2), order=words.billed(2, PaymentMethod.PREPAYMENT)))
    restored = Restored(mock.Mock())
    queue.machine.restore(restore.restored_queue(queue.machine.snapshot(), 0, restored)[0])
    assert restored.lapsed == ["000-013"]
    refund = events.RefundReported(RefundState.SUCCEEDED, "", "re_old", 2_999, payment_id="pi_old")
    provider = listing((FIRST, events.Received(2_999, "cs_old", "pi_old")), (FIRST, refund))
    async with executing(queue, provider, **{DATABASE: database}):
        await asyncio.sleep(60)
        queue.commit(approval)
    bill = queue.record.bill
    assert (bill.state, bill.url, bill.refunds, len(database.compensations)) == (BillState.LAPSED, "", (), 1)
    assert queue.record.mails == ()
    assert [notice.text for notice in bill.open_notices] == [
        "29.99 GBP was paid on a page that the shop never showed (cs_old). Refund it in Stripe."
    ]


async def test_only_a_refund_of_the_bills_own_payment_is_booked() -> None:
    queue = Queue(words.billed(1))
    queue.commit(*(words.on_bill(FIRST, event, 1) for event in (OPENED, PAID)))
    other = events.RefundReported(RefundState.SUCCEEDED, "", "re_old", 2_999, payment_id="pi_old")
    own = events.RefundReported(RefundState.SUCCEEDED, "", "re_1", 500, payment_id=PAID.payment_id)
    async with executing(queue, listing((FIRST, other), (FIRST, own))):
        pass
    assert (queue.record.payment is PaymentState.PAID, queue.record.bill.refunded_cents) == (True, 500)


@pytest.mark.parametrize(("failure", "notices"), [(None, 1), (TimeoutError(), 0)])
async def test_an_event_about_an_evicted_order_is_skipped_only_if_postgresql_has_lost_it(
    failure: Exception | None, notices: int
) -> None:
    queue, dispute = Queue(), events.Noticed("dp_1", "The payment is disputed.")
    queue.commit(words.enqueue(2), words.complete(words.approved(2)))
    queue.evict(2)
    queue.archive.records, queue.archive.failure = {}, failure
    queue.commit(replace(words.enqueue(1), order=words.billed(1)), words.complete(words.approved(1)))
    provider = listing((words.order_id(2), dispute))
    provider.pages[0].next = "1"
    provider.pages += listing((FIRST, dispute)).pages
    async with executing(queue, provider):
        pass
    assert len(queue.record.bill.notices) == notices
