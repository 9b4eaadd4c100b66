"""The entries that the queue's machine makes. tests/unit/shop/sales/test_money_model.py tries random sequences."""

import re
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.backup import restore
from bookstore.backup.restored import Restored
from bookstore.shop.extensions.orchestrator.mail.moment import moment_of
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bookings import Booking, Payment, Reversal, Settlement
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.record.bill import BillState, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.order_states import PaymentState, Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS, MemoryQueue
from utils.domain.order import BillTerms, PaymentMethod, Seller, Tender
from utils.pb.order_queue_pb2 import EnqueueRequest
from utils.rpc.errors import InvalidArgument
from utils.wire.convert import queued_order_to_proto

TERMS = BillTerms(seller=Seller("1 High Street"), country="GB")


class Order:
    """An approved order for 29.99 with 5.00 of tax. Its nth change happens at the time n."""

    def __init__(self, page: str = "", terms: BillTerms = TERMS, queue: MemoryQueue | None = None) -> None:
        self.queue, self.now_ms = queue or MemoryQueue(), 0
        method = PaymentMethod.STRIPE if page else PaymentMethod.PREPAYMENT
        order = replace(words.billed(len(self.queue.records) + 1, method), terms=terms, tax_cents=500)
        self.order_id = order.order_id
        self.queue.put(order, delivery=b"sealed")
        self.queue.execute(self.order_id)
        if page:
            self.then(events.Opened(page, "https://pay.example"), events.Received(2_999, page, "pi_1"))

    @property
    def record(self) -> ShopRecord:
        return self.queue.records[self.order_id]

    def tries(self, change: events.BillEvent | Booking) -> Any:
        self.now_ms += 1
        return self.queue.commit(words.on_bill(self.order_id, change, self.now_ms, "ada"))

    def then(self, *changes: events.BillEvent | Booking) -> "Order":
        for change in changes:
            assert isinstance(self.tries(change), commands.Changed)
        return self

    def in_format_13(self, *changes: events.BillEvent | Booking) -> "Order":
        for change in changes:
            self.now_ms += 1
            command = words.released(words.on_bill(self.order_id, change, self.now_ms, "ada"))
            assert isinstance(self.queue.commit(command), commands.Changed)
        return self

    def repay(self) -> "Order":
        refund_id = self.record.bill.refunds[-1].refund_id
        return self.then(events.RefundReported(RefundState.OWED, refund_id), events.Repaid((refund_id,)))

    def entries(self) -> list[str]:
        return [
            f"{f'reversal of {it.reverses}' if it.reverses else it.kind} {it.amount_cents} {it.document}".strip()
            for it in entries_of(self.record)
        ]

    def mails(self) -> list[str]:
        return [mail.kind for mail in self.record.mails if not mail.kind.is_for_owner]


def test_a_late_transfer_that_was_mistyped_is_corrected_without_an_email() -> None:
    order = Order().then(events.Cancel(), events.Expired(), events.Restocked(), Payment("a", 130_000))
    late_report = events.RefundReported(RefundState.OWED, order.record.bill.refunds[0].refund_id, amount_cents=130_000)
    bill = order.then(Reversal(1)).record.bill
    assert (bill.state, bill.closed_at_ms, bill.closed_by) == (BillState.LAPSED, 1, "ada")
    order.then(Payment("b", 1_300), late_report).repay()
    assert order.entries() == ["payment 130000", "reversal of 1 -130000", "payment 1300", "refund -1300"]
    assert order.mails() == ["instructions", "lapsed", "refunded"]


def test_a_short_transfer_tells_the_customer_and_can_be_written_off() -> None:
    order = Order().then(Payment("a", 2_984), Settlement(-15))
    assert order.entries() == ["payment 2984", "sale 2999 INV-000001", "write-off -15 CN-000001"]
    assert [entry.tax_cents for entry in order.record.entries] == [0, 500, -3]
    assert order.mails() == ["instructions", "instructions", "receipt"]
    assert order.record.allows(Transition.HAND_OVER)


