"""Disputes of a payment of 100.00, as the owner and the ledger see them."""

import itertools

import msgspec
import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.mail_rules import with_mails
from bookstore.shop.rules.accounts.ledger import Posting, posted
from bookstore.shop.rules.billing import bill_events as events, bill_rules
from bookstore.shop.rules.changes.change import Cause
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.money import ReportOnBill
from bookstore.shop.rules.convert import event_from_proto, event_to_proto
from bookstore.shop.rules.record.bill import Bill, RefundState
from bookstore.shop.rules.record.disputes import Case, Details, Disputed, DisputeState, DisputeStatus
from bookstore.shop.rules.record.entries import EntryKind, standing
from bookstore.shop.rules.record.order_states import ChangeRefusedError, Transition
from bookstore.shop.rules.record.shop_record import ReadyMark, ShopRecord
from tests.support.bookstore.balances import balance_cents
from tests.support.order_queue import words
from utils.domain.order_result import OrderState

OPEN, LOST, WON = DisputeState
INQUIRY = Disputed("du_1", OPEN, 10_000, Case.INQUIRY)
CLOSED = Disputed("du_1", WON, 10_000, Case.INQUIRY)
RESOLVED = Disputed("du_1", LOST, 10_000, Case.PREVENTION)
BLOCKED = Disputed("du_1", WON, 10_000, Case.PREVENTION)
ORDER = replace(words.billed(1), amount_cents=10_000, notify=True)


def chargeback(state: DisputeState, cents: int = 10_000, *, is_converted: bool = False) -> Disputed:
    return Disputed("du_1", state, cents, Case.CHARGEBACK, is_converted or msgspec.UNSET)


def in_dashboard(cents: int) -> events.RefundReported:
    return events.RefundReported(RefundState.SUCCEEDED, "", f"re_{cents}", cents)


class Paid:
    def __init__(self) -> None:
        bill = bill_rules.new_bill(ORDER)
        self.record = ShopRecord(ORDER.order_id, OrderState.APPROVED, 1, b"", order=ORDER, bill=bill, delivery=b"x")
        self.then(events.Opened("cs_1", "https://pay.example"), events.Received(10_000, "cs_1", "pi_1"))

    @property
    def bill(self) -> Bill:
        return self.record.bill

    @property
    def advice(self) -> str:
        return " ".join(notice.text for notice in self.bill.open_notices if "du_" in notice.key)

    def then(self, *happened: events.BillEvent, version: int = 14) -> "Paid":
        """Applies each event twice. The repeat must change nothing."""
        for event in happened:
            assert not isinstance(event, Disputed) or event_from_proto(event_to_proto(event)) == event
            bill = bill_rules.apply(ORDER, self.bill, event, 1, version)
            assert bill_rules.apply(ORDER, bill, event, 2, version) == bill
            after = with_mails(self.record, replace(self.record, bill=bill))
            self.record = replace(after, entries=posted(after, after.entries, Posting(1)))
        return self

    def release(self) -> "Paid":
        return self.then(events.Release(tuple(notice.key for notice in self.bill.notices)))

    def refund(self, state: RefundState, cents: int | None = None, **report: object) -> "Paid":
        self.then(events.Refund("key", amount_cents=cents))
        return self.then(events.RefundReported(state, self.bill.refunds[-1].refund_id, **report))

    def figures(self) -> tuple[int, int]:
        """Returns the chargebacks and the balance."""
        entries = standing(self.record.entries).values()
        return -sum(it.amount_cents for it in entries if it.kind is EntryKind.CHARGEBACK), balance_cents(entries)


@pytest.mark.parametrize("is_refunded", [False, True])
@pytest.mark.parametrize(("cents", "shown"), [(9_600, "96.00"), (10_786, "107.86")])
def test_a_converted_dispute_takes_back_exactly_the_payment(cents: int, shown: str, is_refunded: bool) -> None:
    order = Paid().refund(RefundState.OWED) if is_refunded else Paid()
    order.then(chargeback(LOST, cents, is_converted=True))
    assert (order.figures(), order.bill.owed_cents) == ((10_000, 0), 0)
    assert order.advice == (
        "You lost the dispute about 100.00 GBP, so the bank has repaid the customer. Do not return it again."
        f" Stripe shows {shown} GBP, because of a currency conversion."
    )


@pytest.mark.parametrize(
    ("cents", "is_converted", "taken", "advice"),
    [
        (9_600, False, 9_600, "It does not cover the other 4.00 GBP"),
        (8_499, True, 8_499, "It does not cover the other 15.01 GBP"),
        (8_500, True, 10_000, "Stripe shows 85.00 GBP"),
        (25_000, False, 10_000, "Stripe shows 250.00 GBP, which is more than this order covers."),
        (0, False, 10_000, "the dispute about the payment"),
    ],
)
def test_a_dispute_is_partial_unless_a_conversion_explains_its_amount(
    cents: int, is_converted: bool, taken: int, advice: str
) -> None:
    order = Paid().then(chargeback(LOST, cents, is_converted=is_converted))
    assert (order.figures(), advice in order.advice) == ((taken, 0), True)


