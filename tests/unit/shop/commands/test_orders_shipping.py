"""The `orders` commands for addresses, slips, tracking links, reviews and ranges of days."""

from pathlib import Path

import pytest

from tests.support.bookstore import local_queue
from tests.support.bookstore.local_queue import NOW_MS, LocalQueue
from tests.support.wording import Containing
from utils.domain.order import Reason


@pytest.fixture
def queue(tmp_path: Path) -> LocalQueue:
    return LocalQueue(tmp_path)


def test_slips_can_be_printed_before_the_order_is_shipped_with_a_link(queue: LocalQueue) -> None:
    number = queue.paid_order()
    assert "Ada, 2 Oak St, Austin, TX 78701" in queue.output("address", number, "--street", "2 Oak St")
    queue.output("slips")
    assert "2 Oak St" in (queue.folder / "packing" / "slips.html").read_text()
    assert not queue.record(number).is_sent
    assert "must be a web address" in queue.run("ship", number, "--tracking-url", "carrier.example/1")[1]
    queue.output("ship", number, "--tracking-url", "https://carrier.example/1")
    assert "tracking link: https://carrier.example/1" in queue.output("show", number)
    assert "already shipped" in queue.run("address", number, "--name", "Bob")[1]


def test_a_reprint_tells_a_wrong_key_from_an_erasure(queue: LocalQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    number = queue.paid_order()
    queue.output("pack")
    again = ("pack", "--again", queue.record(number).packing_list)
    monkeypatch.setattr(local_queue, "KEY", "the key of another shop, also long enough")
    assert queue.output(*again) == Containing("no slip", "cannot be decrypted")
    queue.output("erase", "--order", number)
    assert "has no slip: the customer's data was erased." in queue.output(*again)


def test_orders_are_listed_by_review_and_by_a_range_of_days(queue: LocalQueue) -> None:
    flagged = queue.paid_order(review_reasons=(Reason("a", "The amount is high."),), accepted_at_ms=1)
    recent = queue.order(accepted_at_ms=NOW_MS)
    for filters, number in ((["--review"], flagged), (["--from", "2030-03-16", "--to", "2030-03-19"], recent)):
        rows = queue.output("list", *filters).splitlines()[1:]
        assert [row.split()[1] for row in rows if not row.startswith(" ")] == [number]
    assert "flagged as possible fraud: The amount is high." in queue.output("show", flagged)


def test_totals_add_up_a_range_of_days(queue: LocalQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.change_servicer.now_ms", lambda: NOW_MS)
    queue.output("refund", queue.paid_order(), "--amount", "3", "--reason", "Torn.")
    assert queue.output("totals", "--to", "2030-03-31").splitlines() == [
        "Payments and refunds from 2030-03-01 to 2030-03-31",
        "  GBP: orders 1, paid £27.90, refunded £3.00, net £24.90, tax £0.00, tax refunded £0.00",
    ]
    assert queue.output("totals", "--to", "2030-02-28") == Containing("No payments", "2030-02-01", "2030-02-28")
