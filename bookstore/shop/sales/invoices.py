"""Finds invoices and credit notes. utils/invoices renders them."""

from datetime import date
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError
from bookstore.shop.sales import orders
from bookstore.shop.sales.order_facts import day_start_ms
from utils.domain.ledger import entries_of, is_simulated
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord
from utils.invoices.document import Document, NoDocumentError, document_of
from utils.pb.fulfilment_pb2 import ListOrdersRequest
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
    orders.check_days(first_day, last_day)
    from_ms, before_ms = day_start_ms(first_day, time_zone), day_start_ms(last_day, time_zone, days_later=1)
    documents: list[Document] = []
    for record in orders._all(shop, ListOrdersRequest(entries_from_ms=from_ms, entries_before_ms=before_ms)):
        documents += (
            _document(shop, record, number)
            for number, entry in enumerate(entries_of(record), 1)
            if entry.document and from_ms <= entry.at_ms < before_ms and is_simulated(record) == simulated
        )
        if len(documents) > DOCUMENTS_MAX:
            raise InvalidInputError(f"these days have more than {DOCUMENTS_MAX:,} documents, so choose fewer days")
    return sorted(documents, key=lambda it: (it.entry.at_ms, it.entry.is_credit, it.entry.document))


def _document(shop: Shop, record: OrderRecord, number: int) -> Document:
    name = f"order {order_number(record.position)}"
    try:
        return document_of(record, number, shop.require_customers().delivery(record))
    except NoDocumentError:
        raise NotFoundError(f"{name} has no such invoice or credit note") from None
    except CannotOpenError:
        raise RefusedError(f"the address of {name} was encrypted with another key: add it to DELIVERY_KEY") from None
