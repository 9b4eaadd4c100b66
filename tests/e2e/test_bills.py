"""Failures that other shops have reported, replayed on one live bookstore with the fake Stripe.

tests/integration/shop/extensions/payment/test_reported_failures.py has the reports that need no whole shop.
A test's docstring names the report on GitHub. "woo-stripe" is woocommerce/woocommerce-gateway-stripe.
"""

import contextlib
import os
import secrets
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import psycopg
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES
from bookstore.shop.books import catalogue, levels
from bookstore.shop.fulfilment import delivery, packing, privacy
from bookstore.shop.rules.record.bill import REVIEW, BillState
from bookstore.shop.sales import bills, orders, refunds
from tests.support.fake_stripe import FakeStripe, NotPayable
from tests.support.shop import executor_leader, leader
from tests.support.waiting import eventually
from tests.support.whole_shop.live_shop import LiveShop, account, paid_order, shop, stripe
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT
from utils.domain.order import Address
from utils.domain.order_number import order_number
from utils.domain.personal import SEALED_PREFIX

__all__ = ["account", "shop", "stripe"]

pytestmark = pytest.mark.system


def wait_for_requests(stripe: FakeStripe, endpoint: str) -> None:
    """Waits until a new request was handled to the end, which the arrival of the one after it proves."""
    enough = len(stripe.calls_to(endpoint)) + 2
    eventually(lambda: len(stripe.calls_to(endpoint)) >= enough, f"two more requests to {endpoint}")


def test_of_two_buyers_of_the_last_copy_only_one_can_pay(shop: LiveShop, stripe: FakeStripe) -> None:
    """medusajs/medusa#4946: a customer was charged after the stock was gone."""
    title = shop.new_book()
    with ThreadPoolExecutor() as pool:
        submitted = list(pool.map(shop.submit, [title, title]))
    winner, loser = sorted((shop.outcome(order["orderId"]) for order in submitted), key=lambda order: order["status"])
    assert (winner["bill"]["state"], loser["status"]) == ("due", "Order Rejected")
    assert ("bill" in loser, stripe.sessions(loser["orderId"]), shop.copies(title)) == (False, [], 0)


def test_a_stocktake_does_not_put_the_copy_of_an_unpaid_order_on_sale(shop: LiveShop) -> None:
    order_id, _ = shop.order(title := shop.new_book())
    position = orders.get_order(shop.library, order_id).position
    url = database_url(shop.system.data_directory, shop.system.state.process(POSTGRES).port)

    def is_recorded() -> bool:
        with psycopg.connect(url) as postgres:
            query = "SELECT 1 FROM order_records WHERE order_id = %s"
            return postgres.execute(query, (order_id,)).fetchone() is not None

    def reasons_of_another_order() -> list[str]:
        rejected = shop.outcome(shop.submit(title)["orderId"])["orderId"]
        return [reason.code for reason in orders.get_order(shop.library, rejected).reasons]

    eventually(is_recorded, "PostgreSQL has the order")
    shop.count(title, 1)
    assert (shop.level(title), reasons_of_another_order()) == (levels.Level(0, 1), ["out_of_stock"])

    claims = levels.claims(shop.library, shop.count(title, 0))
    assert claims == f"1 copy is missing, so order {order_number(position)} cannot be filled."
    bills.cancel_order(shop.library, order_id, operator="ada")
    eventually(lambda: shop.bill(order_id).restocked, "the order has returned its copy")
    assert (shop.level(title), reasons_of_another_order()) == (levels.Level(0, 0), ["out_of_stock"])


def test_a_payment_is_found_although_the_shop_was_down_and_the_customer_never_returns(
    shop: LiveShop, stripe: FakeStripe
) -> None:
    """medusajs/medusa#12790: a customer paid, but got no order."""
    order_id, url = shop.order(title := shop.new_book())
    system = shop.system
    pids = [system.pid(name) for name in (PAYMENT, leader(system, "order_queue"), executor_leader(system)[0])]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        stripe.pay(url)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
    assert shop.wait_for(order_id, BillState.PAID).received_cents == 1_250
    assert (stripe.ledger()[order_id].payments, shop.copies(title)) == ([1_250], 0)


