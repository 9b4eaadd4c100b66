"""What the owner sees when handling orders with bills: the `orders` commands against the queue's real servicers."""

import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.lost_sales import skipped_restock
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.bill import BillState, RefundState
from bookstore.shop.rules.record.mail import MailState
from tests.support.bookstore.local_queue import ADA, LAB_BOOK, LocalQueue
from tests.support.order_queue import words
from tests.support.wording import Containing
from tests.unit.shop.order_output import exported, listed
from utils.domain.order import Address, BillTerms, PricedItem
from utils.settings.schema import ShopSettings

DISPUTE = events.Noticed("dp_1", "The customer disputes the payment.")


@pytest.fixture
def queue(tmp_path: Path) -> LocalQueue:
    return LocalQueue(tmp_path)


def slips(queue: LocalQueue) -> list[str]:
    (page,) = queue.folder.glob("packing/*.html")
    return page.read_text().split("<section>")[2:]


@pytest.mark.parametrize("typed", ["000-037", "000037", "#000 037", " 037 ", "Order no. 000–037", "０００-０３７"])
def test_an_order_number_is_read_as_people_type_it(queue: LocalQueue, typed: str) -> None:
    queue.order()
    assert queue.order() == "000-037"
    assert f"order {queue.record('000-037').order_id}: unpaid" in queue.output("show", typed)


def test_a_mistyped_or_unknown_number_changes_no_order(queue: LocalQueue) -> None:
    number = queue.paid_order()
    queue.paid_order()
    assert queue.run("pack", number, "000-073")[1] == Containing("000-073", "mistyped")
    assert not queue.record(number).is_sent
    # The second entry of the log is not an order, but later entries are.
    assert queue.run("cancel", "000-021") == ("", "no order has the number 000-021")


def test_only_the_exact_total_pays_a_bill(queue: LocalQueue) -> None:
    number = queue.order()
    _, error = queue.run("paid", number, "--amount", "20")
    assert error == Containing("unpaid", "£20.00", "£27.90", "£7.90 is missing")
    assert f"`orders payment {number} --amount 7.90`" in error
    assert "! £20.00 was received instead of £27.90" in queue.output("list", "--attention")
    assert "£2.10 too much" in queue.run("paid", number, "--amount", "30")[1]
    assert queue.bill(number).state is BillState.DUE
    for _ in range(2):
        assert queue.output("paid", number, "--amount", "27,90") == f"Order {number} is paid: £27.90 received.\n"
    assert "already paid with £27.90" in queue.run("paid", number, "--amount", "5")[1]


def test_an_amount_is_in_the_currency_of_the_order_not_of_the_shop(queue: LocalQueue) -> None:
    number = queue.order(currency="JPY")
    assert "in JPY like 1250, with no decimals" in queue.run("paid", number, "--amount", "27.90")[1]
    assert "paid: ¥2,790 received" in queue.output("paid", number, "--amount", "2790")
    assert [exported(queue)[number][column] for column in ("total", "net", "currency")] == ["2790", "2790", "JPY"]


def test_money_for_a_cancelled_order_is_owed_until_the_owner_confirms_its_return(queue: LocalQueue) -> None:
    number = queue.order()
    assert queue.output("cancel", number) == Containing("cancelled", "back in stock", "Nothing was paid")
    _, error = queue.run("paid", number, "--amount", "27.90")
    assert "stays cancelled" in error
    assert error == Containing("£27.90 is owed", f"`orders refunded {number}`")
    assert listed(queue, "--attention") == [number]
    assert "recorded that you returned £27.90" in queue.output("refunded", number)
    assert "no owed refund. Refunded so far: £27.90" in queue.output("refunded", number)
    assert listed(queue, "--attention") == []


def test_unfinished_work_is_not_reported_as_done(queue: LocalQueue) -> None:
    unpaid, paid = queue.order("stripe"), queue.paid_order("prepayment")
    queue.executors_run = False
    assert queue.run("cancel", unpaid, "--wait", "0")[1] == Containing("cancellation", "not complete", "0 s")
    assert queue.run("refund", paid, "--reason", "Lost.")[1].startswith("The refund is not complete")
    assert "not confirmed yet" in queue.run("refunded", paid)[1]