@pytest.mark.parametrize("cents", [6_720, 7_550])
def test_a_converted_dispute_of_the_unrefunded_rest_ends_alike_in_any_order(cents: int) -> None:
    reports = (in_dashboard(3_000), chargeback(OPEN, cents, is_converted=True), chargeback(LOST, cents))
    for ordered in itertools.permutations(reports):
        assert Paid().then(*ordered).figures() == (7_000, 0)


def test_money_that_is_refunded_and_also_charged_back_stays_in_the_balance() -> None:
    order = Paid().refund(RefundState.SUCCEEDED, 3_000).then(chargeback(OPEN))
    assert order.advice.endswith("You had already refunded 30.00 GBP of it. Say so in your response.")
    assert order.then(chargeback(LOST)).advice.endswith("30.00 GBP of it. The customer owes you that.")
    assert order.figures() == (10_000, -3_000)
    assert order.then(chargeback(WON)).figures() == (0, 0)


@pytest.mark.parametrize("is_by_hand", [False, True])
@pytest.mark.parametrize("cents", [5_000, 10_000])
def test_a_partial_chargeback_leaves_the_rest_of_a_refund_owed(cents: int, is_by_hand: bool) -> None:
    order, rest = Paid().refund(RefundState.OWED, cents).then(chargeback(LOST, 2_000)), cents - 2_000
    assert (order.bill.owed_cents, f"It leaves {rest // 100}.00 GBP of a refund" in order.advice) == (rest, True)
    order.then(events.Repaid((order.bill.refunds[0].refund_id,)) if is_by_hand else in_dashboard(rest))
    assert (order.figures(), order.bill.owed_cents, order.bill.refunded_cents) == ((2_000, 0), 0, rest)
    assert order.then(chargeback(WON, 2_000)).bill.owed_cents == 2_000


def test_only_the_owed_rest_is_repaid_even_if_the_unmade_refunds_exceed_the_payment() -> None:
    failed = replace(in_dashboard(3_000), state=RefundState.FAILED)
    order = Paid().refund(RefundState.OWED).then(failed, chargeback(LOST, 2_000))
    order.then(events.Repaid(tuple(refund.refund_id for refund in order.bill.refunds)))
    assert (order.bill.refunded_cents, order.bill.owed_cents, order.figures()) == (8_000, 0, (2_000, 0))


def test_an_inquiry_takes_no_money_and_a_full_refund_settles_it() -> None:
    order = Paid().then(INQUIRY)
    assert (order.bill.is_disputed, order.record.fulfilment, order.figures()) == (False, "held", (0, 0))
    assert "refund the whole order, which settles it" in order.advice
    assert order.then(in_dashboard(1)).advice
    for settled in (order.refund(RefundState.SUCCEEDED), Paid().refund(RefundState.SUCCEEDED).then(INQUIRY)):
        assert (settled.bill.dispute_status, settled.advice) == (DisputeStatus.CLOSED, "")
        assert settled.then(CLOSED).advice == ""


@pytest.mark.parametrize("before", [(INQUIRY,), (INQUIRY, CLOSED)])
def test_a_chargeback_holds_an_order_that_was_released_during_its_inquiry(before: tuple[Disputed, ...]) -> None:
    order = Paid().then(*before).release()
    assert order.record.fulfilment == "to pack"
    assert order.then(chargeback(OPEN)).advice.startswith("The inquiry has become a chargeback.")
    assert order.record.fulfilment == "held"
    assert [mail.kind for mail in order.record.mails].count("attention") == len(before) + 1
    assert order.release().then(*before, chargeback(OPEN, is_converted=True)).bill.open_notices == ()


def test_a_refusal_reveals_that_an_inquiry_has_become_a_chargeback() -> None:
    order = Paid().refund(RefundState.OWED, obstacle=events.Obstacle.DISPUTE).then(INQUIRY)
    assert (order.bill.dispute_status, order.bill.owed_cents) == (DisputeStatus.OPEN, 0)
    assert order.then(chargeback(WON)).bill.owed_cents == 10_000
    assert order.advice == "The dispute about 100.00 GBP was closed in your favour, so the payment stands."


@pytest.mark.parametrize(("outcome", "figures"), [(LOST, (10_000, 0)), (WON, (0, 0))])
def test_reports_end_alike_in_any_order(outcome: DisputeState, figures: tuple[int, int]) -> None:
    last = chargeback(outcome, 9_600, is_converted=True)
    expected = Paid().then(last)
    for ordered in itertools.permutations((INQUIRY, chargeback(OPEN, 9_600), chargeback(LOST, 9_600), last)):
        order = Paid().then(*ordered)
        assert (order.bill.stored_disputes, order.figures()) == (expected.bill.stored_disputes, figures)
        assert order.advice == expected.advice