def test_an_order_stands_although_its_book_and_its_delivery_change_during_the_payment(
    shop: LiveShop, stripe: FakeStripe, tmp_path: Path
) -> None:
    """saleor/saleor#10925: shipping became invalid during the payment, and the money was kept without an order."""
    order_id, url = shop.order(title := shop.new_book())
    catalogue.edit_book(shop.library, title, price="99.00")
    catalogue.remove_book(shop.library, title)
    shop.configure(country="IE")
    try:
        stripe.pay(url)
        shop.wait_for(order_id, BillState.PAID)
        assert shop.status(order_id)["bill"]["paidCents"] == stripe.ledger()[order_id].net == 1_250
        assert order_id in shop.pack(tmp_path)
    finally:
        shop.configure()


def test_repeated_clicks_and_a_killed_leader_give_one_link_and_one_charge(shop: LiveShop, stripe: FakeStripe) -> None:
    """Attendize/Attendize#982: fast clicks charged a customer four times."""
    title, key = shop.new_book(copies=5), secrets.token_hex(8)
    with stripe.hold("sessions.create") as arrived, ThreadPoolExecutor() as pool:
        (order_id,) = {order["orderId"] for order in pool.map(lambda _: shop.submit(title, key=key), range(4))}
        eventually(arrived.is_set, "the leader asks for a page")
        os.kill(shop.system.pid(executor_leader(shop.system)[0]), signal.SIGKILL)
        url = shop.outcome(order_id)["bill"]["url"]
    eventually(lambda: len(stripe.sessions(order_id)) >= 2, "Stripe also creates the page of the killed leader")
    assert shop.submit(title, key=key, route="/checkout")["bill"]["url"] == url
    stripe.pay(url)
    shop.wait_for(order_id, BillState.PAID)
    assert (stripe.ledger()[order_id].payments, shop.copies(title)) == ([1_250], 4)


def test_the_return_the_poll_and_the_event_pay_a_bill_once(shop: LiveShop, stripe: FakeStripe, tmp_path: Path) -> None:
    """woo-stripe#2331: the customer's return and the webhook both completed the order."""
    order_id, url = shop.order(title := shop.new_book(copies=3))
    # The return address proves nothing.
    assert shop.status(order_id)["bill"]["state"] == "due"
    stripe.pay(url)
    with ThreadPoolExecutor() as pool:
        list(pool.map(shop.status, [order_id] * 6))
    paid = shop.wait_for(order_id, BillState.PAID)
    assert order_id in shop.pack(tmp_path)
    wait_for_requests(stripe, "events.list")
    assert (shop.status(order_id)["bill"]["paidCents"], shop.bill(order_id), shop.copies(title)) == (1_250, paid, 2)
    assert order_id not in shop.pack(tmp_path)


def test_neither_an_unpaid_order_nor_one_refunded_in_the_dashboard_is_packed(
    shop: LiveShop, stripe: FakeStripe, tmp_path: Path
) -> None:
    """woo-stripe#1378 and woo-stripe#335: the hold on a card expired or was released, and the order went on."""
    title = shop.new_book(copies=4)
    unpaid, _ = shop.order(title)
    good, refunded, partly_refunded = (paid_order(shop, stripe, title) for _ in range(3))
    stripe.refund_in_dashboard(partly_refunded, 100)
    stripe.refund_in_dashboard(refunded)
    shop.wait_for(refunded, BillState.REFUNDED)
    eventually(lambda: shop.bill(partly_refunded).refunded_cents == 100, "the shop learns of the partial refund")
    assert shop.pack(tmp_path) & {unpaid, good, refunded, partly_refunded} == {good}


def test_a_buyer_who_goes_back_and_changes_the_basket_gets_the_last_copy(shop: LiveShop, stripe: FakeStripe) -> None:
    """woocommerce/woocommerce#67354: buyers were blocked by their own hold on the stock."""
    last, other = shop.new_book(), shop.new_book()
    first_id, first_url = shop.order(last)
    eventually(lambda: shop.withdraw(first_id)["bill"]["state"] == "lapsed", "the first order lapses")
    second_id, second_url = shop.order(last, other)
    with pytest.raises(NotPayable):
        stripe.pay(first_url)
    stripe.pay(second_url)
    assert shop.wait_for(second_id, BillState.PAID).received_cents == 2_500
    assert (shop.copies(last), shop.copies(other)) == (0, 0)


