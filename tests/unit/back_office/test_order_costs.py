"""A job on a few orders makes the same calls in a large shop as in a small one."""

import re
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.back_office.pages import orders as pages
from bookstore.shop.customers import CustomerData
from bookstore.shop.fulfilment import packing, parcels
from db_node.servicer import DatabaseServicer
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA
from tests.support.wording import Containing
from tests.unit.back_office.order_pages import listed
from utils.catalogue.details import BookDetails, encode
from utils.db_client.client import Operation
from utils.db_client.keys import details_key, stock_key
from utils.domain.movements import MovementCause, MovementKind
from utils.domain.order import PricedItem


@dataclass
class Work:
    calls: Counter[str] = field(default_factory=Counter)
    keys_read: int = 0
    orders_sent: int = 0
    orders_decrypted: set[str] = field(default_factory=set)


def work_of(office: LocalOffice, job: Callable[[], object]) -> Work:
    work = Work()
    call_queue, decrypt = office.queue.harness.call, CustomerData.delivery
    read, read_many = DatabaseServicer.Read, DatabaseServicer.ReadMany

    async def counted_queue_call(method: str, request: Any, timeout_s: float = 30.0) -> Any:
        work.calls[method] += 1
        response = await call_queue(method, request, timeout_s)
        work.orders_sent += len(getattr(response, "orders", ())) + hasattr(response, "record")
        return response

    def counted(method: Any) -> Any:
        def call(servicer: Any, request: Any, context: Any) -> Any:
            work.calls[method.__name__] += 1
            work.keys_read += len(request.keys) if method is read_many else 1
            return method(servicer, request, context)

        return call

    def counted_decryption(customers: CustomerData, record: Any) -> Any:
        work.orders_decrypted.add(record.order_id)
        return decrypt(customers, record)

    with (
        mock.patch.object(office.queue.harness, "call", counted_queue_call),
        mock.patch.multiple(DatabaseServicer, Read=counted(read), ReadMany=counted(read_many)),
        mock.patch.object(CustomerData, "delivery", counted_decryption),
    ):
        job()
    return work


def sell(office: LocalOffice, count: int) -> list[str]:
    """Places paid orders, each of a new book. Returns their ids."""
    order_ids = []
    for _ in range(count):
        title = f"Book {len(office.queue.harness.records)}"
        office.database.seed(title, copies=0)
        number = office.queue.paid_order("prepayment", items=(PricedItem(title, 1, 2_500),))
        order_ids.append(office.queue.record(number).order_id)
    return order_ids


def number_of(office: LocalOffice, order_id: str) -> str:
    return office.queue.harness.records[order_id].number


def test_packing_one_order_reads_only_that_order_and_its_book(office: LocalOffice, tmp_path: Path) -> None:
    order_id, *_ = sell(office, 6)
    office.queue.order()
    work = work_of(office, lambda: packing.pack(office.shop, tmp_path, operator="Mia", only=[order_id]))
    assert work.calls == {"GetOrders": 1, "ChangeOrder": 1, "ListOrders": 1, "ReadMany": 2, "Read": 1}
    assert (work.orders_sent, work.keys_read, work.orders_decrypted) == (3, 3, {order_id})


def test_packing_all_orders_reads_none_that_has_left(office: LocalOffice, tmp_path: Path) -> None:
    sell(office, 3)
    packing.pack(office.shop, tmp_path, operator="Mia")
    assert work_of(office, lambda: packing.pack(office.shop, tmp_path, operator="Mia")).orders_sent == 0


def test_many_slips_take_as_many_calls_as_one(office: LocalOffice) -> None:
    order_ids = sell(office, 6)
    one = work_of(office, lambda: office.get("/office/orders/slips", order=order_ids[:1]))
    many = work_of(office, lambda: office.get("/office/orders/slips", order=order_ids))
    assert (many.calls, many.orders_sent) == (one.calls, 6)


def test_the_form_of_a_printout_checks_the_stock_with_one_call(office: LocalOffice) -> None:
    sell(office, 3)
    printed = office.get("/office/orders/slips")
    work = work_of(office, lambda: office.submit(printed, "Mark 3 orders as shipped"))
    assert [work.calls[method] for method in ("GetOrders", "ReadMany", "GetOrder", "ChangeOrder")] == [1, 1, 3, 3]