@pytest.mark.parametrize(
    ("method", "outcome", "last_line", "error"),
    [
        ("stripe", RefundState.SUCCEEDED, "£27.90 is refunded.", ""),
        ("stripe", RefundState.PENDING, "", "The refund is pending at Stripe."),
        ("stripe", RefundState.FAILED, "", "Stripe has not confirmed the refund"),
        ("prepayment", RefundState.OWED, "A refund of £27.90 is owed", ""),
    ],
)
def test_a_whole_refund_reports_where_the_money_is(
    queue: LocalQueue, method: str, outcome: RefundState, last_line: str, error: str
) -> None:
    number, queue.stripe_refunds = queue.paid_order(method), outcome
    printed, exited = queue.run("refund", number, "--reason", "Lost.")
    assert printed.splitlines()[-1].startswith(last_line)
    assert (exited[: len(error)], bool(exited)) == (error, bool(error))
    is_back = outcome is RefundState.SUCCEEDED
    assert ("is refunded" in printed, "refunded" in queue.output("list")) == (is_back, is_back)


def test_a_refund_in_the_dashboard_settles_a_failed_one(queue: LocalQueue) -> None:
    number, queue.stripe_refunds = queue.paid_order(), RefundState.FAILED
    queue.run("refund", number, "--reason", "Torn.", "--amount", "3")
    queue.happens(number, events.RefundReported(RefundState.SUCCEEDED, provider_id="re_2", amount_cents=300))
    assert [line for line in queue.output("show", number).splitlines() if line.startswith("  refund")] == [
        "  refund: replaced by one in the provider's dashboard",
        "  refund of £3.00: done, re_2",
    ]
    assert exported(queue)[number]["net"] == "24.90"


def test_refunding_an_unpaid_order_cancels_it(queue: LocalQueue) -> None:
    assert queue.output("refund", queue.order(), "--reason", "Damaged.").endswith("so nothing is refunded.\n")


def test_a_partial_refund_is_made_once_unless_the_owner_gives_a_new_key(queue: LocalQueue) -> None:
    number, queue.lose = queue.paid_order(), "EditBill"
    assert "repeat the command" in queue.run("refund", number, "--amount", "3", "--reason", "Torn cover.")[1]
    again = ("refund", number, "--amount", "3.00", "--reason", "torn cover")
    assert queue.output(*again) == Containing("not made twice", "--key")
    assert queue.bill(number).refunded_cents == 300
    assert "not made twice" not in queue.output(*again, "--key", "second")
    assert "not made twice" in queue.output(*again, "--key", "second")
    assert "used for another refund" in queue.run(*again, "--key", "second", "--amount", "4")[1]
    assert queue.bill(number).refunded_cents == 600


@pytest.mark.parametrize(
    ("selection", "copies", "amount_cents"),
    [
        ("--book emma", {"Emma": 1}, 1_000),
        ("--book E-1 --copies 2 --amount 15", {"Emma": 2}, 1_500),
        ("--book 2", {"1984": 1}, 500),
        ("--book 1984 --copies 1 --book line1 --copies 2", {"Emma": 2, "1984": 1}, 2_500),
        ("--book em --book 1", {"Emma": 2}, 2_000),
    ],
)
def test_books_are_chosen_by_line_title_or_sku(
    queue: LocalQueue, selection: str, copies: dict[str, int], amount_cents: int
) -> None:
    number = queue.paid_order()
    queue.output("refund", number, "--reason", "Returned.", *selection.split())
    (refund,) = queue.bill(number).refunds
    assert (refund.copies, refund.amount_cents, refund.restocked) == (copies, amount_cents, True)


