"""Adds books, and interferes with the commands that change their stock."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from bookstore.shop.books import catalogue, movements
from bookstore.shop.connection import Shop
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_database import Fault
from utils.domain.order import PricedItem
from utils.rpc.errors import Unavailable

HOBBIT = "9780261102217"


def add(shop: Shop, title: str = "Kelp", **fields: str) -> str:
    """Adds a book with 5 copies, and returns its id."""
    return catalogue.add_book(shop, title, **{"price": "12.50", "copies": "5", **fields}).book_id  # type: ignore[misc]


def after(action: Callable[[], object]) -> Fault:
    """Returns a fault that runs `action` after a command has read the database, but before the command writes."""

    async def fault(apply: Callable[[], Awaitable[Any]]) -> Any:
        action()
        return await apply()

    return fault


def hold(office: LocalOffice, title: str = "Kelp", *, is_paid: bool = False) -> str:
    office.database.sell(title)
    place = office.queue.paid_order if is_paid else office.queue.order
    return place(items=(PricedItem(title, 1, 2_500),))


def latest(office: LocalOffice, title: str = "Kelp") -> tuple[str, int, str]:
    lines = movements.list_movements(office.shop, catalogue.get_book(office.shop, title))
    return next((line.kind, line.difference, line.author) for line in lines if not line.order)


def stop_queue(office: LocalOffice, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: Any) -> None:
        raise Unavailable("no node leads")

    monkeypatch.setattr(office.queue.harness, "call", fail)
