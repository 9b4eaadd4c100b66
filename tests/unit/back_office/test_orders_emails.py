"""Correcting an order's contact and sending its email again, on the order's page and with the commands."""

from msgspec.structs import replace

from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.mail import MailState
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA, LocalQueue
from tests.support.order_queue import words
from tests.support.wording import Containing
from tests.unit.shop.order_output import listed
from utils.domain.order import Customer

TYPO = replace(ADA, customer=Customer("Ada", "ada@exmaple.com"))


def finish(queue: LocalQueue, number: str, state: MailState) -> None:
    record = queue.record(number)
    for index in range(len(record.mails)):
        queue.harness.commit(words.change(record.order_id, FinishMail(index, state)))


def test_the_alert_leads_to_the_correction_and_ends_when_the_email_is_sent_again(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order(delivery=TYPO, notify=True)
    queue.harness.commit(words.change(queue.record(number).order_id, FinishMail(0, MailState.UNDELIVERABLE)))
    assert office.get(f"/office/orders/{number}").text == Containing("Check", "email address", "again")
    page = office.submit(office.get(f"/office/orders/{number}/contact"), "Save contact", contact="ada@example")
    assert ("Enter one email address" in page.text, page.value("contact")) == (True, "ada@example")
    page = office.submit(page, "Save contact", contact=" ada@example.com")
    assert "Ada ada@example.com" in page.text
    for _ in range(2):
        after = office.submit(page, "Send again")
    emails = "Order confirmation Replaced by a copy below Undeliverable New order (to you) Waiting Order confirmation"
    assert f"Emails {emails} Waiting History" in after.text
    assert "send the email again" not in after.text
    assert listed(queue, "--attention") == []
    assert "example.com" not in " ".join(office.activity())


def test_a_shipped_order_is_found_and_erased_by_its_corrected_contact(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order(delivery=TYPO)
    queue.output("ship", number)
    queue.lose = "CorrectContact"
    assert "safe to repeat" in queue.run("contact", number, "Ada@example.com")[1]
    assert queue.output("contact", number, "Ada@example.com") == Containing(number, "Ada@example.com")
    assert [listed(queue, "--customer", text) for text in ("ada@example.com", "ada@exmaple.com")] == [[number], []]
    queue.output("erase", "ada@example.com")
    assert "its customer's data was erased" in queue.run("contact", number, "ada@example.com")[1]


def test_a_repeated_command_adds_one_copy_and_says_how_to_send_another(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.paid_order(notify=True)
    finish(queue, number, MailState.SENT)
    assert queue.output("resend", number, 1) == Containing("Order confirmation", "queued", "message 3")
    finish(queue, number, MailState.SKIPPED)
    assert f"run `orders resend {number} 3`" in queue.output("resend", number, 1)
    queue.output("resend", number, 3)
    assert queue.output("emails", number).splitlines() == [
        "  1. Order confirmation: sent, sent again as message 3",
        "  2. New order (to you): sent",
        "  3. Order confirmation: skipped, sent again as message 4",
        "  4. Order confirmation: waiting",
    ]


def test_a_message_that_could_not_be_sent_is_refused_with_the_cause(office: LocalOffice) -> None:
    queue, by_phone = office.queue, replace(ADA, customer=Customer("Ada", "+372 5555 1234"))
    paid, waiting = queue.paid_order("prepayment", by_phone, notify=True), queue.paid_order(notify=True)
    erased = queue.order(notify=True)
    queue.output("cancel", erased)
    queue.output("erase", "--order", erased)
    finish(queue, paid, MailState.SKIPPED)
    causes = {
        (paid, 0): Containing("no such message"),
        (paid, 1): Containing("has changed"),
        (paid, 3): Containing("no email address"),
        (paid, 4): Containing("no such message"),
        (waiting, 1): Containing("still waiting"),
        (erased, 3): Containing("erased"),
    }
    assert {case: queue.run("resend", *case)[1].partition("again: ")[2] for case in causes} == causes
    assert "the shop's settings have no email" in office.submit(office.get(f"/office/orders/{paid}"), "Send again").text
    assert len(queue.record(paid).mails) == 3


def test_undeliverable_payment_instructions_stop_being_a_problem_once_the_order_is_paid(office: LocalOffice) -> None:
    queue, number = office.queue, office.queue.order(notify=True)
    queue.harness.commit(words.change(queue.record(number).order_id, FinishMail(0, MailState.UNDELIVERABLE)))
    assert listed(queue, "--attention") == [number]
    queue.output("paid", number, "--amount", "27.90")
    assert listed(queue, "--attention") == []