def test_a_second_payment_is_repaid_without_cancelling_the_sale() -> None:
    order = Order().then(Payment("a", 2_999), Payment("b", 2_999, Tender.CASH), Settlement(2_999, repay=True)).repay()
    assert order.entries() == ["payment 2999", "sale 2999 INV-000001", "payment 2999", "refund -2999"]
    assert [entry.method for entry in order.record.entries] == ["prepayment", "prepayment", "cash", "cash"]
    assert (order.record.bill.state, order.record.allows(Transition.HAND_OVER)) == (BillState.PAID, True)


def test_a_payment_on_the_wrong_order_is_reversed_with_a_credit_note() -> None:
    order = Order().then(Payment("a", 2_999), Reversal(1), Payment("a", 2_999))
    assert order.entries()[2:] == ["reversal of 1 -2999", "reversal of 2 -2999 CN-000001"]
    assert (order.record.bill.state, order.record.allows(Transition.HAND_OVER)) == (BillState.DUE, False)
    assert order.then(Payment("b", 2_999)).entries()[4:] == ["payment 2999", "sale 2999 INV-000002"]


def test_a_shipped_order_whose_payment_was_reversed_cannot_return_its_copies() -> None:
    order = Order().then(Payment("a", 2_999))
    order.queue.commit(words.change(order.order_id, Ship("monday"), 1, "ada", bounds=NO_BOUNDS))
    order.then(Reversal(1))
    for request in (events.Cancel(), events.Refund()):
        assert "its books have left the shop" in order.tries(request).cause
    assert order.then(Settlement(-2_999)).record.bill.state is BillState.PAID


def test_a_refund_does_not_make_a_mistyped_payment_permanent() -> None:
    order = Order().then(Payment("a", 2_999), Payment("b", 130_000), events.Refund(), Reversal(3))
    assert [refund.amount_cents for refund in order.record.bill.refunds] == [2_999]
    order.then(Reversal(1))
    assert order.entries()[3:] == ["cancellation -2999 CN-000001", "reversal of 3 -130000", "reversal of 1 -2999"]
    assert (order.record.bill.state, order.record.payment is PaymentState.PAID) == (BillState.REFUNDED, False)
    assert order.mails() == ["instructions", "receipt"]


def test_a_surplus_is_not_returned_as_a_refund_and_again_as_a_surplus() -> None:
    order = Order().then(Payment("a", 2_999), Payment("b", 500))
    assert "5.00 GBP too much was paid" in order.tries(events.Refund("part", amount_cents=500)).cause


def test_reversing_a_part_of_a_kept_surplus_leaves_the_order_paid() -> None:
    order = Order().then(Payment("a", 2_999), Payment("b", 500), Payment("c", 300), Settlement(800), Reversal(4))
    assert order.entries()[5:] == ["reversal of 4 -300", "reversal of 5 -800 CN-000001", "write-off 500 INV-000003"]


def test_a_few_coins_do_not_make_a_transfer_or_its_refund_count_as_cash() -> None:
    order = Order().then(Payment("a", 10, Tender.CASH), events.Received(2_994), Payment("b", 5, Tender.CASH))
    entries = order.then(events.Refund()).repay().record.entries
    assert [entry.amount_cents for entry in entries if entry.method == "cash"] == [10, 5]


def test_a_receipt_for_a_mistyped_payment_is_replaced() -> None:
    order = Order().then(Payment("a", 130_000), Settlement(127_001, repay=True), Payment("b", 2_999), Reversal(1))
    assert order.then(Payment("c", 1)).mails() == ["instructions", "receipt", "receipt"]
    assert moment_of(order.record, order.record.mails[-1]).received_cents == 2_999


def test_refunds_in_parts_return_exactly_the_tax() -> None:
    parts = (events.Refund(key, amount_cents=1_000) for key in "ab")
    order = Order().then(Payment("a", 2_999), *parts, events.Refund())
    assert [entry.tax_cents for entry in order.record.entries] == [0, 500, -167, -166, -167]


def test_a_reversal_leaves_no_rounded_tax_on_a_sale_of_nothing() -> None:
    order = Order(terms=replace(TERMS, edition=1)).then(Payment("a", 2_999), events.Refund("a", amount_cents=333))
    order.then(Payment("b", 103), Settlement(103), events.Refund("b", amount_cents=2_666), Reversal(4))
    assert [entry.tax_cents for entry in order.record.entries if entry.document] == [500, -56, 18, -445, -18, 445, -444]


