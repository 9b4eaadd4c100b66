"""Tests the errors that a Shop raises when it lacks a service's address or the encryption keys for customer data."""

from collections.abc import Callable
from pathlib import Path

import pytest

from bookstore.shop.books import catalogue, search_index
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError
from bookstore.shop.fulfilment import packing
from bookstore.shop.sales import orders, refunds


@pytest.mark.parametrize(
    ("operation", "argument"),
    [
        (catalogue.list_books, "database_nodes"),
        (lambda shop: orders.get_order(shop, "first"), "queue_nodes"),
        (lambda shop: packing.mark_not_shipped(shop, ["first"], operator="ada"), "queue_nodes"),
        (lambda shop: refunds.refund_order(shop, "first", operator="ada", reason="Lost."), "queue_nodes"),
        (search_index.wait_until_indexed, "suggestions_node"),
        (lambda shop: packing.reprint(shop, Path(), "monday"), "customers"),
    ],
)
def test_the_error_names_the_missing_argument(operation: Callable[[Shop], object], argument: str) -> None:
    with Shop() as shop, pytest.raises(NotConfiguredError, match=argument) as raised:
        operation(shop)
    assert raised.value.argument == argument