def test_a_blocked_dispute_is_no_loss() -> None:
    order = Paid().refund(RefundState.OWED, 500).then(BLOCKED)
    assert (order.figures(), order.bill.owed_cents, "the payment stands" in order.advice) == ((0, 500), 500, True)


def test_a_resolution_returns_the_money_once_even_if_stripe_also_reports_a_refund() -> None:
    order = Paid().refund(RefundState.OWED).then(RESOLVED)
    assert (order.figures(), order.bill.owed_cents) == ((10_000, 0), 0)
    for ordered in itertools.permutations((RESOLVED, in_dashboard(10_000))):
        assert Paid().then(*ordered).figures() == (0, 0)


@pytest.mark.parametrize("version", [13, 14])
@pytest.mark.parametrize(
    ("report", "advice"), [(chargeback(OPEN), "The customer's bank disputes"), (CLOSED, "The inquiry about")]
)
def test_an_inquiry_that_an_earlier_version_called_open_continues(version: int, report: Disputed, advice: str) -> None:
    order = Paid().then(Disputed("du_1", OPEN, 10_000), version=version).release()
    assert (order.bill.stored_disputes, order.bill.is_disputed) == ((), True)
    assert order.then(report).advice.startswith(advice)
    assert order.bill.disputes == {"du_1": report.state}


@pytest.mark.parametrize(
    ("report", "state"),
    [(INQUIRY, None), (CLOSED, WON), (chargeback(OPEN), OPEN), (RESOLVED, LOST), (BLOCKED, WON)],
)
def test_a_released_client_reads_from_the_notices_who_has_the_money(report: Disputed, state: DisputeState) -> None:
    assert replace(Paid().then(INQUIRY, report).bill, stored_disputes=()).dispute is state


@pytest.mark.parametrize(("report", "can_leave"), [(INQUIRY, True), (chargeback(OPEN), False), (RESOLVED, False)])
def test_released_books_leave_only_while_the_shop_has_their_money(report: Disputed, can_leave: bool) -> None:
    order = Paid().then(report).release()
    packed = replace(order.record, ready=ReadyMark("ada", "list", 1))
    assert (packed.allows(Transition.HAND_OVER), packed.can_be_collected) == (can_leave, can_leave)
    assert order.then(chargeback(WON)).release().record.fulfilment == "to pack"


@pytest.mark.parametrize("change", [Ship("list"), Pack("list")])
def test_a_logged_handover_after_a_loss_keeps_its_effect_only_up_to_format_14(change: Ship | Pack) -> None:
    record = Paid().then(chargeback(LOST)).release().record
    assert change.apply(record, Cause(9, 1, "ada", 14)) != record
    with pytest.raises(ChangeRefusedError, match="held by a dispute"):
        change.apply(record, Cause(9, 1, "ada", 15))


def on_day(day: int, state: DisputeState, **details: object) -> Disputed:
    return replace(chargeback(state), details=Details(day * 86_400_000, **details))


APPEAL = on_day(3, OPEN, is_appeal=True, due_at_ms=1_900_000_000_000, reason="product_not_received")


@pytest.mark.parametrize(("first", "figures"), [(WON, (0, 0)), (LOST, (10_000, 0))])
def test_an_appeal_alerts_the_owner_once_for_each_deadline_and_enters_nothing(
    first: DisputeState, figures: tuple[int, int]
) -> None:
    order = Paid().then(on_day(2, first)).release()
    entries = order.record.entries
    assert order.then(APPEAL).advice == (
        "The dispute about 100.00 GBP has gone to appeal. Respond in Stripe's dashboard. Return no money meanwhile."
        " The bank's reason is “product not received”. Your response is due by 2030-03-17 17:46 (UTC)."
    )
    assert (order.record.entries, order.figures(), order.record.lacks_money) == (entries, figures, True)
    assert order.release().then(on_day(4, OPEN, is_appeal=True)).advice == ""
    assert "2030-03-18" in order.then(on_day(5, OPEN, is_appeal=True, due_at_ms=1_900_086_400_000)).advice
    assert [mail.kind for mail in order.record.mails].count("attention") == 3


@pytest.mark.parametrize("first", [WON, LOST])
@pytest.mark.parametrize(("last", "figures"), [(LOST, (10_000, 0)), (WON, (0, 0))])
def test_the_decision_of_an_appeal_counts_in_any_order_of_the_reports(
    first: DisputeState, last: DisputeState, figures: tuple[int, int]
) -> None:
    for ordered in itertools.permutations((on_day(1, OPEN), on_day(2, first), APPEAL, on_day(4, last))):
        order = Paid().then(*ordered)
        assert (order.bill.dispute_status, order.figures(), "appeal" in order.advice) == (last, figures, False)


def test_only_a_report_with_details_needs_format_15() -> None:
    logged = (commands.ChangeOrder(ORDER.order_id, ReportOnBill(report)) for report in (chargeback(LOST), APPEAL))
    assert [log_format.format_of(command) for command in logged] == [14, 15]
