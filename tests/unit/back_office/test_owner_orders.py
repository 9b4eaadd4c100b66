"""Tests the orders that the owner enters, without their pages."""

from typing import Any

import pytest

from bookstore.shop.books import catalogue
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from bookstore.shop.rules.accounts.ledger import country_of, entries_of, is_simulated
from bookstore.shop.rules.record.order_states import FulfilmentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import owner_orders
from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import LIVE
from tests.support.back_office.stocking import add
from tests.support.bookstore.local_executors import LocalExecutors
from tests.unit.shop.example_settings import store
from utils.domain.order import Tender
from utils.pb.witness_pb2 import Finding, Verdict

pytestmark = pytest.mark.usefixtures("executors")


def sell(office: LocalOffice, copies: dict[str, int], **options: Any) -> ShopRecord:
    return owner_orders.sell_at_counter(office.shop, copies, Tender.CASH, **{"key": "1", "operator": "Ada", **options})


def test_a_sale_is_paid_collected_and_taxed_at_the_standard_rate(office: LocalOffice) -> None:
    kelp = add(office.shop, price="10")
    assert is_simulated(sell(office, {kelp: 1}, key="practice"))
    store(office.shop, LIVE)
    record = sell(office, {kelp: 2})
    assert (record.fulfilment is FulfilmentState.COLLECTED, is_simulated(record), country_of(record), record.mails) == (
        True,
        False,
        "shop",
        (),
    )
    assert [(it.kind.value, it.amount_cents, it.tax_cents, it.method, it.author) for it in entries_of(record)] == [
        ("payment", 2_000, 0, "cash", "Ada"),
        ("sale", 2_000, 400, "cash", "Ada"),
    ]


def test_nothing_is_sold_while_the_witnesses_object(office: LocalOffice, executors: LocalExecutors) -> None:
    office.queue.verdict = Verdict(findings=[Finding(store="order_id_key", cause="The key is wrong.")])
    with pytest.raises(RefusedError, match="The key is wrong"):
        sell(office, copies := {add(office.shop, price="10"): 1})
    office.queue.verdict = Verdict(unreachable=["db_node"])
    with pytest.raises(UnavailableError, match="cannot start without the database"):
        sell(office, copies)
    assert executors.records == []


def test_a_key_sells_once_whatever_has_changed_since(office: LocalOffice, executors: LocalExecutors) -> None:
    kelp, office.queue.lose = add(office.shop, price="10"), "EnterOrder"
    with pytest.raises(UnavailableError):
        sell(office, {kelp: 1}, shown_total_cents=1_000)
    catalogue.edit_book(office.shop, kelp, price="12")
    assert sell(office, {kelp: 1}, shown_total_cents=1_000).items[0].unit_price_cents == 1_000
    with pytest.raises(owner_orders.KeyUsedError):
        sell(office, {kelp: 2})
    assert len(executors.records) == 1


def test_the_order_id_depends_on_the_secret(office: LocalOffice) -> None:
    order_id = owner_orders.order_id_of(office.shop, "1")
    office.shop.customers = CustomerData("the key of another shop, which is just as long")
    assert owner_orders.order_id_of(office.shop, "1") != order_id


def test_only_books_with_the_same_title_are_labelled_with_their_author(office: LocalOffice) -> None:
    books = [("Poems", "Keats"), ("Poems", "Donne"), ("Poem", "Auden")]
    ids = [catalogue.add_book(office.shop, title, author=by, price="5", copies="1").book_id for title, by in books]
    labels = [item.display_title for item in sell(office, dict.fromkeys(ids, 1)).items]
    assert labels == ["Poems (Keats)", "Poems (Donne)", "Poem"]


def test_an_invalid_basket_is_not_ordered_in_part(office: LocalOffice, executors: LocalExecutors) -> None:
    kelp = add(office.shop)
    for copies in ({}, {kelp: 0}, {kelp: 10_001}, {kelp: 1, "unknown": 1}):
        with pytest.raises(InvalidInputError):
            sell(office, copies)
    assert executors.records == []
