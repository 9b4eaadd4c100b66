"""The rules of a bill, one at a time. tests/faults/model explores their interleavings."""

import itertools

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_events import (
    BillEvent,
    BillRefusedError,
    Cancel,
    Disputed,
    Expired,
    Noticed,
    NotOpened,
    Obstacle,
    Opened,
    Received,
    Refund,
    RefundReported,
    Release,
    Repaid,
    Restocked,
    Withdraw,
    refund_id_of,
)
from bookstore.shop.rules.billing.bill_rules import apply, new_bill
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind, next_step
from bookstore.shop.rules.convert import event_from_proto, event_to_proto
from bookstore.shop.rules.record.bill import Bill, BillState, Closing, RefundState
from bookstore.shop.rules.record.disputes import DisputeState
from tests.support.order_queue import words
from utils.domain.order import PaymentMethod, QueuedOrder

CARD, TRANSFER = words.billed(1), words.billed(1, PaymentMethod.PREPAYMENT)
OPENED, PAID = Opened("cs_1", "https://pay.example/1", 5), Received(2_999, "cs_1", "pi_1")
ONE_COPY = Refund("one", restock=True, copies={"Book A": 1})
ONE = refund_id_of(CARD.order_id, "one")


def after(*events: BillEvent, order: QueuedOrder = CARD) -> Bill:
    """Applies each event twice, after a round trip through protobuf. The repeat must change nothing."""
    bill = new_bill(order)
    for event in events:
        assert event_from_proto(event_to_proto(event)) == event
        bill = apply(order, bill, event, 1)
        assert apply(order, bill, event, 2) == bill
    return bill


def reported(state: RefundState, refund_id: str = ONE, provider_id: str = "re_1") -> RefundReported:
    return RefundReported(state, refund_id, provider_id, 1_250, "The card was closed.")


def test_only_the_first_page_of_a_due_bill_is_kept() -> None:
    assert after(OPENED, Opened("cs_2", "https://pay.example/2"), NotOpened(), Expired("cs_2")) == after(OPENED)
    assert after(NotOpened(), OPENED).url == after(Cancel(), OPENED).url == ""


def test_a_free_order_is_paid_immediately() -> None:
    bill = after(order=replace(CARD, amount_cents=0))
    assert (bill.state, next_step(bill)) == (BillState.PAID, None)


def test_copies_return_only_after_the_provider_has_closed_the_page() -> None:
    assert next_step(after(OPENED, Cancel())) == BillStep(StepKind.CLOSE)
    expired = after(OPENED, Cancel(), Expired("cs_1"))
    assert (expired.state, next_step(expired)) == (BillState.CLOSING, BillStep(StepKind.RESTOCK))
    lapsed = after(OPENED, Cancel(), Expired("cs_1"), Restocked())
    assert (lapsed.state, lapsed.closing, next_step(lapsed)) == (BillState.LAPSED, Closing.CANCELLED, None)


def test_a_payment_beats_a_withdrawal_but_is_refunded_after_a_cancellation() -> None:
    assert after(OPENED, Withdraw(), PAID).state is BillState.PAID
    for closing in ((Cancel(),), (Withdraw(), Cancel()), (Expired("cs_1"), Restocked())):
        bill = after(OPENED, *closing, PAID)
        assert (bill.state, bill.is_paid, [r.amount_cents for r in bill.refunds]) == (
            BillState.REFUNDING,
            False,
            [2_999],
        )


def test_a_wrong_amount_on_the_page_pays_nothing_and_is_shown_to_the_owner() -> None:
    bill = after(OPENED, Received(100, "cs_1", "pi_1"))
    assert (bill.state, next_step(bill)) == (BillState.DUE, None)
    assert bill.notices[0].text == "Stripe received 1.00 GBP instead of 29.99 GBP. Cancel the order to refund it."


def test_a_transfer_pays_only_with_the_exact_amount() -> None:
    assert after(Received(2_000), Received(3_000), order=TRANSFER).state is BillState.DUE
    assert after(Received(2_000), Received(2_999), order=TRANSFER).state is BillState.PAID