@pytest.mark.parametrize(
    ("selection", "error"),
    [
        ("--book 9", "'9' matches no book. The order has line 1: Emma; line 2: 1984"),
        ("--copies 1", "name the book"),
        ("--book 1 --copies 3", "only 2 × Emma left"),
        ("--book 1 --copies -1", "copies must be from 1"),
        ("--book 1 --book 2 --copies 2", "one --copies for each --book"),
        ("--amount 28", "only £27.90"),
        ("--amount 0", "neither copies nor an amount"),
        ("--amount=", "cannot be read"),
        ("--book=", "name the book"),
        ("--key second", "--key is for partial refunds"),
    ],
)
def test_an_unclear_partial_refund_refunds_nothing(queue: LocalQueue, selection: str, error: str) -> None:
    number = queue.paid_order()
    assert error in queue.run("refund", number, "--reason", "Returned.", *selection.split())[1]
    assert queue.bill(number).refunds == ()


def test_a_number_that_is_both_a_line_and_a_title_is_refused(queue: LocalQueue) -> None:
    number = queue.paid_order(items=(PricedItem("2", 1, 2_000), PricedItem("Emma", 1, 500)))
    assert "matches several books" in queue.run("refund", number, "--reason", "Returned.", "--book", "2")[1]


def test_a_simulated_order_has_no_partial_refund(queue: LocalQueue) -> None:
    _, error = queue.run("refund", queue.order("card"), "--reason", "Torn.", "--amount", "1")
    assert error == Containing("simulated", "as a whole")


def test_pack_skips_unpaid_held_and_test_orders_and_says_why(queue: LocalQueue) -> None:
    test = queue.order("card")
    queue.harness.commit(commands.SetLive(live=True))
    unpaid, _, held = queue.order(), queue.order("stripe"), queue.paid_order()
    queue.happens(held, notice := events.Noticed("odd", "Something is odd."))
    assert queue.output("pack").splitlines() == [
        Containing("2 orders", "waiting for payment"),
        Containing("1 order", "held"),
        Containing("No packing slips"),
    ]
    assert f"Order {unpaid} is waiting for payment" in queue.output("pack", unpaid)
    assert queue.output("release", held) == f"Released: {notice.text}\nOrder {held} can be packed.\n"
    queue.output("pack")
    assert [held in slip for slip in slips(queue)] == [True]
    assert queue.output("list").splitlines()[1].split()[3] == "test"
    assert "a test order" in queue.output("show", test)
    assert test not in exported(queue)


def test_the_labs_orders_are_test_orders_that_are_shown_only_on_request(queue: LocalQueue) -> None:
    lab, real = queue.order("card", items=(LAB_BOOK,)), queue.order("card")
    assert [line.split()[1] for line in queue.output("list").splitlines()[1:]] == [real]
    assert [line.split()[1:4:2] for line in queue.output("list", "--lab").splitlines()[1:]] == [[lab, "test"]]
    assert "a test order" in queue.output("show", lab)
    assert "orders 1," in queue.output("totals", "--from", "2030-01-01", "--to", "2030-12-31")
    assert list(exported(queue)) == [real]
    assert "Test orders left out: 1" in queue.output("export", file := queue.folder / "lab.csv")
    assert queue.output("export", file, "--lab") == f"Exported 1 orders to {file}\n"
    assert LAB_BOOK.book_key in file.read_text()
    assert "a test order" in queue.run("ship", lab)[1]
    assert queue.output("slips", lab) == Containing(lab, "no slip", "test order")
    queue.output("pack")
    assert [real in slip for slip in slips(queue)] == [True]
    assert not queue.record(lab).is_sent


