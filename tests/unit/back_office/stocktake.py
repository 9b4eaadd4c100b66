"""Orders and counts the copies of a book."""

from tests.support.back_office.local_office import LocalOffice, Page
from utils.domain.order import PricedItem

KELP = (PricedItem("Kelp", 1, 2_500),)


def order(office: LocalOffice, *, is_paid: bool = False) -> str:
    """Orders one copy, and returns the order's number."""
    office.database.sell("Kelp")
    return (office.queue.paid_order if is_paid else office.queue.order)(items=KELP)


def count(office: LocalOffice, path: str, copies: int) -> Page:
    return office.submit(office.get(path), "Save", copies=str(copies))
