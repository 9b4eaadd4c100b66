"""Tests packing, order filters and exports against an in-memory queue."""

import argparse
import contextlib
import csv
import io
import time
from collections.abc import Callable, Iterator
from datetime import date
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace
from openpyxl import load_workbook

from bookstore.shop.commands import orders as cli
from bookstore.shop.commands.orders_output import show_order
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from bookstore.shop.fulfilment import packing, slips
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import exports, orders
from bookstore.shop.sales.orders import OrderFilter, OrderOutcome
from orchestrator.identity import Identities
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue, name_of
from utils.domain.delivery import Delivery
from utils.domain.order import Address, Customer, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState
from utils.rpc.errors import Unavailable
from utils.storage.sealing import Sealer

KEY = "the key of this shop"
CUSTOMERS = CustomerData(KEY)
FIRST, SECOND, THIRD, UNKNOWN = (letter * 32 for letter in "abcd")
CARD = PaymentInstrument(PaymentMethod.CARD, "", "")
USED_COPY = PricedItem(
    book_key="Dune [0a1b2c3d]", quantity=1, unit_price_cents=0, label="Dune (Used - Good)", sku="U-17", location="A2"
)


def delivery(name: str, shipping_method: str = "Standard", contact: str = "ada@example.com", **gift: Any) -> Delivery:
    address = Address("12 <St>", "London", "London", "SW1Y 4JH", "UK")
    return Delivery(Customer(name, contact), address, shipping_method, **gift)


def record(order_id: str, name: str = "Ada", shipping_method: str = "Standard", *, key: str = KEY) -> ShopRecord:
    sealed = Sealer([key]).seal(delivery(name, shipping_method).encoded(), order_id)
    items = (PricedItem(book_key="=1+1", quantity=2, unit_price_cents=500),)
    customer = Identities(key).customer_hash("ada@example.com")
    order = QueuedOrder(order_id, items, 0, 1_000, CARD, accepted_at_ms=1, customer_hash=customer)
    return ShopRecord(order_id, OrderState.APPROVED, 0, b"", order=order, delivery=sealed)


class Queue(MemoryQueue):
    """`before_mark[n]` runs before the nth shipment."""

    def __init__(self) -> None:
        super().__init__()
        self.before_mark: dict[int, Callable[[], object]] = {}
        self.marks = 0

    async def call(self, method: str, request: Any, timeout_s: float = 30.0) -> Any:
        if name_of(method, request) == "Ship":
            self.marks += 1
            self.before_mark.get(self.marks, lambda: None)()
        return await super().call(method, request, timeout_s)

    def sell(self, *sold: ShopRecord) -> None:
        for one in sold:
            self.put(one.order, delivery=one.delivery)
            self.execute(one.order_id)

    def ship(self, order_id: str) -> None:
        self.commit(words.change(order_id, Ship("other"), 1, "bob", bounds=self.bounds))

    def refund(self, order_id: str) -> None:
        self.commit(words.change(order_id, RefundAll("A change of mind.", True), 1, "bob", bounds=self.bounds))


@pytest.fixture
def queue() -> Queue:
    return Queue()


@pytest.fixture
def shop(queue: Queue) -> Iterator[Shop]:
    with (
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        Shop(queue_nodes=["127.0.0.1:1"], customers=CUSTOMERS) as shop,
    ):
        yield shop


def pack(shop: Shop, folder: Path, *only: str) -> packing.PackingResult:
    return packing.pack(shop, folder, operator="ada", only=only or None)


def files(folder: Path) -> list[Path]:
    return sorted(folder.glob("*.html"))


def pages(folder: Path) -> list[str]:
    return [path.read_text() for path in files(folder)]


def test_each_order_is_on_one_page(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST, "Ada"), record(SECOND, "Grace", "Express"))
    pack(shop, tmp_path)
    (text,) = pages(tmp_path)
    assert text.index("Grace") < text.index("Ada"), "the faster delivery comes first"
    pack(shop, tmp_path)
    assert pages(tmp_path) == [text]
    assert [path.stat().st_mode & 0o777 for path in files(tmp_path)] == [0o600]


def test_after_a_crash_the_next_run_finishes_the_list(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST, "Ada"), record(SECOND, "Grace"))
    queue.before_mark[2] = mock.Mock(side_effect=Unavailable("gone"))
    with pytest.raises(UnavailableError):
        pack(shop, tmp_path)
    assert queue.records[FIRST].is_sent
    assert pages(tmp_path) == []
    result = pack(shop, tmp_path)
    (text,) = pages(tmp_path)
    assert "Ada" in text
    assert "Grace" in text
    assert "Resumed the interrupted packing list" in result.notes[0]


def test_a_list_whose_slips_never_reached_the_packer_is_resumed(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST, "Ada"))

    def crash(_: packing.PackingResult) -> None:
        raise BrokenPipeError

    with pytest.raises(BrokenPipeError):
        packing.pack(shop, tmp_path, operator="ada", deliver=crash)
    page = pack(shop, tmp_path).page
    assert page is not None
    assert "Ada" in page.read_text()


