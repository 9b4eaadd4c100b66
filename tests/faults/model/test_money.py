"""The long run of the property test about an order's documents and reports."""

import pytest
from hypothesis import given, settings

from tests.support.bookstore.order_lives import follow_an_order, lives, methods, upgrades
from utils.domain.order import PaymentMethod


@pytest.mark.slow
@settings(max_examples=1_000)
@given(methods, lives, upgrades)
def test_documents_and_reports_follow_the_money_of_many_orders(
    method: PaymentMethod, life: list[tuple[str, int]], upgrade: int
) -> None:
    follow_an_order(method, life, upgrade)