def test_every_transfer_for_a_cancelled_order_is_refunded() -> None:
    bill = after(Received(2_000), Cancel(), Expired(), Restocked(), Received(2_999), order=TRANSFER)
    assert (bill.is_paid, [refund.amount_cents for refund in bill.refunds]) == (False, [2_000, 999])


def test_a_whole_refund_takes_what_partial_refunds_have_left() -> None:
    bill = after(OPENED, PAID, ONE_COPY, Refund("goodwill", amount_cents=99), Refund(restock=True))
    refunds = [(refund.amount_cents, refund.copies, refund.restock) for refund in bill.refunds]
    assert refunds == [(1_250, {"Book A": 1}, True), (99, {}, False), (1_650, {"Book A": 1}, True)]


@pytest.mark.parametrize(
    ("order", "events", "cause"),
    [
        (CARD, (OPENED, PAID, ONE_COPY, Refund("b", amount_cents=1_750)), "only 17.49 GBP of its payment is left"),
        (CARD, (OPENED, PAID, ONE_COPY, Refund("b", copies={"Book A": 2})), "only 1 × Book A left"),
        (CARD, (OPENED, PAID, Refund("b", copies={"Book B": 1})), "does not contain that book"),
        (CARD, (OPENED, PAID, Refund("b", amount_cents=0)), "neither copies nor an amount"),
        (CARD, (OPENED, ONE_COPY), "it is not paid"),
        (CARD, (OPENED, PAID, Cancel()), "it is paid"),
        (CARD, (OPENED, Received(2_999)), "only Stripe can confirm"),
        (TRANSFER, (Withdraw(),), "only the shop can cancel"),
        (TRANSFER, (Received(2_999), Received(1)), "already paid with 29.99 GBP"),
    ],
)
def test_a_request_is_refused_with_its_cause(order: QueuedOrder, events: tuple[BillEvent, ...], cause: str) -> None:
    with pytest.raises(BillRefusedError, match=cause):
        after(*events, order=order)


def test_a_pending_refund_does_not_hold_up_its_copies() -> None:
    events = (OPENED, PAID, ONE_COPY, reported(RefundState.PENDING))
    assert next_step(after(*events)) == BillStep(StepKind.RESTOCK, ONE)
    assert next_step(after(*events, Restocked(ONE))) == BillStep(StepKind.READ_REFUND, ONE)


def test_a_failed_refund_stays_owed_until_the_owner_repays_it() -> None:
    succeeded = reported(RefundState.SUCCEEDED)
    events = (OPENED, PAID, ONE_COPY, succeeded, Restocked(ONE), reported(RefundState.FAILED), succeeded)
    bill = after(*events)
    assert (bill.state, bill.refunded_cents, bill.owed_cents, next_step(bill)) == (
        BillState.REFUND_OWED,
        0,
        1_250,
        None,
    )
    assert bill.open_notices[0].text == "The refund of 12.50 GBP failed: The card was closed."
    assert after(*events, Repaid((ONE,))).refunded_cents == 1_250


def test_a_refund_in_the_dashboard_is_counted_and_settles_what_is_owed() -> None:
    whole = refund_id_of(CARD.order_id, "whole")
    dashboard = RefundReported(RefundState.SUCCEEDED, "", "re_9", 2_999)
    bill = after(OPENED, PAID, Refund(), reported(RefundState.OWED, whole, ""), dashboard, Repaid((whole,)))
    assert (bill.state, bill.refunded_cents, bill.owed_cents) == (BillState.REFUNDED, 2_999, 0)
    assert [notice.text for notice in bill.notices] == ["29.99 GBP was refunded in Stripe's dashboard."]


def test_an_owed_refund_that_is_repaid_in_the_dashboard_counts_once() -> None:
    failed = (OPENED, PAID, ONE_COPY, Restocked(ONE), reported(RefundState.FAILED))
    dashboard = reported(RefundState.SUCCEEDED, "", "re_9")
    for events in ((dashboard, Repaid((ONE,))), (Repaid((ONE,)), dashboard)):
        bill = after(*failed, *events)
        assert (bill.state, bill.refunded_cents, bill.refunded_copies("Book A")) == (BillState.PAID, 1_250, 1)


