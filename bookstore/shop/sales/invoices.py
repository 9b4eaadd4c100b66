"""Finds invoices and credit notes. bookstore/shop/rules/invoices renders them."""

from datetime import date
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated
from bookstore.shop.rules.invoices.document import Document, NoDocumentError, document_of
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import accounts, orders, reports
from utils.storage.sealing import CannotOpenError

# This limit bounds the memory for one page.
DOCUMENTS_MAX: Final = 10_000


def get_document(shop: Shop, order_id: str, number: int) -> Document:
    """`number` is the entry's. Raises NotFoundError, and RefusedError if no key decrypts the customer's address."""
    return _document(shop, orders.get_order(shop, order_id), number)


def list_documents(
    shop: Shop, first_day: date, last_day: date, time_zone: str = "", *, simulated: bool = False
) -> list[Document]:
    """Returns the real documents of these days, or else the tests, oldest first. Both days are included.

    Raises InvalidInputError if there are too many, and RefusedError as `get_document` does.
    """
    # Only the sums notice that records are lost, and they keep new entries out of a past period.
    accounts.entry_sums(shop, first_day, last_day, time_zone)
    from_ms, before_ms = reports.period_ms(first_day, last_day, time_zone)
    documents: list[Document] = []
    for record in accounts.orders_with_entries(shop, from_ms, before_ms):
        documents += (
            _document(shop, record, number)
            for number, entry in enumerate(entries_of(record), 1)
            if entry.document and from_ms <= entry.at_ms < before_ms and is_simulated(record) == simulated
        )
        if len(documents) > DOCUMENTS_MAX:
            raise InvalidInputError(f"these days have more than {DOCUMENTS_MAX:,} documents, so choose fewer days")
    return sorted(documents, key=lambda it: (it.entry.at_ms, it.entry.is_credit, it.entry.document))


def _document(shop: Shop, record: ShopRecord, number: int) -> Document:
    name = f"order {record.number}"
    try:
        return document_of(record, number, shop.require_customers().delivery(record))
    except NoDocumentError:
        raise NotFoundError(f"{name} has no such invoice or credit note") from None
    except CannotOpenError:
        raise RefusedError(f"the address of {name} was encrypted with another key: add it to DELIVERY_KEY") from None
