"""Decides which orders get a packing slip, and what each slip shows. It changes no order and writes no file."""

import contextlib
from collections.abc import Collection, Iterable, Sequence
from typing import Final

import msgspec
from markupsafe import Markup
from msgspec.structs import replace

from bookstore.shop.books import levels
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, ShopError
from bookstore.shop.fulfilment.clearance import check_clearance
from bookstore.shop.fulfilment.slips import Parcel, is_gift, render_sheets
from bookstore.shop.rules.accounts.ledger import country_of
from bookstore.shop.rules.orders.order_status import status_of
from bookstore.shop.rules.record.order_states import PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import due_cents, is_counter_sale
from bookstore.shop.storage import read_entries, samples
from utils.catalogue.details import BookDetails, decode, details_of
from utils.db_client.keys import details_key, stock_key
from utils.domain.delivery import Delivery
from utils.domain.order import IN_SHOP, PaymentMethod
from utils.i18n.translation import _, use_locale
from utils.settings.schema import ShopSettings
from utils.text.money_text import display_amount

# Two results of `hold_of`.
HELD: Final = "held by a notice"
WITHDRAWN: Final = "held by a withdrawal"
UNPAID: Final = "waiting for payment"
MISSING: Final = "a count did not find its copies. If they exist, count the book again"
WRONG_KEY: Final = "its address cannot be decrypted with this key"
# Parcels can be packed without authors and ISBNs, so the packer does not wait long for them.
_DETAILS_TIMEOUT_S: Final = 5.0


class Printout(msgspec.Struct, frozen=True):
    """`sheets` has the pick list and the slips of `records`, in that order.

    `without_slip` pairs every other order with the cause.
    """

    sheets: Markup
    records: Sequence[ShopRecord]
    without_slip: Sequence[tuple[ShopRecord, str]]
    # Empty unless the slips are incomplete.
    warning: str


def printout(
    shop: Shop,
    records: Iterable[ShopRecord],
    settings: ShopSettings | None = None,
    packing_list: str = "",
    *,
    logo_url: str = "",
    is_repeat: bool = False,
) -> Printout:
    """Renders the pick list and the slips, the most urgent first. Without `logo_url`, the sheets embed the logo.

    A parcel is often posted before it is marked, so an order that is not packed yet needs clearance for its slip.
    `is_repeat` says that the owner already has these slips.
    """
    customers = shop.require_customers()
    locale = (settings or ShopSettings()).locale
    records = list(records)
    unfillable = unfillable_orders(shop, records)
    unpacked = [record for record in records if not (is_repeat or record.ready or why_no_slip(record))]
    clearance = check_clearance(shop, unpacked)

    printed = {}
    parcels = []
    without_slip = []
    for record in records:
        cause = why_no_slip(record) or clearance.obstacle(record)
        if cause or record.order_id in unfillable:
            without_slip.append((record, cause or MISSING))
            continue
        delivery = customers.delivery(record)
        if delivery is None:
            without_slip.append((record, WRONG_KEY))
            continue
        printed[record.order_id] = record
        parcels.append(_parcel(record, delivery, locale))

    books, warning = _read_books(shop, _book_keys(printed.values()))
    parcels = _by_urgency(parcels)
    return Printout(
        sheets=render_sheets(packing_list, parcels, settings, books, logo_url),
        records=[printed[parcel.order.order_id] for parcel in parcels],
        without_slip=without_slip,
        warning=warning,
    )


def why_no_slip(record: ShopRecord) -> str:
    """Returns "" if the order is to be packed, or is packed and can get its slip again."""
    if record.is_test:
        return "it is a test order"
    if is_counter_sale(record):
        return "it is a counter sale"
    payment = record.payment
    if payment is PaymentState.REFUNDED:
        return "it was refunded"
    if not payment.is_standing:
        return f"it is {status_of(record)}"
    if payment is PaymentState.DUE and not (is_paid_on_collection(record) or record.is_ready):
        return f"it is {UNPAID}"
    if hold := hold_of(record):
        return f"it is {hold}"
    if not record.delivery:
        return "the customer's data was erased" if record.is_erased else "it has no address"
    return ""