def test_the_page_of_an_order_reads_the_stock_of_its_books_with_one_call(office: LocalOffice) -> None:
    one, many = (office.queue.order(items=tuple(PricedItem(title, 1, 500) for title in it)) for it in ("A", "ABC"))
    for title in "ABC":
        office.database.seed(title)
    small = work_of(office, lambda: office.get(f"/office/orders/{one}"))
    assert work_of(office, lambda: office.get(f"/office/orders/{many}")).calls == small.calls


def test_a_list_counts_its_tabs_with_one_call_that_fetches_no_order(office: LocalOffice) -> None:
    sell(office, 3)
    work = work_of(office, lambda: office.get("/office/orders", view="rejected"))
    assert (work.calls["ListOrders"], work.calls["CountOrders"], work.orders_sent) == (1, 1, 0)


def test_today_fetches_hardly_more_orders_than_it_shows(office: LocalOffice) -> None:
    sell(office, 9)
    # One more order than the five that are shown tells a list whether it goes on.
    assert work_of(office, lambda: office.get("/office/")).orders_sent == 6


@pytest.mark.parametrize("form", ["{number}", "{digits}", "Order #{number}", "{order_id}"])
def test_a_search_for_an_order_decrypts_no_other(office: LocalOffice, form: str) -> None:
    order_id = sell(office, 3)[1]
    number = number_of(office, order_id)
    query = form.format(number=number, digits=number.replace("-", ""), order_id=order_id)
    assert listed(office.get("/office/orders", q=query)) == [number]
    assert work_of(office, lambda: office.get("/office/orders", q=query)).orders_decrypted == {order_id}


def test_a_postcode_that_is_also_an_order_number_is_found(office: LocalOffice) -> None:
    first = office.queue.order()
    digits = first.replace("-", "")
    long, short = (
        office.queue.order(delivery=replace(ADA, address=replace(ADA.address, zip=postcode)))
        for postcode in (digits, digits[1:])
    )
    assert listed(office.get("/office/orders", q=digits[1:])) == [short, first]
    page = office.get("/office/orders", q=digits)
    assert (listed(page), f'?q={digits}&amp;everywhere=1">Also search postcodes' in page.html) == ([first], True)
    assert listed(office.get("/office/orders", q=digits, everywhere=1)) == [long, first]


def test_the_tabs_count_their_orders_up_to_a_limit(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pages, "_COUNT_MAX", 2)
    sell(office, 3)
    office.queue.order()
    office.queue.order()
    assert "To pack 2+ Ready Unpaid 2 Overdue Fraud review" in office.get("/office/orders").text
    assert "To pack 2+ Unpaid 2 " in office.get("/office/").text


def test_packing_reads_every_page_of_orders_and_books(
    office: LocalOffice, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("db_node.servicer.ENTRIES_MAX", 2)
    monkeypatch.setattr("bookstore.shop.sales.orders.PAGE_SIZE_MAX", 2)
    *filled, short = sell(office, 5)
    unpaid = office.queue.record(office.queue.order()).order_id
    unknown = "f" * 32
    count = [Operation(stock_key("Book 4"), add=-1)]
    office.shop.run(
        office.shop.database.transact, count, cause=MovementCause(MovementKind.COUNT, 1, "Mia"), timeout_s=9
    )
    details = [Operation(details_key(f"Book {n}"), encode(BookDetails(author=f"Author {n}"))) for n in (0, 1, 3)]
    office.shop.run(office.shop.database.transact, details, timeout_s=9)

    result = packing.pack(office.shop, tmp_path, operator="Mia", only=[unknown, unpaid, short, *filled])
    assert result.notes == [
        Containing(number_of(office, unpaid), parcels.UNPAID),
        Containing(unknown, "not waiting"),
        Containing(number_of(office, short), parcels.MISSING),
    ]
    assert [order_id for order_id, record in office.queue.harness.records.items() if record.is_sent] == filled
    assert set(re.findall(r"Author (\d)", result.page.read_text())) == {"0", "1", "3"}
