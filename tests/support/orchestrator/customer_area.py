"""A live shop with the pages on which customers follow their orders."""

import html
import re
from typing import Any

from werkzeug.test import TestResponse

from bookstore.shop.extensions.orchestrator.order_links import OrderLinks
from bookstore.shop.extensions.orchestrator.pages.customer_area import customer_area
from bookstore.shop.extensions.orchestrator.pages.site import ShopSite
from bookstore.shop.rules.billing.bill_events import BillEvent, Received, RefundReported
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement
from orchestrator.storefront.brand import brand_files
from tests.support.orchestrator.fakes import SEALER
from tests.support.orchestrator.shop import SETTINGS, LiveShop
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import NO_BOUNDS
from utils.domain.order_number import order_number
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer

KEY = "a secret of some length"
LINKS = OrderLinks(KEY)
JULY_MS = 1_782_900_000_000


class Customer:
    """Has one order at a time. The test client's requests come from the web server's address."""

    def __init__(
        self, settings: ShopSettings | None = SETTINGS, *, sends_email: bool = True, sealer: Sealer = SEALER
    ) -> None:
        self.shop = LiveShop(settings, sends_email=sends_email)
        self.queue, self.client = self.shop.queue, self.shop.client
        self.sleeps: list[float] = []
        # The order number and the statement of each acknowledgement that does not go through the queue.
        self.acknowledged: list[tuple[str, Statement]] = []
        self.sent_to_owner: list[tuple[str, Statement]] = []
        site = ShopSite(self.shop.catalogue.listed_settings)
        area = customer_area(
            site,
            self.queue,
            sealer,
            KEY,
            sends_email=sends_email,
            sleep=self.sleeps.append,
            acknowledge=self._acknowledge,
        )
        for blueprint in (*area, brand_files(site)):
            self.shop.app.register_blueprint(blueprint)
        self.order_id = ""

    def _acknowledge(self, number: str, statement: Statement, _at_ms: int, is_for_owner: bool) -> None:
        (self.sent_to_owner if is_for_owner else self.acknowledged).append((number, statement))

    def orders(self, method: str = "prepayment", **changes: Any) -> "Customer":
        self.order_id = self.shop.order(method, **changes).get_json()["orderId"]
        return self

    def pays(self) -> "Customer":
        assert self.record.bill is not None
        return self.has(Received(self.record.bill.amount_cents, self.record.bill.session_id))

    def has(self, *events: BillEvent) -> "Customer":
        for event in events:
            self.queue.change_bill(self.order_id, event)
        return self

    def has_refund(self, state: RefundState, provider_id: str = "") -> "Customer":
        """Reports the latest refund, as an executor does."""
        assert self.record.bill is not None
        refund = self.record.bill.refunds[-1]
        return self.has(RefundReported(state, refund.refund_id, provider_id, refund.amount_cents))

    def is_sent(self, **fields: Any) -> "Customer":
        self.queue.commit(words.change(self.order_id, Ship("list", **fields), JULY_MS, "owner", bounds=NO_BOUNDS))
        return self

    @property
    def record(self) -> ShopRecord:
        return self.queue.records[self.order_id]

    @property
    def number(self) -> str:
        return order_number(self.record.position)

    @property
    def path(self) -> str:
        return LINKS.page_path(self.order_id)

    def reads(self) -> str:
        response = self.client.get(self.path)
        assert response.status_code == 200
        return text_of(response)


def main_of(response: TestResponse) -> str:
    return response.text.partition("<main")[2].partition(">")[2].partition("</main>")[0]


def text_of(response: TestResponse) -> str:
    """Returns what the page's main part says, on one line."""
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", main_of(response))).split())