def test_a_surplus_that_format_13_kept_is_invoiced_before_it_is_credited() -> None:
    order = Order().in_format_13(Payment("a", 3_199), Settlement(200))
    Order(terms=replace(TERMS, edition=1), queue=order.queue)
    assert order.then(events.Refund()).entries()[1:] == [
        "sale 2999 INV-000001",
        "write-off 200",
        "reversal of 3 -200",
        "write-off 200 INV-000002",
        "cancellation -3199 CN-000001",
    ]


def test_a_lost_dispute_is_a_loss_until_it_is_won() -> None:
    order = Order("cs_live_1").then(*(events.Disputed("dp_1", state, 2_000) for state in DisputeState))
    assert order.entries()[2:] == [
        "chargeback -2000",
        "write-off -2000 CN-000001",
        "reversal of 3 2000",
        "reversal of 4 2000 INV-000002",
    ]


def test_a_refund_in_the_dashboard_that_replaces_an_owed_one_gets_no_second_credit_note() -> None:
    order = Order("cs_live_1").then(events.Refund()).repay()
    order.then(events.RefundReported(RefundState.SUCCEEDED, "", "re_1", 2_999))
    assert order.entries()[2:] == ["cancellation -2999 CN-000001", "refund -2999", "reversal of 4 2999", "refund -2999"]
    assert [entry.method for entry in order.record.entries[3:]] == ["byHand", "byHand", "stripe"]


@pytest.mark.parametrize(
    ("booking", "cause"),
    [
        (Reversal(9), "it has no entry 9"),
        (Reversal(2), "a sale ends when you refund the order"),
        (Reversal(1), "first record the right payment"),
        (Reversal(3), "the refunded copies may have been sold again"),
        (Payment("a", 1), "already recorded as 29.99 GBP"),
        (Settlement(99), "its payments have changed"),
    ],
)
def test_an_impossible_booking_is_refused_with_its_cause(booking: Booking, cause: str) -> None:
    order = Order().then(Payment("a", 2_999), events.Refund("one", copies={"Book A": 1}), Payment("b", 100))
    assert cause in order.tries(booking).cause


def test_sandbox_payments_take_no_real_number_and_a_restore_begins_a_new_series() -> None:
    queue = MemoryQueue()
    numbers = [Order(page, queue=queue).record.entries[1].document for page in ("cs_live_1", "cs_test_1", "cs_live_2")]
    assert numbers == ["INV-000001", "TEST-INV-000001", "INV-000002"]
    queue.machine.restore(restore.restored_queue(queue.machine.snapshot(), 99, Restored(mock.Mock()))[0])
    assert re.fullmatch(r"INV-\d{12}-000001", Order("cs_live_3", queue=queue).record.entries[1].document)


def test_an_earlier_bill_keeps_its_implied_entries_when_it_changes() -> None:
    order = Order(terms=BillTerms())
    order.in_format_13(events.Received(2_999), events.Refund("torn", "bob", amount_cents=300))
    assert order.record.entries == (), "a node of an earlier version would not store them"
    order.queue.commit(commands.ClosePeriod(50))
    assert order.repay().entries() == ["payment 2999", "sale 2999", "cancellation -300", "refund -300"]
    assert [(it.at_ms, it.author) for it in order.record.entries] == [(1, ""), (1, ""), (2, "bob"), (50, "ada")]


@pytest.mark.parametrize(
    ("rpc", "method", "terms", "cause"),
    [
        ("Enqueue", PaymentMethod.ON_COLLECTION, BillTerms(tender=Tender.CASH), "need EnterOrder"),
        ("EnterOrder", PaymentMethod.CARD, None, "operator is missing"),
        ("EnterOrder", PaymentMethod.STRIPE, BillTerms(operator="ada"), "through Stripe"),
    ],
)
async def test_only_the_owner_enters_a_paid_order_and_never_a_card_order(
    rpc: str, method: PaymentMethod, terms: BillTerms | None, cause: str
) -> None:
    order = queued_order_to_proto(replace(words.billed(1, method), terms=terms))
    with pytest.raises(InvalidArgument, match=cause):
        await MemoryQueue().call(rpc, EnqueueRequest(order=order, fingerprint=bytes(32)))