def test_an_order_that_is_concurrently_packed_or_refunded_gets_no_slip(
    shop: Shop, queue: Queue, tmp_path: Path
) -> None:
    queue.sell(record(FIRST, "Ada"), record(SECOND, "Grace"), record(THIRD, "Joan"))
    # Another operator is faster, after our list of orders was read.
    queue.before_mark = {1: lambda: queue.refund(FIRST), 2: lambda: queue.ship(SECOND)}
    pack(shop, tmp_path)
    (text,) = pages(tmp_path)
    assert "Joan" in text
    assert "Ada" not in text
    assert "Grace" not in text


def test_only_named_orders_and_only_readable_ones_are_packed(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST), record(SECOND), record(THIRD, key="the key of another shop"))
    pack(shop, tmp_path, SECOND, THIRD, UNKNOWN)
    assert [name for name, order in queue.records.items() if order.is_sent] == [SECOND]


def test_old_pages_are_removed_and_can_be_written_again(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST, "Ada"))
    pack(shop, tmp_path)
    (path,) = files(tmp_path)
    text = path.read_text()
    packing.delete_slips(tmp_path, older_than_s=60)
    assert path.exists()
    (owners := tmp_path / "instructions.html").touch()
    packing.delete_slips(tmp_path)
    assert (path.exists(), owners.exists()) == (False, True)
    packing.reprint(shop, tmp_path, path.stem)
    assert path.read_text() == text
    assert path.stat().st_mtime <= time.time()


def test_a_mistyped_id_does_not_keep_other_orders_marked(shop: Shop, queue: Queue) -> None:
    queue.sell(record(SECOND))
    queue.ship(SECOND)
    typo, second = packing.mark_not_shipped(shop, ["typo", SECOND], operator="ada")
    assert isinstance(typo.error, InvalidInputError)
    assert second == OrderOutcome(SECOND, number="000-013")
    assert not queue.records[SECOND].is_sent


def test_an_empty_selection_packs_nothing(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST))
    assert packing.pack(shop, tmp_path, operator="ada", only=[]).page is None
    assert queue.marks == 0


def test_only_one_call_packs_in_a_folder_at_a_time(shop: Shop, tmp_path: Path) -> None:
    with packing._open_packing_list(tmp_path), pytest.raises(RefusedError, match="already being packed"):
        pack(shop, tmp_path)


def test_a_reprint_has_no_slip_for_a_refunded_order(shop: Shop, queue: Queue, tmp_path: Path) -> None:
    queue.sell(record(FIRST, "Ada"), record(SECOND, "Grace"))
    pack(shop, tmp_path)
    (path,) = files(tmp_path)
    queue.refund(FIRST)
    assert packing.reprint(shop, tmp_path, path.stem).page == path
    assert packing.reprint(shop, tmp_path, "a mistyped list").page is None
    assert packing.reprint(shop, tmp_path, "").page is None
    assert "Grace" in path.read_text()
    assert "Ada" not in path.read_text()


@pytest.mark.parametrize(
    ("contact", "is_theirs"),
    [("+37255551234", True), ("+372 5555-1234", True), ("+372 5555 1235", False), ("Ada", False)],
)
def test_a_customer_is_matched_by_a_phone_number_with_different_spacing(contact: str, is_theirs: bool) -> None:
    sealed = Sealer([KEY]).seal(delivery("Ada", contact="+372 5555 1234").encoded(), FIRST)
    order = ShopRecord(FIRST, OrderState.APPROVED, 0, b"", delivery=sealed)
    assert CUSTOMERS.was_placed_by(order, contact) is is_theirs


def slips_page(parcel: slips.Parcel) -> str:
    return slips.as_page("monday", slips.render_sheets("monday", [parcel], None, {}))


def test_a_slip_has_the_delivery_details_and_escapes_customer_input() -> None:
    gift = delivery("Ada <script>", "Next-Day", gift_wrapping=True, gift_message="Happy & well", comment="<b>Ring</b>")
    text = slips_page(slips.Parcel(record(FIRST).order, gift))
    for expected in (
        "Ada &lt;script&gt;",
        "London\nSW1Y 4JH\nUnited Kingdom",
        "Next-Day",
        "Wrap it",
        "Happy &amp; well",
        "&lt;b&gt;Ring",
    ):
        assert expected in text
    assert "<script" not in text
    # The city appears once, although the customer also typed it as the state.
    assert text.count("London") == 1


def sold(*items: PricedItem, at_ms: int = 1) -> ShopRecord:
    return replace(record(FIRST), order=QueuedOrder(FIRST, items, 0, 0, CARD, accepted_at_ms=at_ms))


