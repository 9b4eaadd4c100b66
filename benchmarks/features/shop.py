"""Starts a live shop with three nodes, and fills it with books and orders as its users would."""

import contextlib
import io
import itertools
import os
import secrets
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any, Final

import httpx2

from benchmarks.catalogue import large_shop
from benchmarks.features.rows import Job
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.operation import clusters
from bookstore.shop import settings
from bookstore.shop.books import catalogue, covers
from bookstore.shop.books.exports import export_books
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.invoices import rendering
from bookstore.shop.sales import bills, exports, invoices, ledger_export, orders
from bookstore.shop.shop_book import ShopBook
from bookstore.testing.running import RunningSystem
from tests.support.logos import logo
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.domain.money import format_cents
from utils.verification.events import SUGGESTIONS

OPERATOR: Final = "benchmark"
TIMEOUT_S: Final = 300
_SETTINGS: Final = Path(__file__).with_name("shop.toml")
_CUSTOMERS_AT_ONCE: Final = 16
# A random name then suffices for a fraud review.
_REVIEW_SCORE: Final = {"FRAUD_REVIEW_SCORE": "30"}
_CLUSTERS: Final = ("db_node", "order_queue", "order_executor")
# The filled shop has this mix, so that even the small one has a full page of each list.
_STATES: Final = ("paid",) * 5 + ("shipped",) * 3 + ("unpaid",) * 2


@dataclass(frozen=True)
class Order:
    id: str
    number: str
    total_cents: int
    name: str
    contact: str
    # The last part of the address of the customer's page.
    secret: str
    idempotency_key: str

    @property
    def total(self) -> str:
        return format_cents(self.total_cents, "GBP")

    def __str__(self) -> str:
        return self.number


