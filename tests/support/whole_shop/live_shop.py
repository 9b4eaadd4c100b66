"""A live shop with a fake Stripe account, and its fixtures."""

import io
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.launcher.system import SettingsByProcess
from bookstore.shop import settings
from bookstore.shop.books import catalogue, levels, stock as counting
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import UnavailableError
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.record.bill import Bill, BillState
from bookstore.shop.sales import orders, refunds
from bookstore.shop.shop_book import ShopBook
from bookstore.testing.running import RunningSystem
from tests.support.fake_stripe import FakeStripe
from tests.support.shop import WITHOUT_MODEL, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT

SETTINGS = """
name = "Quay Books"
email = "orders@quay-books.example"
address = "2 Quay Street\\nWhitby YO21 1AA\\nUnited Kingdom"
url = "https://quay-books.example"
currency = "{currency}"

[texts]
terms = "We ship after your payment."

[tax]
percent = "0"

[[delivery]]
name = "Standard"
countries = ["{country}"]
price = "0"

[payment.stripe]
"""


class LiveShop:
    """What customers do through REST, and what the owner does through the library."""

    def __init__(self, system: RunningSystem, http: httpx.Client, library: Shop) -> None:
        self.system, self.http, self.library = system, http, library

    def configure(self, *, currency: str = "GBP", country: str = "GB") -> None:
        text = SETTINGS.format(currency=currency, country=country)
        preview = settings.preview_settings(self.library, settings.read_file(io.BytesIO(text.encode())))
        settings.apply_settings(self.library, preview, keep_prices=True, confirm=preview.after.name)

        def is_applied() -> bool:
            shown = self.http.get("/shop").json()
            return shown["live"] and (shown["currency"], shown["delivery"][0]["countries"]) == (currency, [country])

        eventually(is_applied, "the storefront has the settings")

    def new_book(self, *, copies: int = 1, price: str = "12.50") -> str:
        title = f"Tide Tables {secrets.token_hex(4)}"
        catalogue.add_book(self.library, title, price=price, copies=str(copies))
        basket = {"items": [{"name": title, "quantity": 1}], "country": "GB"}
        eventually(lambda: self.http.post("/quote", json=basket).is_success, "the book is on sale")
        return title

    def copies(self, title: str) -> int:
        return stock(self.system)[catalogue.get_book(self.library, title, include_removed=True).key]

    def count(self, title: str, copies: int) -> ShopBook:
        """Enters the copies on the shelf, and returns the book afterwards."""
        book, request_id = catalogue.get_book(self.library, title), secrets.token_hex(8)
        seen = counting.count_baseline(self.library, book)
        counting.set_stock(self.library, book.book_id, copies, seen, request_id=request_id, is_count=True)
        return catalogue.get_book(self.library, title)

    def level(self, title: str) -> levels.Level:
        book = catalogue.get_book(self.library, title)
        return levels.exact_levels(self.library, [book], wait_s=60)[book.key]

    def submit(self, *titles: str, key: str = "", route: str = "/v2/checkout") -> dict[str, Any]:
        """Sends the request again while the shop asks for that, as the storefront does."""
        body = order_body(*((title, 1) for title in titles), paymentMethod="stripe")
        del body["creditCard"]
        return self._response("POST", route, json=body, headers={"Idempotency-Key": key or secrets.token_hex(8)})

    def status(self, order_id: str) -> dict[str, Any]:
        return self._response("GET", f"/v2/orders/{order_id}")

    def withdraw(self, order_id: str) -> dict[str, Any]:
        return self._response("POST", f"/v2/orders/{order_id}/cancel")

    def outcome(self, order_id: str) -> dict[str, Any]:
        def rejected_or_payable() -> dict[str, Any] | None:
            order = self.status(order_id)
            return order if order["status"] == "Order Rejected" or order.get("bill", {}).get("url") else None

        return eventually(rejected_or_payable, lambda: f"a link or a rejection: {self.status(order_id)}")

    def order(self, *titles: str) -> tuple[str, str]:
        """Returns the order's id and the link to its payment page."""
        order = self.outcome(self.submit(*titles)["orderId"])
        assert order["status"] == "Order Approved", order
        return order["orderId"], order["bill"]["url"]

    def bill(self, order_id: str) -> Bill:
        """Unlike a customer's visit, this does not prompt a read of the payment page."""

        def read() -> Bill | None:
            try:
                return orders.get_order(self.library, order_id).bill
            except UnavailableError:
                return None

        return eventually(read, "the queue returns the bill")

    def wait_for(self, order_id: str, state: BillState) -> Bill:
        eventually(lambda: self.bill(order_id).state is state, lambda: f"{state}: {self.bill(order_id)}", 60)
        return self.bill(order_id)

    def refund(self, order_id: str) -> None:
        refunds.refund_order(self.library, order_id, operator="ada", reason="Returned unopened.")

    def pack(self, folder: Path) -> set[str]:
        """Returns the ids of the orders that were packed."""
        packing_list = packing.pack(self.library, folder, operator="ada").packing_list
        packed = orders.iter_orders(self.library, packing_list=packing_list) if packing_list else ()
        return {record.order_id for record in packed}

    def _response(self, method: str, path: str, **options: Any) -> dict[str, Any]:
        def attempt() -> httpx.Response | None:
            response = self.http.request(method, path, **options)
            return None if response.status_code in (409, 503, 504) else response

        response = eventually(attempt, f"{method} {path} gets a definite response")
        assert response.is_success, response.text
        return response.json()


@pytest.fixture(scope="module")
def account() -> Iterator[FakeStripe]:
    with FakeStripe(is_live=True) as fake:
        yield fake


@pytest.fixture
def stripe(account: FakeStripe) -> Iterator[FakeStripe]:
    yield account
    account.heal()


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, account: FakeStripe) -> Iterator[LiveShop]:
    environment = {"BILL_READ_INTERVAL_S": "0.2", "PROVIDER_EVENTS_INTERVAL_S": "0.5", **WITHOUT_MODEL}
    with live_shop(tmp_path_factory.mktemp("live"), environment | account.environment) as live:
        yield live


@contextmanager
def live_shop(
    data_directory: Path, environment: dict[str, str], own_settings: SettingsByProcess | None = None
) -> Iterator[LiveShop]:
    with (
        RunningSystem(data_directory, environment, own_settings) as system,
        httpx.Client(base_url=system.orchestrator_url, timeout=120, trust_env=False) as http,
        Shop(
            database_nodes=[system.address(node) for node in system.state.nodes("db_node")],
            queue_nodes=[system.address(node) for node in system.state.nodes("order_queue")],
            payment_node=system.address(PAYMENT),
            customers=CustomerData((system.data_directory / "secrets" / "order_id_key").read_text()),
        ) as library,
    ):
        live = LiveShop(system, http, library)
        live.configure()
        yield live


def paid_order(shop: LiveShop, stripe: FakeStripe, title: str) -> str:
    order_id, url = shop.order(title)
    stripe.pay(url)
    shop.wait_for(order_id, BillState.PAID)
    return order_id
