"""Reads the price, stock and availability of an ONIX product record. The codes are from EDItEUR's code lists.

Dates are strings in the form YYYYMMDD.
"""

import itertools
import re
from collections.abc import Collection
from decimal import Decimal
from typing import Final
from xml.etree.ElementTree import Element

import msgspec

from bookstore.shop.book_lists.cells import BrokenCell, Cell
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.onix.tags import text, texts, with_code

FOR_SALE: Final = "for sale"
NOT_FOR_SALE: Final = "not for sale"

_SUPPLY: Final = "ProductSupply/SupplyDetail"
# The codes for retail prices including tax (ONIX code list 58), in order of preference: fixed price, importer's fixed
# price, agency price, recommended price.
_RETAIL_WITH_TAX: Final = ("04", "34", "42", "02")
_RETAIL_WITHOUT_TAX: Final = ("03", "33", "41", "01")
# ONIX code list 59 uses these codes for an unqualified price and a consumer price.
_FOR_CONSUMERS: Final = ("", "00", "05")
_AMOUNT: Final = re.compile(r"[0-9]{1,12}(\.[0-9]{1,12})?")
_COUNT: Final = re.compile(r"-?[0-9]{1,12}")
# In ONIX code list 215, these codes mean "less than", "not more than", "approximately" and "about". With such a code,
# the supplier may have fewer copies than it states.
_UNCERTAIN: Final = ("01", "02", "04", "05")

_DELETE: Final = "05"
_SALES_EMBARGO: Final = "02"
# In ONIX code list 64, these codes mean cancelled, forthcoming, postponed, withdrawn, recalled, or not sold in this
# form.
_STATUS_BARRED: Final = frozenset({"01", "02", "03", "11", "12", "13", "15", "16", "17", "18"})
# These codes mean that the publisher no longer supplies the book, for example because it is out of print. Another
# supplier may still have copies.
_STATUS_ENDED: Final = frozenset({"05", "06", "07", "08"})
_STATUS_ACTIVE: Final = "04"
# In ONIX code list 65, these codes mean available or temporarily out of stock.
_AVAILABLE: Final = frozenset({"20", "21", "22", "23", "30", "31", "32", "33"})
_AVAILABILITY_UNKNOWN: Final = frozenset({"", "97", "98", "99"})


class Price(msgspec.Struct, frozen=True):
    """`is_one_of_several` is True if the record has other consumer prices in the shop's currency."""

    amount: Cell = ""
    currency: str = ""
    is_one_of_several: bool = False

    @property
    def is_usable(self) -> bool:
        return isinstance(self.amount, Decimal) and self.amount > 0 and self.currency == shop_currency().code


class _Offer(msgspec.Struct, frozen=True):
    """A price in the record. `objection` says why the shop cannot charge it. The currency is checked separately."""

    amount: str
    currency: str
    kind: str
    objection: str


def price(record: Element, header: Element, today: str, *, needs_tax: bool = True) -> Price:
    """Returns today's consumer price. A price in another currency is returned only if none is in the shop's.

    If the record has only other kinds of price, the amount is a BrokenCell.
    """
    kinds = _RETAIL_WITH_TAX if needs_tax else _RETAIL_WITH_TAX + _RETAIL_WITHOUT_TAX
    elements = record.findall(f"{_SUPPLY}/Price")
    offers = [_offer(each, header, today, kinds) for each in elements if text(each, "PriceAmount")]
    if not offers:
        return Price()
    own = shop_currency().code
    offers = [offer for offer in offers if offer.currency == own] or offers
    if valid := [offer for offer in offers if not offer.objection]:
        best = min(valid, key=lambda offer: kinds.index(offer.kind))
        amounts = {Decimal(offer.amount) for offer in valid if offer.currency == own}
        return Price(Decimal(best.amount), best.currency, len(amounts) > 1)
    nearest = min(offers, key=lambda offer: offer.kind not in _RETAIL_WITH_TAX)
    reason = f"{nearest.objection}: the ONIX record has no current consumer price that includes tax"
    return Price(BrokenCell(f"{nearest.amount} {nearest.currency}".strip(), reason))