class FilledShop:
    def __init__(self, folder: Path, servers: dict[str, str]) -> None:
        """`servers` has the variables that name the mail server and the fake Stripe."""
        self.folder = folder
        self.data_directory = folder / "data"
        self.environment = _REVIEW_SCORE | servers
        # Sending the emails of all the earlier orders would take longer than the whole benchmark.
        self.system = RunningSystem(self.data_directory, self.environment | {"SMTP_URL": "off"})
        # The shop speaks plain HTTP, so no certificates need to be loaded.
        self.http = httpx2.Client(timeout=TIMEOUT_S, trust_env=False, verify=False)
        self._connection = contextlib.ExitStack()
        self._numbers = itertools.count()

    def fill(self, books: int, order_count: int) -> None:
        self.start()
        self._go_live()
        large_shop.fill(self.system, books)
        in_stock = (book for book in catalogue.list_books(self.library) if book.copies and book.details.sku)
        self._unused_books = iter(list(in_stock))
        self.book = self.unused_book()
        covers.set_cover(self.library, self.book.book_id, io.BytesIO(logo()))
        self.book = catalogue.get_book(self.library, self.book.book_id)
        states = list(itertools.islice(itertools.cycle(_STATES), order_count))
        with ThreadPoolExecutor(_CUSTOMERS_AT_ONCE) as pool:
            placed = list(pool.map(self.order_that_is, states))
        self.paid_orders = [order for order, state in zip(placed, states, strict=True) if state == "paid"]
        self.stop()
        self.system = RunningSystem(self.data_directory, self.environment)
        self.start()
        # The first lookup after an election builds the database's index of names. No row should pay for that.
        catalogue.get_book(self.library, self.book.book_id)

    def start(self) -> None:
        self.system.start()
        state = self.system.state
        self.order_id_key = (self.data_directory / "secrets" / "order_id_key").read_text()
        library = Shop(
            database_nodes=state.addresses("db_node"),
            queue_nodes=state.addresses("order_queue"),
            suggestions_node=self.system.address(SUGGESTIONS),
            customers=CustomerData(self.order_id_key),
        )
        self.library = self._connection.enter_context(library)
        self.rest_url, self.page_url = self.system.orchestrator_url, self.system.page_url
        self.office_url = self.system.back_office.removesuffix("/").removesuffix("/office")

    def stop(self) -> None:
        self._connection.close()
        self.system.stop()

    def close(self) -> None:
        self.http.close()
        self.stop()

    def unused_book(self) -> ShopBook:
        """Returns a book in stock that no order or row has used."""
        if (book := next(self._unused_books, None)) is None:
            raise RuntimeError("the rows have used up the shop's books: choose more books, or fewer rows or rounds")
        return book

    def checkout_body(self, **changes: Any) -> dict[str, Any]:
        """Returns the order of a new customer for one book. `changes` replace its top-level fields."""
        number = next(self._numbers)
        body = order_body(
            user={"name": f"Ada {_surname(number)}", "contact": f"ada{number}@example.com"},
            items=[{"bookId": self.unused_book().book_id, "quantity": 1}],
            paymentMethod="prepayment",
            shippingMethod="Post",
        )
        del body["creditCard"]
        body["billingAddress"]["street"] = f"{number + 1} High Street"
        return body | changes

    def order_that_is(self, state: str, **changes: Any) -> Order:
        """Places an order through the checkout. `state` is "unpaid", "paid" or "shipped"."""
        body, key = self.checkout_body(**changes), secrets.token_hex(16)

        def definite_response() -> httpx2.Response | None:
            response = self.http.post(f"{self.rest_url}/checkout", json=body, headers={"Idempotency-Key": key})
            return None if response.status_code in (409, 503, 504) else response

        reply = eventually(definite_response, "the checkout gives a result", TIMEOUT_S).json()
        if reply.get("status") != "Order Approved":
            raise RuntimeError(f"the shop did not approve an order: {reply}")
        record = orders.get_order(self.library, reply["orderId"])
        order = Order(
            id=record.order_id,
            number=record.number,
            total_cents=bills.require_bill(record).amount_cents,
            name=body["user"]["name"],
            contact=body["user"]["contact"],
            secret=reply["orderPath"].rpartition("/")[2],
            idempotency_key=key,
        )
        if state != "unpaid":
            bills.add_payment(self.library, order.id, order.total, key=key, operator=OPERATOR)
        if state == "shipped":
            packing.mark_shipped(self.library, order.id, operator=OPERATOR)
        return order

    def commits(self) -> int:
        """Returns how many entries the three clusters have committed."""
        total = 0
        for name in _CLUSTERS:
            cluster = self.library.run(clusters.describe, name, self.system.state.addresses(name), timeout_s=TIMEOUT_S)
            total += max(node.status.commit_index for node in cluster.nodes.values())
        return total

    def write_key(self, times: int) -> None:
        """Each write waits for the previous one, so that it has its own log entry and its own round of Raft."""
        for number in range(times):
            self.library.run(self.library.database.write, "note:yardstick", number, timeout_s=TIMEOUT_S)

    def restart_users_of(self, secret: str) -> None:
        """Restarts each process that uses the secret, and waits until it is healthy."""
        for name in OWNER_SECRETS[secret].users:
            self._restart(name)

    def _restart(self, name: str) -> None:
        old_pid = self.system.pid(name)
        os.kill(old_pid, signal.SIGTERM)

        def is_replaced() -> bool:
            process = self.system.state.process(name)
            return process.pid not in (None, old_pid) and process.healthy

        eventually(is_replaced, f"{name} has restarted", TIMEOUT_S)

    def export_with_library(self, job: Job) -> None:
        """Reads all that the job's output has, and writes that output in this process."""
        suffix = ".xlsx" if job in (Job.BOOKS_XLSX, Job.ORDERS_XLSX) else ".csv"
        first_day, last_day = all_days()
        match job:
            case Job.BOOKS_CSV | Job.BOOKS_XLSX:
                export_books(catalogue.list_books(self.library), suffix)
            case Job.ORDERS_CSV | Job.ORDERS_XLSX:
                exports.export_orders(orders.iter_orders(self.library), suffix)
            case Job.LEDGER_CSV:
                current = settings.read_settings(self.library)
                ledger_export.export_ledger(self.library, first_day, last_day, suffix, current)
            case Job.INVOICES:
                rendering.render_page("Invoices", invoices.list_documents(self.library, first_day, last_day))
            case _:
                raise ValueError(f"the library has no export for {job}")

    def _go_live(self) -> None:
        (self.folder / "image.png").write_bytes(logo())
        path = shutil.copy(_SETTINGS, self.folder)
        command = ("settings", "import", os.fspath(path), "--yes", "--keep-prices", "--confirm", "Quay Books")
        large_shop.run_command(self.system, *command)


def all_days() -> tuple[date, date]:
    """Returns a range that has all orders, in any time zone and also if the run passes midnight."""
    today = datetime.now(UTC).date()
    return today - timedelta(2), today + timedelta(2)


def _surname(number: int) -> str:
    """Gives each customer a name that is no part of another's."""
    return "L" + "".join("bcdfghjkmn"[int(digit)] + "a" for digit in f"{number:05}")
