"""Sums the entries of the ledger, and names them for the shop's owner.

An entry counts on its own day, so the sums of days that have ended never change. Days are in `time_zone`, which
defaults to this machine's.
"""

from collections.abc import Sequence
from datetime import date
from typing import Final

from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError, UnavailableError
from bookstore.shop.sales.order_facts import day_start_ms
from bookstore.shop.sales.orders import FULFILMENT_TIMEOUT_S, check_days
from utils.domain.entries import BY_HAND, Entry, EntrySum
from utils.domain.order import IN_SHOP, PaymentMethod, Tender
from utils.i18n.countries import country_name
from utils.pb.fulfilment_pb2 import SumSalesRequest
from utils.rpc.mirror import struct_from_proto

_METHODS: Final[dict[str, str]] = {
    PaymentMethod.CARD: "Card (test)",
    PaymentMethod.BANK_TRANSFER: "Bank transfer (test)",
    PaymentMethod.STRIPE: "Stripe",
    PaymentMethod.PREPAYMENT: "Bank transfer",
    PaymentMethod.ON_COLLECTION: "Pay on collection",
    Tender.CASH: "Cash",
    Tender.TERMINAL: "Card terminal",
    BY_HAND: "Outside Stripe",
}


def kind_label(entry: Entry) -> str:
    """Returns a word in lower case, such as "sale", "write-off" or "reversal"."""
    return "reversal" if entry.reverses else entry.kind.value


def method_label(method: str) -> str:
    """Names a PaymentMethod, a Tender, or the method of an entry."""
    return _METHODS.get(method, method)


def country_label(country: str) -> str:
    """Names the country of an EntrySum, or the result of `ledger.country_of`."""
    return {IN_SHOP: "In the shop", "": "Not recorded"}.get(country) or country_name(country)


def entry_sums(shop: Shop, first_day: date, last_day: date, time_zone: str = "") -> list[EntrySum]:
    """Returns the sums of real and of simulated entries. Both days are included.

    Raises UnavailableError if the sums might lack an order.
    """
    check_days(first_day, last_day)
    return _sums(shop, [day_start_ms(first_day, time_zone), day_start_ms(last_day, time_zone, days_later=1)])


def _sums(shop: Shop, boundaries_ms: Sequence[int]) -> list[EntrySum]:
    request = SumSalesRequest(boundaries_ms=boundaries_ms)
    try:
        response = shop.run(shop.fulfilment.SumEntries, request, timeout=FULFILMENT_TIMEOUT_S)
    except ShopError as error:
        if error.code == "unimplemented":
            raise UnavailableError("totals are available once all parts of the shop have been upgraded") from error
        raise
    return [struct_from_proto(one, EntrySum) for one in response.sums]
