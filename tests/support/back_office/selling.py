"""Sells copies at the counter and on the website."""

from contextlib import AbstractContextManager
from typing import Any
from unittest import mock

from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import owner_orders
from tests.support.back_office.local_office import LocalOffice, Page
from tests.support.back_office.stocking import HOBBIT
from utils.db_client.keys import stock_key
from utils.settings.schema import Prepayment, ShopSettings, Tax

LIVE = ShopSettings(prepayment=Prepayment("Ada", account="123"), tax=Tax("25", {"US": "0"}))


def scan(office: LocalOffice, code: str = HOBBIT, **fields: str) -> Page:
    return office.submit(office.get("/office/counter"), "Enter", code=code, **fields)


def sell(office: LocalOffice, button: str = "Cash", **fields: str) -> Page:
    """Needs the `executors` fixture."""
    return office.submit(scan(office, **fields), button)


def copies(office: LocalOffice) -> object:
    return office.database.value(stock_key("Kelp"))


def website_sells_first(office: LocalOffice) -> AbstractContextManager[object]:
    """Takes a copy after the owner's order has been checked, and before it reaches the queue."""
    enter = owner_orders._enter

    def enter_too_late(*arguments: Any) -> ShopRecord:
        office.database.sell("Kelp")
        return enter(*arguments)

    return mock.patch.object(owner_orders, "_enter", enter_too_late)
