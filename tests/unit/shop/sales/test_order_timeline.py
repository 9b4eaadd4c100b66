"""What the owner reads in an order's history, from changes that the queue's state machine has applied."""

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing import bill_events as events, bookings
from bookstore.shop.rules.changes import customer, fulfilment, mail_changes as outbox, money, personal_data
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change, timeline_item
from bookstore.shop.rules.convert import order_record_from_proto, order_record_to_proto
from bookstore.shop.rules.orders.timeline import ITEMS_MAX, with_item
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_timeline import TimelineEvent, timeline
from tests.support.formats.recorded_logs import log_of
from tests.support.order_queue import words
from tests.support.wording import Containing
from utils.domain.order import PaymentMethod
from utils.domain.personal import Personal

PLACED_MS = 1_900_000_000_000
PAY = money.RecordBooking(bookings.Payment("a", 2_999))


class Order:
    """The n-th change happens n milliseconds after the order was placed."""

    def __init__(self, method: PaymentMethod = PaymentMethod.PREPAYMENT) -> None:
        order = words.order(1) if method.is_simulated else words.billed(1, method)
        self.machine, self.count = ShopMachine(), 0
        self.machine.apply(1, log_format.encode(replace(words.enqueue(1), order=order, delivery=b"sealed")))
        self.machine.apply(2, log_format.encode(words.complete(words.approved(1))))

    def change(self, *changes: Change, is_upgraded: bool = True) -> None:
        for change in changes:
            self.count += 1
            at_ms, operator = PLACED_MS + self.count, "ada" * (change.by is CallerRole.OWNER)
            command = commands.ChangeOrder(words.order_id(1), change, at_ms, operator, starts_timelines=is_upgraded)
            assert isinstance(self.machine.apply(2 + self.count, log_format.encode(command)), commands.Changed)

    @property
    def record(self) -> ShopRecord:
        return order_record_from_proto(order_record_to_proto(self.machine.record(words.order_id(1))))

    @property
    def lines(self) -> list[str]:
        """Returns the events after the checkout, each with the number of its change."""
        return [" ".join((str(it.at_ms - PLACED_MS), it.text, *it.details)) for it in timeline(self.record)[1:]]


def test_a_change_stays_with_its_time_and_author_after_it_is_undone() -> None:
    order = Order()
    order.change(PAY, PAY, fulfilment.Ship("monday"), fulfilment.Ship("monday", "RR1"), fulfilment.Unship())
    order.change(personal_data.CorrectAddress(personal_data.digest(b"sealed"), b"moved"))
    order.change(outbox.FinishMail(1, MailState.UNDELIVERABLE), customer.SendLink())
    order.change(money.EditBill(events.Refund("late", "ada", "Late.", amount_cents=300)))
    order.change(money.RecordBooking(bookings.Reversal(3)))
    assert order.lines == [
        Containing("1 ", "£29.99", "received", "Bank transfer By ada"),
        Containing("3 ", "was shipped", "monday By ada"),
        Containing("4 ", "tracking", "RR1 By ada"),
        Containing("5 ", "not shipped", "By ada"),
        Containing("6 ", "address", "By ada"),
        Containing("7 ", "“New order (to you)”", "not be delivered"),
        Containing("8 ", "link", "By Storefront"),
        Containing("9 ", "refund of £3.00", "Late. By ada"),
        Containing("10 ", "£3.00", "reversed", "By ada"),
    ]


def test_a_hold_and_its_release_have_their_times() -> None:
    order = Order(PaymentMethod.STRIPE)
    reports = (events.Opened("cs_1", "https://pay.example"), events.Noticed("odd", "Look at this."))
    order.change(*map(money.ReportOnBill, reports), money.EditBill(events.Release(("odd",))))
    assert order.lines == [
        Containing("1 ", "payment page"),
        Containing("2 ", "on hold", "Look at this. By Stripe"),
        Containing("3 ", "released", "By ada"),
    ]


def test_an_old_order_keeps_an_event_whose_field_a_later_change_removes() -> None:
    order = Order()
    order.change(PAY, fulfilment.Ship("monday"), is_upgraded=False)
    order.change(fulfilment.Unship())
    assert order.lines[1:] == [
        Containing("2 ", "was shipped", "monday By ada"),
        Containing("3 ", "not shipped", "By ada"),
    ]


def test_any_released_order_keeps_its_timeline_when_it_is_changed() -> None:
    log, machine, compared = log_of("0.5"), ShopMachine(), 0
    for index, command in enumerate(log.entries, 1):
        machine.apply(index, command)
    for index, order_id in enumerate(machine.completed_ids(), len(log.entries) + 1):
        before = timeline(order_record_from_proto(order_record_to_proto(old := machine.record(order_id))))
        change = personal_data.SetNote(personal_data.digest(old.note), b"new")
        result = machine.apply(
            index, log_format.encode(commands.ChangeOrder(order_id, change, 7, starts_timelines=True))
        )
        if isinstance(result, commands.Changed):
            after = timeline(order_record_from_proto(order_record_to_proto(result.record)))
            after.remove(TimelineEvent("The note was changed.", 7))
            assert after == before
            compared += 1
    assert compared > 10


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_erasure_removes_the_texts_of_earlier_changes(is_upgraded: bool) -> None:
    order = Order(PaymentMethod.CARD)
    order.change(fulfilment.Ship("monday", "RR1ADA"), money.RefundAll("Ada is ill.", True), is_upgraded=is_upgraded)
    assert "2 A refund of €17.49 was requested. Ada is ill. By ada" in order.lines
    order.change(personal_data.Erase(), money.FinishRefund("R-1"))
    assert order.lines[2:] == [
        "2 A refund of €17.49 was requested. By ada",
        "3 The customer's personal data was erased. By ada",
        "4 €17.49 was refunded. The books were restocked.",
    ]
    assert [text for text in (b"Ada is ill.", b"RR1ADA") if text in order.machine.snapshot()] == []


def test_a_new_kind_of_change_is_shown_with_its_free_text() -> None:
    class WrapAsGift(Change, frozen=True, tag="wrap_as_gift"):
        by = CallerRole.OWNER
        paper: str
        greeting: Personal[str]

    record = Order().record
    item = timeline_item(record, WrapAsGift("red", "For Bob."), Cause(3, 7, "ada", 15))
    assert timeline(with_item(record, record, item))[-1] == TimelineEvent("Wrap as gift.", 7, ("For Bob.", "By ada"))


def test_a_long_timeline_loses_its_oldest_changes_and_says_so() -> None:
    order = Order()
    order.change(PAY, *[fulfilment.Pack("monday"), fulfilment.Unpack()] * ITEMS_MAX)
    assert len(order.record.timeline) == ITEMS_MAX
    assert timeline(order.record)[1] == TimelineEvent("Earlier changes are no longer shown.")
    assert order.lines[-1] == Containing(f"{order.count} ", "not ready", "By ada")
