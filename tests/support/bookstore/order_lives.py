"""Generates the events of an order's life, and runs them against the model of its money."""

from unittest import mock

from hypothesis import strategies as st
from msgspec.structs import replace

from bookstore.shop import connection
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_terms import EDITION
from tests.support.bookstore.money_model import START_MS, Accountant, deeds
from tests.support.bookstore.shelf_model import InlineRuntime
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.order import BillTerms, PaymentMethod, QueuedOrder, Seller, Tender

OPENED = events.Opened("cs_live_1", "https://pay.example", 1)
methods = st.sampled_from([PaymentMethod.PREPAYMENT, PaymentMethod.PREPAYMENT, PaymentMethod.STRIPE])
lives = st.lists(deeds("refund", "refund", "cancel", "release", "end_the_month"), min_size=12, max_size=30)
# How many deeds happen under format 13.
upgrades = st.sampled_from([0, 0, 4, 9])


def billed(number: int, method: PaymentMethod, tender: Tender | None = None, edition: int = EDITION) -> QueuedOrder:
    terms = BillTerms(seller=Seller("1 High Street"), country="GB", tender=tender, edition=edition)
    return replace(words.billed(number, method), terms=terms, tax_cents=197, tax_percent="7", accepted_at_ms=START_MS)


def follow_an_order(method: PaymentMethod, life: list[tuple[str, int]], upgrade: int) -> None:
    queue, order = MemoryQueue(), billed(1, method, edition=0 if upgrade else EDITION)
    with (
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        mock.patch("bookstore.connection.BlockingRuntime", InlineRuntime),
        connection.Shop(queue_nodes=["a:1"]) as shop,
        (accountant := Accountant(queue, shop, is_upgraded=not upgrade)).calendar(),
    ):
        queue.put(order)
        queue.execute(order.order_id)
        accountant.happens(queue.records[order.order_id], OPENED)
        for step, deed in enumerate(life):
            accountant.is_upgraded = step >= upgrade
            accountant.do(order.order_id, *deed)
            accountant.check()
