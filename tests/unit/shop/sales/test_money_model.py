"""Money and copies add up, and past reports stay, however the shop's events are interleaved."""

from collections import Counter
from unittest import mock

import pytest
from hypothesis import Phase, example, given, settings, strategies as st
from hypothesis.stateful import invariant, precondition, rule
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import change_servicer, commands, log_format
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.order_states import FulfilmentState
from tests.support.bookstore.money_model import START_MS, Accountant, deeds
from tests.support.bookstore.order_lives import OPENED, billed, follow_an_order, lives, methods, upgrades
from tests.support.bookstore.shelf_model import Bookshop, Order, Return, Stage, Trouble, baskets, picks
from tests.support.order_queue import words
from utils.domain.order import PaymentMethod, QueuedOrder, Tender


# tests/faults/model/test_money.py tries many more lives.
@settings(max_examples=120)
@given(methods, lives, upgrades)
# Few lives have a write-off under format 13 and a refund after the upgrade.
@example(PaymentMethod.PREPAYMENT, [("pay", 1), ("settle", 0), ("refund", 4)], 2)
# A dispute is lost, and then a late report says that it is open and converted.
@example(PaymentMethod.STRIPE, [("pay", 0), ("dispute", 4), ("dispute", 6)], 0)
# A dispute is won, and lost on appeal. The owner releases its notice, and refunds a copy.
@example(PaymentMethod.STRIPE, [("pay", 0), ("dispute", 8), ("dispute", 10), ("release", 0), ("refund", 3)], 0)
# A dispute is won, the order is refunded, and the appeal is lost. The export then has a negative amount.
@example(PaymentMethod.STRIPE, [("pay", 0), ("dispute", 2), ("refund", 0), ("answer_a_refund", 0), ("dispute", 10)], 0)
def test_documents_and_reports_follow_an_orders_money(
    method: PaymentMethod, life: list[tuple[str, int]], upgrade: int
) -> None:
    follow_an_order(method, life, upgrade)


def test_the_model_notices_if_a_report_does_not_close_its_period() -> None:
    encode = log_format.encode

    def mutant(command: commands.Command) -> bytes:
        return encode(commands.ClosePeriod(0) if isinstance(command, commands.ClosePeriod) else command)

    finding = settings(max_examples=500, phases=[Phase.generate], report_multiple_bugs=False)
    with (
        mock.patch.object(log_format, "encode", mutant),
        pytest.raises(AssertionError, match="past report has changed"),
    ):
        finding(given(methods, lives, st.just(0))(follow_an_order))()


class BookshopWithAccounts(Bookshop):
    """Adds card payments, counter sales, the owner's bookkeeping and the calendar to the model of the shelf."""

    def __init__(self) -> None:
        super().__init__()
        self.accountant = Accountant(self.queue, self.shop)
        self.resources.enter_context(self.accountant.calendar())
        self.tender: Tender | None = None
        self.resources.enter_context(
            mock.patch.object(change_servicer, "now_ms", side_effect=lambda: self.accountant.now_ms)
        )

    @rule(copies=baskets, tender=st.sampled_from([Tender.CASH, Tender.TERMINAL]))
    def sell_a_basket_at_the_counter(self, copies: dict[str, int], tender: Tender) -> None:
        is_blocked = any(order.stage is Stage.PREPARED for order in self.orders)
        if is_blocked or any(self.books[key].shelf < count for key, count in copies.items()):
            return
        self.tender = tender
        self.place_an_order(copies, "billed", steps=3)
        self.tender, order = None, self.orders[-1]
        if order.stage is not Stage.ENDED:
            assert self.record(order).fulfilment is FulfilmentState.COLLECTED
            order.stage = Stage.SHIPPED
            self.move(order.copies, -1)
            self.accountant.received[order.order_id] = 1_250 * order.copies.total()

    @precondition(lambda self: any(self.record(order).bill for order in self.orders))
    @rule(pick=picks, work=st.lists(deeds(), min_size=2, max_size=6))
    def keep_the_books(self, pick: int, work: list[tuple[str, int]]) -> None:
        with_bills = [order for order in self.orders if self.record(order).bill]
        order = with_bills[pick % len(with_bills)]
        for deed in work:
            self.accountant.do(order.order_id, *deed)
            self.accountant.check()
        bill = self.record(order).bill
        self.report(order, events.Release(tuple(notice.key for notice in bill.notices)))
        if order.stage in (Stage.UNPAID, Stage.PAID):
            order.stage = Stage.PAID if bill.is_paid else Stage.UNPAID
        elif order.stage is Stage.SHIPPED and not bill.is_paid:
            assert not self.accountant.happens(self.record(order), events.Cancel()), "shipped copies return to stock"
            self.report(order, events.Received(bill.amount_cents))

    @rule()
    def end_the_month(self) -> None:
        self.accountant.end_the_month()

    @invariant()
    def the_money_adds_up_and_past_reports_stay(self) -> None:
        self.accountant.check()

    def new_order(self, order: Order) -> QueuedOrder:
        if not order.is_billed:
            return replace(words.order(order.number), accepted_at_ms=START_MS)
        online = PaymentMethod.PREPAYMENT if order.number % 2 == 0 else PaymentMethod.STRIPE
        return billed(order.number, PaymentMethod.ON_COLLECTION if self.tender else online, self.tender)

    def advance(self, order: Order) -> None:
        super().advance(order)
        if order.stage is Stage.UNPAID:
            self.report(order, OPENED)

    def report(self, order: Order, event: events.BillEvent) -> None:
        if isinstance(event, events.Received | events.Expired):
            event = replace(event, session_id=self.record(order).bill.session_id)
        self.accountant.happens(self.record(order), event)

    def request_refund(
        self, order: Order, is_part: bool, restock: bool, trouble: Trouble
    ) -> tuple[Counter[str], Return | None]:
        # After a write-off, the money may not cover a copy's price.
        is_covered = order.is_billed and not self.record(order).bill.written_off_cents
        return super().request_refund(order, is_part and is_covered, restock, trouble)


TestMoneyAndCopiesAddUp = BookshopWithAccounts.TestCase
TestMoneyAndCopiesAddUp.settings = settings(max_examples=40, stateful_step_count=40)
