"""What an invoice or credit note says. No copy is stored, so it may use only facts that never change.

Its messages have the context "invoice", so that a new translation of another page changes no issued document.
"""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager

import msgspec
from msgspec.structs import replace

from utils.domain.delivery import Delivery
from utils.domain.entries import Entry, EntryKind, standing
from utils.domain.ledger import entries_of, is_simulated
from utils.domain.order import Confidential, QueuedOrder, Seller
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord
from utils.i18n.addresses import address_lines
from utils.i18n.display import display_title
from utils.i18n.translation import ENGLISH, pgettext, use_locale
from utils.storage.sealing import CannotOpenError


class NoDocumentError(Exception):
    """The order has no such entry, or the entry has no document."""


class Line(msgspec.Struct, frozen=True):
    """Amounts include tax. Only a book has a quantity and a unit price."""

    label: str
    cents: int
    quantity: int = 0
    unit_price_cents: int = 0


class Document(Confidential, frozen=True):
    """The lines add up to the entry's amount, which is negative in a credit note."""

    entry: Entry
    lines: tuple[Line, ...]
    # The entry of the document that this one credits or cancels.
    corrects: Entry | None
    order_number: str
    ordered_at_ms: int
    currency: str
    tax_percent: str
    shop_name: str
    seller: Seller
    # The name and the billing address. Empty for a sale at the counter, and after erasure.
    customer: tuple[str, ...]
    is_erased: bool
    is_test: bool

    @property
    def language(self) -> str:
        return self.seller.language or ENGLISH

    @property
    def title(self) -> str:
        with use_language_of(self.seller):
            return title_of(self.entry)


def use_language_of(seller: Seller) -> AbstractContextManager[None]:
    """An order without a stored language has English documents, even if its locale has a catalogue by now."""
    return use_locale(seller.locale if seller.language else ENGLISH)


def title_of(entry: Entry) -> str:
    """Returns the title in the current language, which may not be the document's own."""
    if entry.is_credit:
        return pgettext("invoice", "Credit note %(number)s", number=entry.document)
    return pgettext("invoice", "Invoice %(number)s", number=entry.document)


def document_of(record: OrderRecord, number: int, delivery: Delivery | None) -> Document:
    """Returns the document of the entry with this number. `delivery` is the record's, decrypted.

    Raises NoDocumentError, and CannotOpenError if the customer's data is needed and `delivery` is None.
    """
    entries, order = entries_of(record), record.order
    if not 1 <= number <= len(entries) or not entries[number - 1].document:
        raise NoDocumentError
    assert order is not None, "an order with entries has its content"
    assert order.terms is not None, "only an order with a bill gets document numbers"
    seller, has_customer = order.terms.seller or Seller(), order.terms.tender is None
    customer: list[str] = []
    with use_language_of(seller):
        lines = _lines(record, order, entries[:number])
        if has_customer and not record.is_erased:
            if delivery is None:
                raise CannotOpenError
            customer = address_lines(delivery.customer.name, delivery.billing_address or delivery.address)
    return Document(
        entry=entries[number - 1],
        lines=lines,
        corrects=_corrected(entries[:number]),
        order_number=order_number(record.position),
        ordered_at_ms=order.accepted_at_ms,
        currency=order.currency,
        tax_percent=order.tax_percent,
        shop_name=order.terms.shop_name,
        seller=seller,
        customer=tuple(customer),
        is_erased=has_customer and record.is_erased,
        is_test=is_simulated(record),
    )


def _corrected(entries: Sequence[Entry]) -> Entry | None:
    """Here and below, `entries` ends with the document's own entry."""
    if entries[-1].reverses:
        return entries[entries[-1].reverses - 1]
    return next((entry for entry in standing(entries[:-1]).values() if entry.kind is EntryKind.SALE), None)


def _lines(record: OrderRecord, order: QueuedOrder, entries: Sequence[Entry]) -> tuple[Line, ...]:
    entry = entries[-1]
    if entry.reverses:
        return _negated(_lines(record, order, entries[: entry.reverses]))
    charges = [
        Line(pgettext("invoice", "Delivery") if line.kind == "delivery" else line.label, line.cents)
        for line in order.amounts.lines
        if line.kind != "books" and line.cents
    ]
    if entry.kind is EntryKind.SALE:
        return (*_books(order, {item.title: item.quantity for item in order.items}), *charges)
    lines = _books(order, _refunded_copies(record, entries))
    # The owner can refund any amount for the copies, and a write-off lowers what there is to refund.
    rest_cents = -entry.amount_cents - sum(line.cents for line in lines)
    if not lines:
        lines = [Line(pgettext("invoice", "Refund"), rest_cents)]
    elif rest_cents == sum(line.cents for line in charges):
        lines += charges
    elif rest_cents:
        label = pgettext("invoice", "Further refund") if rest_cents > 0 else pgettext("invoice", "Not refunded")
        lines.append(Line(label, rest_cents))
    return _negated(lines)


def _refunded_copies(record: OrderRecord, entries: Sequence[Entry]) -> Mapping[str, int]:
    """Only the first credit note that names a refund lists its copies."""
    entry = entries[-1]
    if any((it.kind, it.reference) == (entry.kind, entry.reference) for it in standing(entries[:-1]).values()):
        return {}
    for refund in record.bill.refunds if record.bill else ():
        # After a reversal, a later refund can have the same id.
        if refund.refund_id == entry.reference and refund.requested_at_ms <= entry.at_ms:
            return refund.copies
    return {}


def _books(order: QueuedOrder, copies: Mapping[str, int]) -> list[Line]:
    return [
        Line(display_title(item), count * item.unit_price_cents, count, item.unit_price_cents)
        for item in order.items
        if (count := copies.get(item.title, 0))
    ]


def _negated(lines: Sequence[Line]) -> tuple[Line, ...]:
    return tuple(replace(line, cents=-line.cents, quantity=-line.quantity) for line in lines)
