"""What an invoice or credit note says. No copy is stored, so it may use only facts that never change.

Its messages have the context "invoice", so that a new translation of another page changes no issued document.
"""

from collections.abc import Iterable
from contextlib import AbstractContextManager

import msgspec

from bookstore.shop.rules.accounts.entry_lines import lines_of
from bookstore.shop.rules.accounts.ledger import entries_of, is_simulated
from bookstore.shop.rules.record.entries import Entry, EntryKind, EntryLine, LineKind, standing
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.delivery import Delivery
from utils.domain.order import IN_SHOP, BillTerms, Confidential, QueuedOrder, Seller
from utils.i18n import countries
from utils.i18n.translation import ENGLISH, pgettext, use_locale
from utils.storage.sealing import CannotOpenError
from utils.text.addresses import lines_in_country
from utils.text.display import display_title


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
    # See `BillTerms.edition`.
    edition: int = 0
    # The invoices for kept overpayments, which a credit note credits together with `corrects`.
    supplements: tuple[Entry, ...] = ()
    # The payments that had arrived when a sale was invoiced.
    payments: tuple[Entry, ...] = ()

    @property
    def is_sale(self) -> bool:
        return self.entry.kind is EntryKind.SALE and not self.entry.reverses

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


def document_of(record: ShopRecord, number: int, delivery: Delivery | None) -> Document:
    """Returns the document of the entry with this number. `delivery` is the record's, decrypted.

    Raises NoDocumentError, and CannotOpenError if the customer's data is needed and `delivery` is None.
    """
    entries = entries_of(record)
    order = record.order
    if not 1 <= number <= len(entries) or not entries[number - 1].document:
        raise NoDocumentError
    assert order is not None, "an order with entries has its content"
    assert order.terms is not None, "only an order with a bill gets document numbers"
    assert record.bill is not None, "an approved order with terms has a bill"

    entry = entries[number - 1]
    earlier = standing(entries[: number - 1]).values()
    parts = lines_of(order, record.bill, entries[:number])
    seller = order.terms.seller or Seller()
    is_counter_sale = order.terms.tender is not None
    shows_customer = not is_counter_sale and not record.is_erased
    with use_language_of(seller):
        lines = tuple(_line(order, order.terms, part, is_alone=len(parts) == 1) for part in parts)
        customer = _customer_lines(delivery, order.terms.edition) if shows_customer else ()
    return Document(
        entry=entry,
        lines=lines,
        corrects=entries[entry.reverses - 1] if entry.reverses else _sale(earlier),
        order_number=record.number,
        ordered_at_ms=order.accepted_at_ms,
        currency=order.currency,
        tax_percent=order.tax_percent,
        shop_name=order.terms.shop_name,
        seller=seller,
        customer=customer,
        is_erased=record.is_erased and not is_counter_sale,
        is_test=is_simulated(record),
        edition=order.terms.edition,
        supplements=_supplements(earlier),
        payments=_of_kind(earlier, EntryKind.PAYMENT),
    )


def _customer_lines(delivery: Delivery | None, edition: int) -> tuple[str, ...]:
    if delivery is None:
        raise CannotOpenError
    address = delivery.billing_address or delivery.address
    code = _country_code(address.country, edition) or ""
    lines = lines_in_country(code, delivery.customer.name, address, street_first=edition < 2, joins_number=edition >= 3)
    return tuple(lines)


def _sale(entries: Iterable[Entry]) -> Entry | None:
    return next((entry for entry in entries if entry.kind is EntryKind.SALE), None)


def _supplements(entries: Iterable[Entry]) -> tuple[Entry, ...]:
    write_offs = _of_kind(entries, EntryKind.WRITE_OFF)
    return tuple(entry for entry in write_offs if entry.document and not entry.is_credit)


def _of_kind(entries: Iterable[Entry], kind: EntryKind) -> tuple[Entry, ...]:
    return tuple(entry for entry in entries if entry.kind is kind)


def _line(order: QueuedOrder, terms: BillTerms, line: EntryLine, *, is_alone: bool) -> Line:
    if line.kind is LineKind.BOOK:
        item = next(item for item in order.items if item.book_key == line.name)
        return Line(display_title(item), line.cents, line.quantity, item.unit_price_cents)
    is_collected = terms.edition > 0 and terms.country == IN_SHOP
    labels = {
        LineKind.ADJUSTMENT: line.name,
        LineKind.DELIVERY: pgettext("invoice", "Collection fee") if is_collected else pgettext("invoice", "Delivery"),
        LineKind.GOODWILL: pgettext("invoice", "Goodwill"),
        LineKind.REFUND: pgettext("invoice", "Refund") if is_alone else pgettext("invoice", "Further refund"),
        LineKind.WITHHELD: pgettext("invoice", "Not refunded"),
        LineKind.CREDITED: pgettext("invoice", "Already credited"),
        LineKind.WRITE_OFF: pgettext("invoice", "Amount waived"),
        LineKind.OVERPAYMENT: pgettext("invoice", "Overpayment"),
        LineKind.CHARGEBACK: pgettext("invoice", "Charged back by the bank"),
    }
    return Line(labels[line.kind], line.cents)


def _country_code(text: str, edition: int) -> str | None:
    if edition >= 3:
        return countries.country_code(text)
    # This module is slow to import, and only old documents need it.
    from bookstore.shop.rules.old_formats import countries as old_countries  # noqa: PLC0415

    return old_countries.country_code(text)
