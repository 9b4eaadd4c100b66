"""Packing slips: which orders are on a page, also when the command dies, and what the page says."""

import argparse
import csv
import time
from pathlib import Path
from typing import Any

import pytest
from openpyxl import load_workbook

from bookstore.shop import order_list, packing
from bookstore.shop.packing_slips import page
from bookstore.shop.privacy import CustomerData
from orchestrator.identity import Identities
from utils.domain.delivery import Delivery
from utils.domain.order import Address, Customer
from utils.pb import fulfilment_pb2 as pb
from utils.pb.order_pb2 import PricedItem
from utils.pb.order_queue_pb2 import OrderRecord, QueuedOrder, Sent
from utils.rpc.errors import FailedPrecondition, InvalidArgument, Unavailable
from utils.sealing import Sealer

KEY = "the key of this shop"
CUSTOMERS = CustomerData(KEY)


def delivery(name: str, shipping_method: str = "Standard", contact: str = "ada@example.com", **gift: Any) -> Delivery:
    address = Address("12 <St>", "London", "London", "SW1Y 4JH", "UK")
    return Delivery(Customer(name, contact), address, shipping_method, **gift)


def record(order_id: str, name: str = "Ada", shipping_method: str = "Standard", *, key: str = KEY) -> OrderRecord:
    sealed = Sealer([key]).seal(delivery(name, shipping_method).encoded(), order_id)
    items = [PricedItem(title="=1+1", quantity=2, unit_price_cents=500)]
    customer = Identities(key).customer_hash("ada@example.com")
    order = QueuedOrder(order_id=order_id, items=items, amount_cents=1_000, accepted_at_ms=1, customer_hash=customer)
    return OrderRecord(order_id=order_id, state=OrderRecord.STATE_APPROVED, order=order, delivery=sealed)


class Queue:
    """FulfilmentService in memory. A mark fails if its number is in `failures`."""

    def __init__(self, *records: OrderRecord) -> None:
        self.records = {record.order_id: record for record in records}
        self.failures: dict[int, Exception] = {}
        self.marks = 0

    async def ListOrders(self, request: pb.ListOrdersRequest, timeout: float) -> pb.ListOrdersResponse:
        found = [
            record
            for record in self.records.values()
            if not (request.to_be_sent and record.HasField("sent"))
            and request.packing_list in ("", record.sent.packing_list)
        ]
        return pb.ListOrdersResponse(orders=found)

    async def MarkSent(self, request: pb.MarkSentRequest, timeout: float) -> pb.MarkSentResponse:
        self.marks += 1
        if failure := self.failures.pop(self.marks, None):
            raise failure
        record = self.records[request.order_id]
        if not record.HasField("sent"):
            record.sent.CopyFrom(Sent(operator=request.operator, packing_list=request.packing_list, sent_at_ms=1))
        return pb.MarkSentResponse(record=record)


async def pack(queue: Queue, folder: Path, *only: str) -> None:
    await packing.pack(queue, CUSTOMERS, folder, "ada", list(only))