def test_a_refund_that_stripe_makes_after_it_was_repaid_is_counted_and_shown() -> None:
    bill = after(
        OPENED, PAID, ONE_COPY, reported(RefundState.OWED, ONE, ""), Repaid((ONE,)), reported(RefundState.SUCCEEDED)
    )
    assert bill.refunded_cents == 2_500
    assert bill.notices[0].text == "Stripe refunded 12.50 GBP that the shop had already returned or given up on."


def test_one_refund_in_the_dashboard_can_repay_several() -> None:
    other = refund_id_of(CARD.order_id, "other")
    owed = (Refund("one", amount_cents=550), Refund("other", amount_cents=700))
    refused = (reported(RefundState.OWED, ONE, ""), reported(RefundState.OWED, other, ""))
    bill = after(OPENED, PAID, *owed, *refused, reported(RefundState.SUCCEEDED, "", "re_9"))
    assert (bill.state, bill.refunded_cents) == (BillState.PAID, 1_250)


@pytest.mark.parametrize(("outcome", "owed_cents"), [(DisputeState.WON, 1_250), (DisputeState.LOST, 750)])
def test_a_partial_dispute_ends_alike_in_any_order_of_its_reports(outcome: DisputeState, owed_cents: int) -> None:
    stopped = replace(reported(RefundState.FAILED), obstacle=Obstacle.DISPUTE)
    reports = (stopped, Disputed("du_1", DisputeState.OPEN, 500), Disputed("du_1", outcome, 500))
    for ordered in itertools.permutations(reports):
        bill = after(OPENED, PAID, ONE_COPY, *ordered)
        assert (bill.dispute, bill.owed_cents) == (outcome, owed_cents)
        assert [notice.key for notice in bill.open_notices if "dispute" in notice.text] == [f"du_1 {outcome}"]


def test_a_refusal_after_a_win_reveals_a_second_dispute_only_if_the_refund_is_newer() -> None:
    refused = replace(reported(RefundState.OWED), obstacle=Obstacle.DISPUTE)
    first, second = Disputed("du_1", DisputeState.WON), Disputed("du_2", DisputeState.WON)
    assert after(OPENED, PAID, ONE_COPY, first, refused).owed_cents == 1_250
    stopped = (OPENED, PAID, first, ONE_COPY, refused, first)
    assert (after(*stopped).dispute, after(*stopped).owed_cents) == (DisputeState.OPEN, 0)
    bill = after(*stopped, second, refused)
    assert (bill.owed_cents, [notice.key for notice in bill.open_notices]) == (1_250, ["du_1 won", "du_2 won"])


def test_the_notice_of_a_lost_partial_dispute_names_the_rest() -> None:
    lost = Disputed("du_1", DisputeState.LOST, 100)
    (notice,) = after(OPENED, PAID, ONE_COPY, reported(RefundState.OWED), lost).open_notices
    assert "It leaves 11.50 " in notice.text
    (notice,) = after(OPENED, PAID, lost).open_notices
    assert "It does not cover the other 28.99 " in notice.text


def test_nothing_is_owed_until_every_dispute_is_won() -> None:
    owed = (OPENED, PAID, ONE_COPY, reported(RefundState.FAILED))
    both = (Disputed("du_1", DisputeState.WON), Disputed("other", DisputeState.LOST))
    assert after(*owed, *both).owed_cents == 0
    assert after(*owed, *both, Disputed("other", DisputeState.WON)).owed_cents == 1_250


def test_the_dispute_notice_of_an_earlier_version_counts_even_after_its_release() -> None:
    stored = (OPENED, PAID, ONE_COPY, reported(RefundState.OWED), Noticed("dp_1", "Disputed."), Release(("dp_1",)))
    assert after(*stored).owed_cents == 0
    assert after(*stored, Disputed("dp_1", DisputeState.WON)).owed_cents == 1_250
    assert after(*stored, Repaid((ONE,))).refunded_cents == 1_250, "a logged repayment has lost its effect"
