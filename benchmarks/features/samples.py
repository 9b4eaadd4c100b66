"""The values that a row's texts can name, such as `{book.title}`."""

import secrets
import shutil
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

from benchmarks.features.shop import OPERATOR, TIMEOUT_S, FilledShop, Order, all_days
from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.fulfilment import packing
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.sales import bills, emails, orders, refunds
from bookstore.shop.shop_book import ShopBook
from tests.support.waiting import eventually


class Samples:
    """The samples of one round of one row. Each is made when a text first names it, which is before the timing.

    Rows that only read share `book`, which has a cover, and `order`, which is paid. The other books and orders are
    the round's own, so a row may change them.
    """

    def __init__(self, shop: FilledShop) -> None:
        self._shop = shop
        self.book = shop.book
        self.order = shop.paid_orders[len(shop.paid_orders) // 2]
        self.hundred_orders = urlencode([("order", order.id) for order in shop.paid_orders[:100]])
        self.smtp_url = shop.environment["SMTP_URL"]
        self.all_books = shop.data_directory / "books.csv"
        self.queue_folder = shop.data_directory / "order_queue_1"
        self.first_day, self.last_day = all_days()
        self.image = shop.folder / "image.png"
        self.settings = shop.folder / "shop.toml"
        self.unique = secrets.token_hex(16)
        # The path and the source of the page to which the previous step has led.
        self.previous = ""
        self.previous_html = ""

    def __getitem__(self, name: str) -> Any:
        return getattr(self, name)

    @cached_property
    def own_book(self) -> ShopBook:
        return self._shop.unused_book()

    @cached_property
    def unpaid(self) -> Order:
        return self._shop.order_that_is("unpaid")

    @cached_property
    def paid(self) -> Order:
        return self._shop.order_that_is("paid")

    @cached_property
    def shipped(self) -> Order:
        return self._shop.order_that_is("shipped")

    @cached_property
    def to_collect(self) -> Order:
        return self._shop.order_that_is("paid", shippingMethod="Collect")

    @cached_property
    def overpaid(self) -> Order:
        """It has received 1.00 too much."""
        bills.add_payment(self._shop.library, self.paid.id, "1.00", key=self.unique, operator=OPERATOR)
        return self.paid

    @cached_property
    def shipped_unpaid(self) -> Order:
        """Its payment was a mistake."""
        packing.mark_shipped(self._shop.library, self.paid.id, operator=OPERATOR)
        bills.reverse_entry(self._shop.library, self.paid.id, self.payment_entry, operator=OPERATOR)
        return self.paid

    @cached_property
    def refunded(self) -> Order:
        """The owner still has to return its money."""
        refunds.refund_order(self._shop.library, self.paid.id, operator=OPERATOR, reason="Returned", wait_s=TIMEOUT_S)
        return self.paid

    @cached_property
    def emptied(self) -> Order:
        """Its book is refunded, but its delivery is not."""
        refunds.refund_part(
            self._shop.library, self.paid.id, operator=OPERATOR, reason="Lost", copies=[("line 1", 1)], key=self.unique
        )
        return self.paid

    @cached_property
    def withdrawn(self) -> Order:
        return self._withdraw(self.paid)

    @cached_property
    def mailed(self) -> Order:
        """Its first email has been sent."""

        def can_be_resent() -> bool:
            return emails.emails_of(orders.get_order(self._shop.library, self.unpaid.id))[0].can_be_resent

        eventually(can_be_resent, "the order's email is sent")
        return self.unpaid

    @cached_property
    def held(self) -> Order:
        """It has a notice, because its customer withdrew before paying."""
        return self._withdraw(self.unpaid)

    @cached_property
    def in_review(self) -> Order:
        return self._shop.order_that_is(
            "paid", user={"name": "7uicll 91vfmuv", "contact": f"{self.unique}@example.com"}
        )

    @cached_property
    def by_card(self) -> Order:
        """It is not paid yet."""
        return self._shop.order_that_is("unpaid", paymentMethod="stripe")

    @cached_property
    def payment_entry(self) -> int:
        """The number of the payment among the entries of `paid`."""
        entries = entries_of(orders.get_order(self._shop.library, self.paid.id))
        return next(number for number, entry in enumerate(entries, 1) if entry.kind is EntryKind.PAYMENT)

    @cached_property
    def invoice_entry(self) -> int:
        """The number of the entry of `order` that has its invoice."""
        entries = entries_of(orders.get_order(self._shop.library, self.order.id))
        return next(number for number, entry in enumerate(entries, 1) if entry.document)

    @cached_property
    def invoice_secret(self) -> str:
        return OrderLinks(self._shop.order_id_key).secret(self.order.id)

    @cached_property
    def password_token(self) -> str:
        return urlsplit(self._shop.system.back_office_link()).path.rpartition("/")[2]

    @cached_property
    def import_id(self) -> str:
        """The id of the import that the previous step has started."""
        return self.previous.rpartition("/")[2]

    @cached_property
    def checkout(self) -> dict[str, Any]:
        return self._shop.checkout_body()

    @cached_property
    def basket(self) -> dict[str, Any]:
        return {"items": [{"bookId": self.book.book_id, "quantity": 1}], "country": "GB"}

    @cached_property
    def folder(self) -> Path:
        """An empty folder."""
        path = self._shop.folder / self.unique
        path.mkdir()
        return path

    @cached_property
    def cover_folder(self) -> Path:
        shutil.copy(self.image, self.folder / f"{self.own_book.details.isbn}.png")
        return self.folder

    @cached_property
    def book_list(self) -> Path:
        """A list with one new book."""
        path = self.folder / "list.csv"
        path.write_text(f"Title,Author,Price,Copies\nTide Tables {self.unique},Ada Lovelace,12.50,3\n")
        return path

    def _withdraw(self, order: Order) -> Order:
        url = f"{self._shop.page_url}/order/{order.id}/{order.secret}/withdraw"
        self._shop.http.post(url, data={"name": order.name, "step": "confirm"}).raise_for_status()
        return order
