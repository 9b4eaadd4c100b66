"""What the owner reads about a dispute, on pages and in commands."""

import csv
from unittest import mock

import pytest

from bookstore.shop.errors import RefusedError
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.rules.accounts import audit
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Pack, Ship
from bookstore.shop.rules.changes.money import ReportOnBill
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import Case, DisputeState
from tests.support.back_office.documents import NEW, lines
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import NOW_MS
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import opened


def everything_about(office: LocalOffice, number: str) -> tuple[str, str]:
    """Returns the texts of the order's page and of two commands, and the export's amount to refund."""
    queue = office.queue
    queue.output("export", file := queue.folder / "orders.csv")
    (row,) = csv.DictReader(file.read_text("utf-8-sig").splitlines())
    file.unlink()
    texts = (opened(office, number).text, queue.output("show", number), queue.output("list", "--attention"))
    return " ".join(texts), row["amount to refund"]


def test_a_refund_is_not_owed_during_a_dispute_and_is_owed_again_after_a_win(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    office.queue.stripe_refunds = RefundState.OWED
    office.queue.run("refund", number, "--reason", "Lost in the post.")
    for state, words in ((DisputeState.OPEN, "bank disputes £27.90"), (DisputeState.LOST, "You lost the dispute")):
        office.queue.happens(number, events.Disputed("du_1", state, 2_790))
        text, to_refund = everything_about(office, number)
        assert (words in text, "Do not return the money" in text, to_refund) == (True, True, "0.00")
        assert not {"owe", "owed"} & set(text.replace(".", " ").split())
    office.queue.happens(number, events.Disputed("du_1", DisputeState.WON, 2_790))
    text, to_refund = everything_about(office, number)
    assert ("closed in your favour" in text, "You owe the customer £27.90" in text, to_refund) == (True, True, "27.90")


def test_a_refund_of_a_disputed_payment_is_explained_and_keeps_the_data_until_a_loss(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.stripe_refunds = RefundState.OWED
    queue.happens(number, events.Disputed("du_1", DisputeState.OPEN))
    assert "Dispute open" in opened(office, number).text
    assert "because the payment is disputed" in queue.run("refund", number, "--reason", "Stolen card.")[1]
    assert queue.record(number).needs_personal_data
    queue.happens(number, events.Disputed("du_1", DisputeState.LOST))
    assert not queue.record(number).needs_personal_data


@pytest.mark.parametrize("is_on_page", [True, False])
def test_a_repayment_that_is_recorded_during_a_dispute_is_not_owed_after_a_win(
    office: LocalOffice, is_on_page: bool
) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.stripe_refunds = RefundState.OWED
    queue.run("refund", number, "--reason", "Lost in the post.")
    queue.happens(number, events.Disputed("du_1", DisputeState.OPEN))
    if is_on_page:
        page = office.submit(opened(office, number), "The customer already has this money")
        assert "Confirmed that £27.90 was refunded by hand" in page.text
    else:
        assert "recorded that you returned £27.90" in queue.output("refunded", number)
    queue.happens(number, events.Disputed("du_1", DisputeState.WON))
    text, to_refund = everything_about(office, number)
    assert ("You owe" in text, to_refund) == (False, "0.00")


def test_a_refund_behind_a_dispute_that_never_closes_needs_attention_until_it_is_repaid(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.stripe_refunds = RefundState.OWED
    queue.happens(number, events.Noticed("du_1", "An earlier version stored this notice."))
    queue.run("refund", number, "--reason", "Lost in the post.")
    queue.output("release", number)
    assert queue.output("list", "--attention") == Containing("£27.90", "waits for a dispute", "dashboard")
    queue.output("refunded", number)
    assert number not in queue.output("list", "--attention")
    assert not queue.record(number).needs_personal_data


def test_the_page_shows_the_hold_when_a_released_inquiry_becomes_a_chargeback(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.happens(number, events.Disputed("du_1", DisputeState.OPEN, 2_790, Case.INQUIRY))
    page = opened(office, number)
    assert "Inquiry open" in page.text
    office.submit(page, "Release hold")
    queue.happens(number, events.Disputed("du_1", DisputeState.OPEN, 2_790, Case.CHARGEBACK))
    assert "on hold The inquiry has become a chargeback." in opened(office, number).text


def test_only_what_a_partial_chargeback_leaves_is_shown_as_owed(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order()
    queue.stripe_refunds = RefundState.OWED
    queue.happens(number, events.Disputed("du_1", DisputeState.LOST, 790, Case.CHARGEBACK))
    assert "A refund of £20.00 is owed" in queue.run("refund", number, "--reason", "Lost in the post.")[1]
    text, to_refund = everything_about(office, number)
    assert ("You owe the customer £20.00" in text, "Do not return the money" in text, to_refund) == (
        True,
        False,
        "20.00",
    )
    assert "recorded that you returned £20.00" in queue.output("refunded", number)


def lost_order(office: LocalOffice, cents: int = 2_790) -> str:
    """The log stays in format 14."""
    queue = office.queue
    with mock.patch.object(queue, "is_upgraded", False):
        number = queue.paid_order(terms=NEW)
    queue.stripe_refunds = RefundState.OWED
    lost = ReportOnBill(events.Disputed("du_1", DisputeState.LOST, cents, Case.CHARGEBACK))
    queue.commit(ChangeOrder(queue.record(number).order_id, lost, NOW_MS))
    return number


def documents(office: LocalOffice, number: str) -> list[tuple[str, int]]:
    return [(it.document, it.amount_cents) for it in office.queue.record(number).entries if it.document]


def test_an_order_that_lost_its_dispute_cannot_leave_even_after_its_notice_is_released(office: LocalOffice) -> None:
    number = lost_order(office)
    assert "can be packed" not in office.queue.output("release", number)
    assert opened(office, number).text == Containing("taken back £27.90", "cannot be packed")
    assert "held by a dispute" in office.get("/office/orders/slips", order=number).text
    assert number in office.queue.output("list", "--attention")
    for change in (Ship("list"), Pack("list")):
        with pytest.raises(RefusedError, match="held by a dispute"):
            office.shop.change(office.queue.record(number).order_id, change, operator="ada")


def test_cancelling_a_charged_back_order_restocks_it_without_money_or_documents(office: LocalOffice) -> None:
    number = lost_order(office)
    page = office.submit(opened(office, number, "/refund"), "Cancel order", reason="Charged back.")
    assert f"Cancelled order {number}. No money was refunded." in page.text
    assert "Cancel order" not in office.submit(page, "Dismiss").text
    office.queue.output("refund", number, "--reason", "Again.")
    assert [(it.amount_cents, it.restocked) for it in office.queue.bill(number).refunds] == [(0, True)]
    assert documents(office, number) == [("INV-000001", 2_790), ("CN-000001", -2_790)]
    assert number not in office.queue.output("list", "--attention")


def test_the_rest_is_shipped_once_a_refund_covers_a_partial_loss(office: LocalOffice) -> None:
    number = lost_order(office, 790)
    # Any command of format 15 brings its rules into force.
    office.queue.harness.commit(commands.ReopenPeriod(0))
    office.queue.run("refund", number, "--book", "Emma", "--reason", "Charged back.")
    assert "can be packed" in office.queue.output("release", number)
    assert list(lines(office, number).values())[1:] == [
        "Charged back by the bank -£7.90",
        "Emma -1 -£10.00, Already credited £7.90",
    ]
    assert not list(audit.check_entries(office.queue.record(number)))