def files(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.html"))


def pages(folder: Path) -> list[str]:
    return [path.read_text() for path in files(folder)]


async def test_each_order_is_on_one_page(tmp_path: Path) -> None:
    queue = Queue(record("first", "Ada"), record("second", "Grace", "Express"))
    await pack(queue, tmp_path)
    (text,) = pages(tmp_path)
    assert text.index("Grace") < text.index("Ada"), "the faster delivery comes first"
    await pack(queue, tmp_path)
    assert pages(tmp_path) == [text]
    assert [path.stat().st_mode & 0o777 for path in files(tmp_path)] == [0o600]


async def test_after_a_crash_the_next_run_finishes_the_list(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    queue = Queue(record("first", "Ada"), record("second", "Grace"))
    queue.failures[2] = Unavailable("gone")
    with pytest.raises(Unavailable):
        await pack(queue, tmp_path)
    assert queue.records["first"].HasField("sent")
    assert pages(tmp_path) == []
    await pack(queue, tmp_path)
    (text,) = pages(tmp_path)
    assert "Ada" in text
    assert "Grace" in text
    assert "was interrupted" in capsys.readouterr().out


async def test_an_order_that_somebody_else_packs_or_refunds_meanwhile_is_on_no_page(tmp_path: Path) -> None:
    queue = Queue(record("first", "Ada"), record("second", "Grace"), record("third", "Joan"))
    queue.failures[1] = FailedPrecondition("order first (refunded) need not be sent")
    listed = queue.ListOrders

    async def list_orders(request: pb.ListOrdersRequest, timeout: float) -> pb.ListOrdersResponse:
        answer = await listed(request, timeout)
        # Another operator is faster.
        queue.records["second"].sent.CopyFrom(Sent(operator="bob", packing_list="other"))
        return answer

    queue.ListOrders = list_orders
    await pack(queue, tmp_path)
    (text,) = pages(tmp_path)
    assert "Joan" in text
    assert "Ada" not in text
    assert "Grace" not in text


async def test_only_named_orders_and_only_readable_ones_are_packed(tmp_path: Path) -> None:
    queue = Queue(record("first"), record("second"), record("sealed", key="the key of another shop"))
    await pack(queue, tmp_path, "second", "sealed", "unknown")
    assert [name for name, order in queue.records.items() if order.HasField("sent")] == ["second"]


async def test_old_pages_are_removed_and_can_be_written_again(tmp_path: Path) -> None:
    queue = Queue(record("first", "Ada"))
    await pack(queue, tmp_path)
    (path,) = files(tmp_path)
    text = path.read_text()
    packing.remove_pages(tmp_path, older_than_s=60)
    assert path.exists()
    packing.remove_pages(tmp_path)
    assert not path.exists()
    await packing.write_page(queue, CUSTOMERS, tmp_path, path.stem)
    assert path.read_text() == text
    assert path.stat().st_mtime <= time.time()


async def test_a_mistyped_id_does_not_keep_other_orders_marked(capsys: pytest.CaptureFixture[str]) -> None:
    class Stub:
        async def TakeBackSent(self, request: pb.TakeBackSentRequest, timeout: float) -> pb.TakeBackSentResponse:
            if request.order_id == "typo":
                raise InvalidArgument("order_id must be 32 lower-case hexadecimal digits")
            return pb.TakeBackSentResponse(record=OrderRecord(order_id=request.order_id))

    await packing.take_back(Stub(), "ada", ["typo", "second"], "")
    shown = capsys.readouterr().out
    assert "“typo” is no order" in shown
    assert "Order second is to be sent." in shown


async def test_a_page_that_is_written_again_has_no_slip_for_a_refunded_order(tmp_path: Path) -> None:
    queue = Queue(record("first", "Ada"), record("second", "Grace"))
    await pack(queue, tmp_path)
    (path,) = files(tmp_path)
    queue.records["first"].refund.reason = "The customer has changed her mind."
    assert await packing.write_page(queue, CUSTOMERS, tmp_path, path.stem)
    assert not await packing.write_page(queue, CUSTOMERS, tmp_path, "a mistyped list")
    assert "Grace" in path.read_text()
    assert "Ada" not in path.read_text()


@pytest.mark.parametrize(
    ("contact", "is_theirs"),
    [("+37255551234", True), ("+372 5555-1234", True), ("+372 5555 1235", False), ("Ada", False)],
)
def test_a_customer_is_known_by_a_phone_number_with_other_spaces(contact: str, is_theirs: bool) -> None:
    sealed = Sealer([KEY]).seal(delivery("Ada", contact="+372 5555 1234").encoded(), "first")
    order = OrderRecord(order_id="first", delivery=sealed)
    assert CUSTOMERS.is_of(order, contact) is is_theirs


def test_a_slip_has_all_that_a_packer_needs_and_no_markup_of_customers() -> None:
    gift = delivery("Ada <script>", "Next-Day", gift_wrapping=True, gift_message="Happy & well", comment="<b>Ring</b>")
    text = page("monday", [(record("first").order, gift)])
    for expected in (
        "Ada &lt;script&gt;",
        "SW1Y 4JH London",
        "Next-Day",
        "Wrap it",
        "Happy &amp; well",
        "&lt;b&gt;Ring",
    ):
        assert expected in text
    assert "<script" not in text
    # The city stands there once, though the customer has typed it as the state, too.
    assert text.count("London") == 1


def test_an_export_opens_as_text_in_a_spreadsheet(tmp_path: Path) -> None:
    order = record("first")
    order.confirmation_code = "=cmd()"
    order_list.export([order], tmp_path / "orders.csv")
    data = (tmp_path / "orders.csv").read_bytes()
    assert data.startswith(b"\xef\xbb\xbf")
    (row,) = csv.DictReader(data.decode("utf-8-sig").splitlines())
    assert (row["books"], row["total"], row["confirmation code"]) == ("2 × =1+1", "10.00", "'=cmd()")


def test_an_export_to_excel_is_a_workbook_with_numbers(tmp_path: Path) -> None:
    order = record("first")
    order.confirmation_code = "=cmd()"
    order_list.export(
        [order, OrderRecord(order_id="rejected", state=OrderRecord.STATE_REJECTED)], tmp_path / "all.xlsx"
    )
    header, first, rejected = load_workbook(tmp_path / "all.xlsx").active.values
    row = dict(zip(header, first, strict=True))
    assert (row["copies"], row["total"], row["confirmation code"]) == (2, 10, "=cmd()")
    assert dict(zip(header, rejected, strict=True))["total"] is None


def test_an_export_to_a_folder_that_does_not_exist_is_refused(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match="cannot be written: No such file"):
        order_list.export([record("first")], tmp_path / "nowhere" / "orders.csv")


@pytest.mark.parametrize(
    ("options", "found"),
    [
        ("", ["first", "second"]),
        ("--sent", ["second"]),
        ("--unsent", ["first"]),
        ("--state approved --title 1+1", ["first", "second"]),
        ("--state rejected", []),
        ("--title Emma", []),
        ("--id sec", ["second"]),
        ("--customer ADA@example.com", ["first", "second"]),
        ("--customer bob@example.com", []),
        ("--day 1999-01-01", []),
    ],
)
async def test_orders_are_filtered(options: str, found: list[str]) -> None:
    second = record("second")
    second.sent.operator = "ada"
    parser = argparse.ArgumentParser()
    order_list.add_filters(parser)
    records = await order_list.filtered(Queue(record("first"), second), parser.parse_args(options.split()), CUSTOMERS)
    assert [one.order_id for one in records] == found