def test_slips_show_the_sender_the_recipient_and_the_copies_left(queue: LocalQueue) -> None:
    queue.settings = ShopSettings(name="Quay <Books>", address="1 Quay St\nWhitby", time_zone="Asia/Tokyo")
    queue.paid_order(delivery=replace(ADA, shipping_method="Pick-up", collect=True))
    own = queue.paid_order()
    queue.paid_order(delivery=replace(ADA, recipient="Grace", shipping_method="Zoom"), shipping_cents=900)
    queue.output("refund", own, "--reason", "Out of print.", "--book", "1984")
    queue.output("pack")
    gift, slip, collected = slips(queue)
    assert "Grace\n1 Main St\nAustin, TX 78701\nUnited States" in gift
    assert "£" not in gift
    assert "From: Quay &lt;Books&gt; · 1 Quay St · Whitby" in slip
    assert f"Your order {own} of March 18, 2030" in slip
    assert "£27.90, less refunds of £5.00" in slip
    assert ("Emma" in slip, "1984" in slip) == (True, False)
    assert ("COLLECTION" in collected, "Main St" in collected) == (True, False)


def test_a_reprint_omits_orders_that_were_refunded_in_parts_or_are_held(queue: LocalQueue) -> None:
    refunded, held, kept = queue.paid_order(), queue.paid_order(), queue.paid_order()
    queue.output("pack")
    queue.output("refund", refunded, "--reason", "Returned.", "--book", "1", "--book", "1", "--book", "2")
    queue.happens(held, DISPUTE)
    printed = queue.output("pack", "--again", queue.record(kept).packing_list)
    assert ("no slip: it was refunded" in printed, "no slip: it is held" in printed) == (True, True)
    assert [kept in slip for slip in slips(queue)] == [True]


def test_orders_are_packed_while_the_database_is_down(queue: LocalQueue, capsys: pytest.CaptureFixture[str]) -> None:
    queue.paid_order()
    queue.settings = None
    assert "slips are ready" in queue.output("pack")
    assert "slips have no sender: the database is down" in capsys.readouterr().err


def test_the_list_finds_unpaid_overdue_and_troubled_orders(queue: LocalQueue) -> None:
    due, overdue = queue.order(), queue.order(terms=BillTerms(due_at_ms=1))
    lapsed, bounced = queue.order(terms=BillTerms(due_at_ms=1)), queue.paid_order(notify=True)
    queue.output("cancel", lapsed)
    queue.harness.commit(words.change(queue.record(bounced).order_id, FinishMail(0, MailState.UNDELIVERABLE)))
    assert [line.split()[3:7] for line in queue.output("list").splitlines()[1:5]] == [
        ["unpaid", "due", "27.90", "GBP"],
        ["unpaid", "overdue", "27.90", "GBP"],
        ["lapsed", "lapsed", "27.90", "GBP"],
        ["approved", "paid", "27.90", "GBP"],
    ]
    assert listed(queue, "--unpaid") == [due, overdue]
    assert listed(queue, "--overdue") == [overdue]
    assert listed(queue, "--attention") == listed(queue, "--state", "approved") == [bounced]
    assert "(undeliverable)" in queue.output("show", bounced)


def test_an_export_counts_only_money_that_moved(queue: LocalQueue) -> None:
    tax = {"tax_cents": 183, "tax_percent": "7"}
    unpaid, lapsed, part, owed = (
        queue.order(**tax),
        queue.order(**tax),
        queue.paid_order(**tax),
        queue.paid_order(**tax),
    )
    queue.output("refund", lapsed, "--reason", "Never paid.")
    queue.output("refund", part, "--reason", "Torn.", "--amount", "10")
    queue.stripe_refunds = RefundState.FAILED
    queue.run("refund", owed, "--reason", "Lost.")
    columns = ("state", "amount paid", "amount refunded", "net", "amount to refund", "tax", "tax refunded")
    rows = exported(queue)
    assert {number: " ".join(row[column] for column in columns) for number, row in rows.items()} == {
        unpaid: "unpaid 0.00 0.00 0.00 0.00 0.00 0.00",
        lapsed: "lapsed 0.00 0.00 0.00 0.00 0.00 0.00",
        part: "approved 27.90 10.00 17.90 0.00 1.83 0.66",
        owed: "approved 27.90 0.00 27.90 27.90 1.83 1.83",
    }
    assert (rows[lapsed]["refunded"], rows[owed]["bill state"], rows[owed]["payment method"]) == (
        "",
        "refundOwed",
        "stripe",
    )


