"""The queue stores typed texts only as ciphertext, and the back office erases as much as the command does."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.record.mail import MailKind
from bookstore.shop.sales import orders, refunds
from tests.support.back_office.local_office import LocalOffice, local_office
from tests.support.bookstore.local_queue import ADA
from tests.support.order_queue import words
from tests.support.order_queue.old_texts import seal_texts
from tests.unit.back_office.order_pages import opened, press
from utils.domain.delivery import TRACKING_URL_LENGTH_MAX
from utils.domain.order import TEXT_LENGTH_MAX


@pytest.fixture
def office(tmp_path: Path) -> Iterator[LocalOffice]:
    with local_office(tmp_path, packing_dir=str(tmp_path / "packing")) as office:
        office.log_in()
        yield office


def test_the_owner_reads_the_texts_that_the_queue_stores_encrypted(office: LocalOffice) -> None:
    number = office.queue.paid_order()
    press(office, number, "Mark as shipped", tracking_url="RR123456785GB")
    office.queue.output("refund", number, "--amount", "1", "--reason", "Ada was ill.")
    office.queue.output("refund", number, "--reason", "Ada has moved.")
    for text in ("RR123456785GB", "Ada was ill.", "Ada has moved."):
        assert text in opened(office, number).text
        assert text in office.queue.output("show", number)
        assert text.encode() not in office.queue.harness.machine.snapshot()
    office.shop.customers = None
    assert orders.list_orders(office.shop, orders.OrderFilter())[0].tracking_url == "RR123456785GB"


def test_the_owner_reads_the_texts_of_release_1_1_although_the_queue_cannot(office: LocalOffice) -> None:
    order_id = office.queue.record(office.queue.paid_order(delivery=replace(ADA, discount_code="ADA-40TH"))).order_id
    ship = seal_texts(Ship("monday", "RR1GB"), order_id, office.shop.require_customers().sealer)
    record = office.shop.change(order_id, ship, operator="ada")
    assert (record.tracking_url, record.order.discount_code) == ("RR1GB", "ADA-40TH")
    for customers in (CustomerData("another key"), None):
        office.shop.customers = customers
        (listed,) = orders.list_orders(office.shop, orders.OrderFilter())
        assert listed.tracking_url == "(encrypted with a missing key)"


def test_the_limits_apply_to_a_text_and_not_to_its_ciphertext(office: LocalOffice) -> None:
    order_id = office.queue.record(office.queue.paid_order()).order_id
    link = "https://post.example/".ljust(TRACKING_URL_LENGTH_MAX, "📦")
    assert packing.mark_shipped(office.shop, order_id, operator="ada", tracking_url=link).tracking_url == link
    reason = "📦" * TEXT_LENGTH_MAX
    with pytest.raises(InvalidInputError, match="longer than 500 characters"):
        refunds.refund_part(office.shop, order_id, operator="ada", reason=reason + "!", amount="1")
    refund = refunds.refund_order(office.shop, order_id, operator="ada", reason=reason).refund
    assert refund is not None
    assert refund.reason == reason


def test_a_repeated_tracking_number_sends_no_second_email(office: LocalOffice) -> None:
    order_id = office.queue.record(office.queue.paid_order(notify=True)).order_id
    for _ in range(2):
        record = office.shop.change(order_id, Ship("monday", "RR1GB"), operator="ada")
    assert [mail.kind for mail in record.mails].count(MailKind.SHIPPED) == 1


def test_erasing_a_customer_deletes_the_saved_slips(office: LocalOffice, tmp_path: Path) -> None:
    number = office.queue.paid_order()
    office.queue.output("pack")
    (slips,) = tmp_path.glob("packing/*.html")
    slips.with_suffix(".html.partial").write_text(slips.read_text())
    press(office, number, "Erase customer")
    assert [path.name for path in tmp_path.glob("packing/*")] == ["lock"]


def test_slips_that_cannot_be_deleted_are_reported(office: LocalOffice, tmp_path: Path) -> None:
    number = office.queue.paid_order()
    office.queue.output("pack")
    (tmp_path / "packing" / "2026-05-01-0a1b2c.html").mkdir()
    assert "The erasure is incomplete" in press(office, number, "Erase customer").text


@pytest.mark.parametrize("was_erased", [False, True])
def test_the_discount_code_of_an_earlier_release_is_erased(office: LocalOffice, was_erased: bool) -> None:
    queue = office.queue
    number = queue.paid_order(discount_code="ADA-40TH")
    queue.output("ship", number)
    if was_erased:
        queue.commit(words.change(queue.record(number).order_id, Erase()))
    assert b"ADA-40TH" in queue.harness.machine.snapshot(), "a logged erasure keeps its meaning"
    queue.output("erase", "--order", number)
    assert b"ADA-40TH" not in queue.harness.machine.snapshot()