def test_yen_kronur_and_pounds_reach_stripe_in_its_units(shop: LiveShop, stripe: FakeStripe) -> None:
    """Paymenter/Paymenter#1258: yen were charged 100 times over."""
    try:
        for currency, price, part, payment, refund in (
            ("JPY", "1250", "200", 1_250, 200),
            ("ISK", "1250", "200", 125_000, 20_000),
            ("GBP", "12.50", "2.00", 1_250, 200),
        ):
            shop.configure(currency=currency)
            order_id = paid_order(shop, stripe, shop.new_book(price=price))
            refunds.refund_part(shop.library, order_id, operator="ada", reason="A torn page.", amount=part)
            assert shop.wait_for(order_id, BillState.PAID).refunded_cents == 200
            entry = stripe.ledger()[order_id]
            assert (entry.currency, entry.payments, entry.refunds) == (currency.lower(), [payment], [refund])
    finally:
        shop.configure()


def test_a_flagged_order_waits_for_the_owner_and_leaves_no_text_once_erased(
    shop: LiveShop, stripe: FakeStripe, tmp_path: Path
) -> None:
    library, contact = shop.library, "x7k2qp9d@gmail.com"
    body = order_body((shop.new_book(price="3000"), 1), paymentMethod="stripe")
    body["user"] = {"name": "Ada Lovelace", "contact": contact}
    order = shop.outcome(shop.http.post("/checkout", json=body).json()["orderId"])
    order_id = order["orderId"]
    stripe.pay(order["bill"]["url"])
    shop.wait_for(order_id, BillState.PAID)
    assert order_id not in shop.pack(tmp_path)
    held = orders.get_order(library, order_id)
    assert "the email address looks random" in [reason.message for reason in held.order.review_reasons]

    moved = Address("9 Harbour Row", "Whitby", "", "YO21 1AA", "GB")
    delivery.correct_address(library, order_id, "", moved, before=held.delivery, operator="ada")
    bills.release_notices(library, order_id, [REVIEW], operator="ada")
    assert "9 Harbour Row" in packing.pack(library, tmp_path, operator="ada").page.read_text()
    packing.mark_shipped(library, order_id, operator="ada", tracking_url="https://post.example/1")
    shop.refund(order_id)
    shop.wait_for(order_id, BillState.REFUNDED)

    def stored_texts() -> list[str]:
        port = shop.system.state.process(POSTGRES).port
        with psycopg.connect(database_url(shop.system.data_directory, port)) as connection:
            rows = connection.execute("SELECT r::text FROM order_records r WHERE order_id = %s", (order_id,)).fetchall()
        return [
            text for text in ("looks random", SEALED_PREFIX, "post.example", "Returned unopened") if text in str(rows)
        ]

    eventually(
        lambda: stored_texts() == ["looks random", SEALED_PREFIX], "PostgreSQL has the typed texts only encrypted"
    )
    (erased,) = privacy.erase_customer(library, contact)
    assert (erased.order_id, erased.error, erased.packing_list) == (order_id, None, None)
    eventually(lambda: not stored_texts(), "PostgreSQL has none of them")


@pytest.mark.slow
def test_a_bill_is_paid_and_refunded_under_a_new_leader_while_postgresql_is_frozen(
    shop: LiveShop, stripe: FakeStripe
) -> None:
    title = shop.new_book()
    wrapper = psutil.Process(shop.system.pid(POSTGRES))
    server = [wrapper, *wrapper.children(recursive=True)]
    for process in server:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.suspend()
    try:
        os.kill(shop.system.pid(leader(shop.system, "order_queue")), signal.SIGKILL)
        order_id = paid_order(shop, stripe, title)
        number = order_number(orders.get_order(shop.library, order_id).position)
        shop.refund(orders.resolve_order_id(shop.library, str(number)))
        shop.wait_for(order_id, BillState.REFUNDED)
    finally:
        for process in server:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.resume()
    eventually(lambda: order_id in {record.order_id for record in orders.iter_orders(shop.library)}, "lists are back")
