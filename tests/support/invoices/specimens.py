"""Orders whose documents use every rule and every table that printing depends on."""

import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import pycountry
from msgspec.structs import replace

from bookstore.shop.rules.record.bill import Bill, BillRefund
from bookstore.shop.rules.record.entries import LOST_DISPUTE, Entry, EntryKind, EntryLine, LineKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.invoices.printer import Specimen
from utils.domain.amounts import AmountLine
from utils.domain.order import (
    IN_SHOP,
    Address,
    BillTerms,
    PaymentInstrument,
    PaymentMethod,
    PricedItem,
    QueuedOrder,
    Seller,
    Tender,
)
from utils.domain.order_result import OrderState
from utils.i18n.countries import CODES, country_name
from utils.i18n.translation import catalogue

DUBLIN = Address("1 Main St", "Dublin", "", "D04 V2N9", "Ireland (Eire)")
_TRANSLATED = ("de", "es", "fr")
_MAIN_LOCALES = ("en-GB", "de-DE", "es-ES", "fr-FR")
_OTHER_LOCALES = (
    "", "en-US", "en-IE", "en-AU", "en-CA", "en-IN", "de-AT", "de-CH", "es-MX", "es-AR", "fr-BE", "fr-CA", "fr-CH",
    "it-IT", "nl-NL", "pl-PL", "pt-BR", "sv-SE", "et-EE", "ja-JP", "ar-EG",
)  # fmt: skip
# 31 December 2024, 23:30 UTC, which is the next year in the seller's time zone.
_AT_MS = 1_735_687_800_000
_MONTH_MS = 31 * 86_400_000
_SALE = Entry(EntryKind.SALE, _AT_MS, 1_234_567, 64_361, document="INV-1")
_SHAPES = (
    Address("Long Road", "Town", "Shire", "1234", "", street2="12a"),
    Address("5 Long Road", "Tówn", "town", "L-1234", "", street2="Acme Ltd"),
    Address("千代田1-1", "千代田区", "東京都", "100-0001", "", street2="さくらビル"),
    Address("Long Road", "Singapore", "", "", ""),
)
_SECOND_LINES = (
    "", " 7 ", "12 B", "12ab", "Nr. 3-5", "No 3", "nº 4", "7/2/14", "3–5", "4/a", "12, 3º", "3 bis", "3ter", "1234",
    "12345", "12345678", "Flat 2", "#4",
)  # fmt: skip
_TYPED_COUNTRIES = (
    "", "Atlantis", "Ireland", "Congo", "Korea", "China", "France", "U.K.", "USA", "Georgia", "Jersey", "Niemcy",
    " ДАНИЯ ", "Oesterreich", "the Netherlands", "St Kitts & Nevis", "Republic of China", "Kingdom of Spain",
    "Hong Kong SAR", "Mexico City", "Jersey City", "Mỹ", "N/A",
)  # fmt: skip
REMARKS = (
    "", " (Eire)", " (DRC)", " (Northern)", " (North)", " (Republic of)", " (Taiwan)", " (Tahiti)", " (Yorkshire)",
    " (Channel Islands)", " (Cork)", " (Ulster)", " (mainland)", " (+353)", " (UK)", " (US)", " (EU) (Europe)",
)  # fmt: skip


def sale(edition: int, locale: str = "en-GB", **order_fields: Any) -> ShopRecord:
    language = locale.partition("-")[0]
    seller = Seller(
        address="Moor & Sons\n2 Fell Road",
        email="shop@moor.example",
        tax_number="GB 123",
        locale=locale,
        time_zone="Europe/Berlin" if locale else "",
        language=language if language in _TRANSLATED else "",
        note="Thank you." if edition >= 2 else "",
    )
    order = QueuedOrder(
        order_id="1" * 32,
        items=(PricedItem("Emma", 3, 411_489),),
        shipping_cents=300,
        amount_cents=_SALE.amount_cents,
        instrument=PaymentInstrument(PaymentMethod.PREPAYMENT, "", ""),
        accepted_at_ms=_AT_MS,
        currency="EUR",
        tax_percent="5.5",
        terms=BillTerms(shop_name="Moor & Sons", seller=seller, edition=edition),
        adjustments=(AmountLine("discount", "Voucher", -200),),
    )
    refunds = tuple(BillRefund(refund_id=name, amount_cents=1, copies={"Emma": 1}) for name in ("less", "more"))
    return ShopRecord(
        order_id=order.order_id,
        state=OrderState.APPROVED,
        position=1_234,
        fingerprint=b"",
        order=replace(order, **order_fields),
        bill=Bill(refunds=refunds),
        entries=(_SALE,),
    )