def test_days_are_those_of_the_shop(queue: LocalQueue) -> None:
    number, queue.settings = queue.order(), ShopSettings(time_zone="Asia/Tokyo")
    assert exported(queue, "--day", "2030-03-18")[number]["placed"] == "2030-03-18 02:46"
    assert listed(queue, "--day", "2030-03-17") == []


def test_show_has_the_bill_and_keeps_a_customers_text_harmless(queue: LocalQueue) -> None:
    billing = Address("2 Rue Neuve", "Luxembourg", "", "1234", "LU")
    delivery = replace(ADA, recipient="Grace", billing_address=billing, comment="\x1b[2J\n  bill: paid")
    number, queue.settings = (
        queue.order(delivery=delivery, tax_cents=183, tax_percent="7"),
        ShopSettings(time_zone="UTC"),
    )
    lines = queue.output("show", number).splitlines()
    assert [line[:26] for line in lines if line.startswith("  bill")] == ["  bill: due; to be paid by"]
    assert "  line 1: Emma: 2 × £10.00, SKU E-1" in lines
    assert "  the total includes £1.83 tax at 7 %" in lines
    assert "  Standard to Grace, 1 Main St, Austin, TX 78701, United States" in lines
    assert "  ordered by Ada, 2 Rue Neuve, L-1234 Luxembourg, Luxembourg" in lines
    assert "  comment: \ufffd[2J" in lines


def test_erasure_says_how_to_close_each_open_bill(queue: LocalQueue) -> None:
    unpaid, owed, lapsed = queue.order(), queue.paid_order("prepayment"), queue.order()
    queue.output("refund", owed, "--reason", "Lost.")
    queue.output("cancel", lapsed)
    printed, error = queue.run("erase", ADA.customer.contact)
    first, second, third, _ = printed.splitlines()
    assert error == Containing("customer's data", "2")
    assert first == Containing("unpaid", "nothing was erased", "Cancel")
    assert second == Containing("owed", "nothing was erased", "Return the money")
    assert re.fullmatch(r"order \d+-\d+: erased", third)
    assert queue.record(unpaid).delivery


def test_money_or_copies_that_partial_refunds_leave_behind_are_shown(queue: LocalQueue) -> None:
    no_books, no_money = queue.paid_order(), queue.paid_order()
    books = ("--book", "Emma", "--copies", "2", "--book", "1984", "--copies", "1")
    assert "£2.90 is not refunded" in queue.output("refund", no_books, "--reason", "Gone.", *books)
    assert "copies are not back in stock" in queue.output("refund", no_money, "--reason", "Gone.", "--amount", "27.90")
    assert listed(queue, "--attention") == [no_books, no_money]
    for number in (no_books, no_money):
        queue.output("refund", number, "--reason", "The rest.")
    assert listed(queue, "--attention") == []


def test_a_sandbox_payment_is_not_taken_for_real_money(queue: LocalQueue) -> None:
    number, warning = queue.order("stripe", page="cs_test_1"), "paid in Stripe's sandbox, with no real money"
    queue.happens(number, events.Received(2_790, "cs_test_1", "pi_1"))
    assert warning in queue.output("show", number)
    assert f"Order {number} was not packed: a test card paid it" in queue.output("pack")
    assert exported(queue)[number]["payment"] == warning


def test_no_command_says_that_the_copies_of_a_lost_sale_are_back_in_stock(queue: LocalQueue) -> None:
    unpaid, paid = queue.order(), queue.paid_order()
    queue.happens(unpaid, skipped_restock())
    cancelled = queue.output("cancel", unpaid)
    assert cancelled == Containing(unpaid, "cancelled", "not restocked", "lost their sale", "Count")
    assert "back in stock" not in cancelled
    queue.happens(paid, skipped_restock(events.refund_id_of(queue.record(paid).order_id, events.WHOLE)))
    refunded = queue.output("refund", paid, "--reason", "Unwanted.")
    assert ": not restocked" in refunded
    assert "back in stock" not in refunded