def test_the_pick_list_has_one_row_per_book_in_the_order_of_the_shelves() -> None:
    later = sold(
        PricedItem(book_key="Dun", quantity=2, unit_price_cents=0, label="Dune", location="a10"), USED_COPY, at_ms=2
    )
    earlier = sold(
        PricedItem(book_key="Dun", quantity=1, unit_price_cents=0, location="Z1"),
        PricedItem(book_key="Anna Karenina", quantity=1, unit_price_cents=0),
    )
    other_copy = sold(
        PricedItem(
            book_key="Dune [ffffffff]", quantity=1, unit_price_cents=0, label=USED_COPY.label, sku="U-9", location="A2"
        )
    )
    rows = slips.pick_list(one.order for one in (later, earlier, other_copy))
    assert [(row.location, row.quantity, row.display_title, row.sku) for row in rows] == [
        ("A2", 1, "Dune (Used - Good)", "U-9"),
        ("A2", 1, "Dune (Used - Good)", "U-17"),
        ("a10", 3, "Dune", ""),
        ("", 1, "Anna Karenina", ""),
    ]


def test_every_sheet_shows_the_location_and_none_shows_the_key() -> None:
    _, pick_list, slip = slips_page(slips.Parcel(sold(USED_COPY).order, delivery("Ada"))).split("<section>")
    texts = ("Dune (Used - Good)", "U-17", "A2", "0a1b2c3d")
    assert [text for text in texts if text in pick_list] == ["Dune (Used - Good)", "U-17", "A2"]
    assert [text for text in texts if text in slip] == ["Dune (Used - Good)", "U-17", "A2"]


def test_orders_are_listed_and_found_by_the_title_as_sold(shop: Shop, queue: Queue) -> None:
    queue.sell(sold(USED_COPY))
    (found,) = orders.list_orders(shop, OrderFilter(title_part="used - good"))
    assert exports.summary(found)["books"] == "1 × Dune (Used - Good)"
    assert orders.list_orders(shop, OrderFilter(title_part="0a1b2c3d")) == []


def test_show_prints_the_title_the_sku_and_the_location(capsys: pytest.CaptureFixture[str]) -> None:
    show_order(sold(USED_COPY))
    assert capsys.readouterr().out.splitlines()[1:3] == [
        "  1 × Dune (Used - Good): 0 cents (€0.00)",
        "  Dune (Used - Good): SKU U-17, shelf A2",
    ]


def test_the_command_leaves_the_list_open_if_the_path_cannot_be_flushed(
    shop: Shop, queue: Queue, tmp_path: Path
) -> None:
    class ClosedPipe(io.StringIO):
        def flush(self) -> None:
            raise BrokenPipeError

    queue.sell(record(FIRST))
    arguments = argparse.Namespace(action="pack", again=None, order_id=[], operator="ada")
    with pytest.raises(BrokenPipeError), contextlib.redirect_stdout(ClosedPipe()):
        cli._act(shop, tmp_path, arguments)
    assert "Resumed the interrupted packing list" in pack(shop, tmp_path).notes[0]


def test_an_export_opens_as_text_in_a_spreadsheet() -> None:
    order = replace(record(FIRST), confirmation_code="=cmd()")
    data = exports.export_orders([order], ".csv")
    assert data.startswith(b"\xef\xbb\xbf")
    (row,) = csv.DictReader(data.decode("utf-8-sig").splitlines())
    assert (row["books"], row["total"], row["confirmation code"]) == ("2 × =1+1", "10.00", "'=cmd()")


def test_an_export_to_excel_is_a_workbook_with_numbers() -> None:
    order = replace(record(FIRST), confirmation_code="=cmd()")
    data = exports.export_orders([order, ShopRecord("rejected", OrderState.REJECTED, 0, b"")], ".xlsx")
    header, first, rejected = load_workbook(io.BytesIO(data)).active.values
    row = dict(zip(header, first, strict=True))
    assert (row["copies"], row["total"], row["confirmation code"]) == (2, 10, "=cmd()")
    assert dict(zip(header, rejected, strict=True))["total"] is None


@pytest.mark.parametrize(
    ("wanted", "found"),
    [
        (OrderFilter(), [FIRST, SECOND]),
        (OrderFilter(sent=True), [SECOND]),
        (OrderFilter(sent=False), [FIRST]),
        (OrderFilter(state="approved", title_part="1+1"), [FIRST, SECOND]),
        (OrderFilter(state="rejected"), []),
        (OrderFilter(title_part="Emma"), []),
        (OrderFilter(id_prefix=SECOND[:3]), [SECOND]),
        (OrderFilter(contact="ADA@example.com"), [FIRST, SECOND]),
        (OrderFilter(contact="bob@example.com"), []),
        (OrderFilter(day=date(1999, 1, 1)), []),
    ],
)
def test_orders_are_filtered(shop: Shop, queue: Queue, wanted: OrderFilter, found: list[str]) -> None:
    queue.sell(record(FIRST), record(SECOND))
    queue.ship(SECOND)
    assert [one.order_id for one in orders.list_orders(shop, wanted)] == found