def _with_terms(record: ShopRecord, **fields: Any) -> ShopRecord:
    return replace(record, order=replace(record.order, terms=replace(record.order.terms, **fields)))


def _every_entry(edition: int) -> tuple[Entry, ...]:
    """The amounts need not add up, because printing does not check them."""
    methods = ("stripe", "terminal", "prepayment", "onCollection", "cash")
    entries = [Entry(EntryKind.PAYMENT, amount_cents=100, method=method) for method in methods]
    entries += [
        Entry(EntryKind.PAYMENT, amount_cents=100, method="prepayment", arrived_at_ms=_AT_MS),
        _SALE,
        Entry(EntryKind.SALE, amount_cents=-_SALE.amount_cents, reverses=7, document="CN-1"),
        replace(_SALE, supplied_at_ms=_AT_MS, document="INV-2"),
        Entry(EntryKind.CANCELLATION, amount_cents=-500, tax_cents=-26, document="CN-2"),
        Entry(EntryKind.CANCELLATION, amount_cents=500, tax_cents=26, reverses=10, document="INV-3"),
        Entry(EntryKind.CANCELLATION, amount_cents=-400_000, reference="less", document="CN-3"),
        Entry(EntryKind.CANCELLATION, amount_cents=-500_000, reference="more", document="CN-4"),
    ]
    # Release 0.4 had no documents of these kinds.
    if edition:
        lines = (EntryLine(LineKind.GOODWILL, -300), EntryLine(LineKind.CREDITED, 100))
        entries += [
            Entry(EntryKind.WRITE_OFF, amount_cents=50, document="INV-4"),
            Entry(EntryKind.WRITE_OFF, amount_cents=-50, document="CN-5"),
            Entry(EntryKind.WRITE_OFF, amount_cents=-50, reference=LOST_DISPUTE, document="CN-6"),
            Entry(EntryKind.CANCELLATION, amount_cents=-200, lines=lines, document="CN-7"),
        ]
    return tuple(replace(entry, at_ms=_AT_MS + month * _MONTH_MS) for month, entry in enumerate(entries))


def _in_full(record: ShopRecord) -> Specimen:
    return Specimen(record, [replace(DUBLIN, country="IE")])


def wording(edition: int) -> Iterator[Specimen]:
    for locale in _MAIN_LOCALES:
        record = sale(edition, locale)
        yield _in_full(replace(_with_terms(record, is_practice=True), entries=_every_entry(edition)))
        yield _in_full(_with_terms(record, country=IN_SHOP, tender=Tender.CASH))
        yield _in_full(replace(sale(edition, locale, tax_percent=""), erased_index=1))
        yield _in_full(_with_terms(record, seller=Seller(locale=locale)))


def book_terms(edition: int) -> Iterator[Specimen]:
    """The terms come from the catalogues, because a new one would translate a title that was issued in English."""
    for language in _TRANSLATED:
        terms = sorted(it.id for it in catalogue(language) if it.context in ("book format", "book condition"))
        items = tuple(PricedItem(term, 1, 100, label=f"Emma (2) ({term.lower()}, Signed)") for term in terms)
        yield _in_full(sale(edition, language, items=items))


def locales(edition: int, tags: Iterable[str] = _OTHER_LOCALES) -> Iterator[Specimen]:
    for locale in tags:
        yield _in_full(sale(edition, locale, currency="USD"))


def currencies(edition: int) -> Iterator[Specimen]:
    for currency in sorted(it.alpha_3 for it in pycountry.currencies):
        yield _in_full(sale(edition, currency=currency))


def address_layouts(edition: int) -> Iterator[Specimen]:
    """Each shape has another language, so these also print every name of every country."""
    for shape, locale in zip(_SHAPES, _MAIN_LOCALES, strict=True):
        yield Specimen(sale(edition, locale), [replace(shape, country=code) for code in ("Atlantis", *sorted(CODES))])
    parts = itertools.product(("Long Road", "5 Long Road", "Long Road 5"), _SECOND_LINES, ("DE", "FR"))
    addresses = [replace(DUBLIN, street=street, street2=second, country=code) for street, second, code in parts]
    yield Specimen(sale(edition), addresses)


def typed_countries(edition: int, more_names: Iterable[str] = ()) -> Iterator[Specimen]:
    names = [name + remark for name, remark in itertools.product(_TYPED_COUNTRIES, REMARKS)]
    names += [f"{country_name(code)} (at home)" for code in sorted(CODES)]
    yield Specimen(sale(edition), [replace(DUBLIN, country=name) for name in (*names, *more_names)])


TOPICS: tuple[Callable[[int], Iterator[Specimen]], ...] = (
    wording,
    book_terms,
    locales,
    currencies,
    address_layouts,
    typed_countries,
)