def _offer(element: Element, header: Element, today: str, kinds: Collection[str]) -> _Offer:
    amount = text(element, "PriceAmount")
    currency = (text(element, "CurrencyCode") or text(header, "DefaultCurrencyCode")).upper()
    kind = text(element, "PriceType") or text(header, "DefaultPriceType")
    first_day, last_day = _validity(element)
    objections = {
        "is not an amount": not _AMOUNT.fullmatch(amount),
        "has no currency": not currency,
        "has no price type": not kind,
        "excludes tax": kind in _RETAIL_WITHOUT_TAX and kind not in kinds,
        "is a trade or special price": kind not in kinds or _has_conditions(element),
        "is a future price": first_day > today,
        "has expired": last_day < today,
    }
    return _Offer(amount, currency, kind, next((reason for reason, applies in objections.items() if applies), ""))


def _has_conditions(element: Element) -> bool:
    return (
        text(element, "PriceQualifier") not in _FOR_CONSUMERS
        or text(element, "PricePer") not in ("", "00")
        or text(element, "MinimumOrderQuantity") not in ("", "0", "1")
        or any(text(each, "PriceConditionType") != "00" for each in element.findall("PriceCondition"))
    )


def _validity(element: Element) -> tuple[str, str]:
    """Returns the first and the last day on which a price applies.

    In ONIX code list 173, 14 marks a start date, 15 an end date and 24 a period.
    """
    first = last = ""
    for each in element.findall("PriceDate"):
        role, date = text(each, "PriceDateRole"), _date(each)
        if role == "14":
            first = date
        elif role == "15":
            last = date
        elif role == "24":
            first, last = date[: len(date) // 2], date[len(date) // 2 :]
    # A date may have a time, or may consist of only a year or a month.
    return first[:8], last[:8].ljust(8, "9")


def _date(element: Element) -> str:
    return text(element, "Date").replace("-", "")


def copies(record: Element) -> Cell:
    """Returns the number of copies held by the first supplier that reports its stock.

    Stock is not summed across suppliers, because a record often repeats the same supplier for several markets.
    """
    for supply in record.findall(_SUPPLY):
        if counts := [count for count in texts(supply, "Stock/OnHand") if count]:
            if invalid := [count for count in counts if not _COUNT.fullmatch(count)]:
                return BrokenCell(invalid[0], "is not a number of copies")
            # A negative count means that the supplier has more orders than copies.
            total = max(0, sum(map(int, counts)))
            if total and any(map(_is_uncertain, supply.findall("Stock"))):
                return BrokenCell(str(total), "is only an estimate of the stock, according to the ONIX record")
            return Decimal(total)
    return ""


def _is_uncertain(stock: Element) -> bool:
    """A Proximity element qualifies the count that precedes it."""
    return any(
        (count.tag, following.tag) == ("OnHand", "Proximity") and (following.text or "").strip() in _UNCERTAIN
        for count, following in itertools.pairwise(stock)
    )


def status(record: Element, today: str) -> str:
    """Returns FOR_SALE, NOT_FOR_SALE, or "" if the record does not say."""
    publishing = text(record, "PublishingDetail/PublishingStatus")
    embargoes = [
        *with_code(record.findall("PublishingDetail/PublishingDate"), "PublishingDateRole", _SALES_EMBARGO),
        *with_code(record.findall(f"{_SUPPLY}/SupplyDate"), "SupplyDateRole", _SALES_EMBARGO),
    ]
    is_under_embargo = any(_date(each)[:8] > today for each in embargoes)
    if text(record, "NotificationType") == _DELETE or publishing in _STATUS_BARRED or is_under_embargo:
        return NOT_FOR_SALE
    if availability := set(texts(record, f"{_SUPPLY}/ProductAvailability")) - _AVAILABILITY_UNKNOWN:
        return FOR_SALE if availability & _AVAILABLE else NOT_FOR_SALE
    if publishing in _STATUS_ENDED:
        return NOT_FOR_SALE
    return FOR_SALE if publishing == _STATUS_ACTIVE else ""