def hold_of(record: ShopRecord) -> str:
    """Returns a text such as "held by a notice", or "" if nothing holds the order."""
    return next((f"held by a {hold.reason}" for hold in record.holds), "")


def is_for_collection(shop: Shop, record: ShopRecord) -> bool:
    """Without the key to the address, this can miss a prepaid order that an earlier version accepted."""
    if shop.customers and (delivery := shop.customers.delivery(record)):
        return delivery.collect
    return record.ready is not None or country_of(record) == IN_SHOP or is_paid_on_collection(record)


def unfillable_orders(shop: Shop, records: Iterable[ShopRecord]) -> set[str]:
    """Returns the ids of the orders that are known to lack a copy of a book in `records`.

    The first error ends the check, so that packing waits only once for a database that is down.
    """
    books = {stock_key(key): key for key in _book_keys(record for record in records if not record.is_sent)}
    found: set[str] = set()
    with contextlib.suppress(ShopError):
        for stock in read_entries(shop, books, levels.DISPLAY_TIMEOUT_S):
            if stock.missing:
                holders = levels.holders(shop, books[stock.key], stock.missing)
                found.update(holder.record.order_id for holder in holders if holder.missing)
    return found


def is_paid_on_collection(record: ShopRecord) -> bool:
    return record.order is not None and record.order.instrument.method is PaymentMethod.ON_COLLECTION


def _book_keys(records: Iterable[ShopRecord]) -> set[str]:
    """Returns the keys of the books in these orders, apart from refunded copies."""
    keys: set[str] = set()
    for record in records:
        keys.update(item.book_key for item in record.items_left)
    return keys


def _read_books(shop: Shop, keys: Collection[str]) -> tuple[dict[str, BookDetails], str]:
    """Returns the books' details and a warning. An order does not store authors and ISBNs."""
    books = {key: details_of(samples()[key]) for key in keys if key in samples()}
    book_keys = {details_key(key): key for key in keys}
    try:
        for entry in read_entries(shop, book_keys, _DETAILS_TIMEOUT_S):
            key = book_keys[entry.key]
            books[key] = decode(key, str(entry.value)) or BookDetails()
    except NotConfiguredError:
        pass
    except ShopError:
        return books, "The catalogue is unavailable, so the slips may lack authors and ISBNs."
    return books, ""


def _parcel(record: ShopRecord, delivery: Delivery, locale: str) -> Parcel:
    assert record.order is not None, "an approved order has its content"
    paid = ""
    bill = record.bill
    if bill is not None and (bill.is_paid or bill.received_cents) and not is_gift(delivery):
        refunds_cents = bill.received_cents - bill.refundable_cents
        paid = display_amount(bill.received_cents, record.currency, locale)
        if refunds_cents:
            refunds = display_amount(refunds_cents, record.currency, locale)
            with use_locale(locale):
                paid = _("%(paid)s, less refunds of %(refunds)s", paid=paid, refunds=refunds)
    due = display_amount(due_cents(record), record.currency, locale) if due_cents(record) else ""
    return Parcel(replace(record.order, items=record.items_left), delivery, record.number, paid, due)


def _by_urgency(parcels: list[Parcel]) -> list[Parcel]:
    """Groups the parcels by delivery option. The most expensive option is taken to be the fastest, and comes first."""
    charges: dict[str, int] = {}
    for order, delivery, *_rest in parcels:
        charges[delivery.shipping_method] = max(order.shipping_cents, charges.get(delivery.shipping_method, 0))

    def rank(parcel: Parcel) -> tuple[bool, int, str]:
        return parcel.delivery.collect, -charges[parcel.delivery.shipping_method], parcel.delivery.shipping_method

    return sorted(parcels, key=rank)
