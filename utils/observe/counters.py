"""This process's counters since its start, which IntrospectionService serves."""

from collections import Counter
from typing import Final

# The number of books whose embeddings the suggestions service has yet to compute.
BOOKS_WITHOUT_VECTOR: Final = "suggestions.books_without_vector"

_counters: Counter[str] = Counter()


def count(name: str, amount: int = 1) -> None:
    """Adds to the counter `name`, for example "rpc.server./bookstore.v1.PaymentService/GetPayment"."""
    _counters[name] += amount


def counters() -> dict[str, int]:
    return dict(_counters)
