"""Checks a shop against the rules in duties.toml. The result is a reminder, and never legal advice."""

import functools
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from importlib import resources
from typing import Final, Literal
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import msgspec
from babel.core import get_global
from babel.lists import format_list

from bookstore.shop import owner_money
from bookstore.shop.books.publishers import BooksByPublisher
from bookstore.shop.errors import ShopError
from utils.i18n.countries import country_name
from utils.settings.charges import options_serving
from utils.settings.country import home_country
from utils.settings.schema import EVERYWHERE, ShopSettings

DISCLAIMER: Final = "These checks are not legal advice. No lawyer has checked them, and other rules may apply to you."
Check = Literal[
    "country", "tax_number", "tax_note", "time_zone", "texts", "notice", "publishers", "delivery_price", "till"
]  # fmt: skip
_LEGAL_TEXTS: Final = {"legal_notice": "legal notice", "returns": "returns policy", "privacy": "privacy policy"}


class Minimum(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The lowest price of delivery, from this total of the books until that of the next minimum."""

    from_cents: int
    cents: int


class DutyRule(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    check: Check
    asks: str
    source: str = ""
    # Both list countries, regions or EVERYWHERE. A shop's customers are at home, and wherever it delivers.
    shops_in: tuple[str, ...] = ()
    customers_in: tuple[str, ...] = ()
    if_taxed: bool = False
    currency: str = ""
    minimums: tuple[Minimum, ...] = ()


class _Table(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    regions: Mapping[str, tuple[str, ...]]
    rules: tuple[DutyRule, ...]


TABLE: Final = msgspec.toml.decode(resources.files(__package__).joinpath("duties.toml").read_bytes(), type=_Table)
_NO_COUNTRY: Final = DutyRule(
    "country", "The shop checks the rules of your country, and of those to which you deliver."
)


class Duty(msgspec.Struct, frozen=True):
    rule: DutyRule
    # What the shop lacks, as sentences. It is empty if the rule is met, and None if the catalogue is unavailable.
    gap: str | None

    @property
    def is_met(self) -> bool | None:
        return None if self.gap is None else not self.gap

    @property
    def warning(self) -> str:
        source = f" Source: {self.rule.source}." if self.rule.source else ""
        return f"{self.gap or 'Your books cannot be checked now.'} {self.rule.asks}{source}"


def duties(settings: ShopSettings, books: Callable[[], BooksByPublisher]) -> list[Duty]:
    """Returns the duties that apply, whether or not they are met. `books` is called only if a rule needs it."""
    if not (home := home_country(settings)):
        return [Duty(_NO_COUNTRY, "The settings do not say in which country your shop is.")]
    found: dict[Check, Duty] = {}
    for rule in TABLE.rules:
        if rule.check not in (*found, "till") and _applies(rule, settings, home):
            found[rule.check] = Duty(rule, _gap(rule, settings, home, books))
    return list(found.values())


def till_warning(settings: ShopSettings) -> str:
    """No setting makes the counter a certified till, so this is a warning, and not a step that can be done."""
    home = home_country(settings) or ""
    rule = next((rule for rule in TABLE.rules if rule.check == "till" and _applies(rule, settings, home)), None)
    return Duty(rule, "The counter is not a certified till.").warning if rule else ""


def warnings(before: ShopSettings, after: ShopSettings, books: Callable[[], BooksByPublisher]) -> list[str]:
    """Returns the unmet duties of a shop that goes live, or those that a change adds in a live shop."""
    if not after.is_live:
        return []
    books = functools.cache(books)
    known = {duty.rule.check for duty in duties(before, books) if not duty.is_met} if before.is_live else set()
    unmet = [duty.warning for duty in duties(after, books) if not duty.is_met and duty.rule.check not in known]
    if (till := till_warning(after)) and not (before.is_live and till_warning(before)):
        unmet.append(till)
    return [*unmet, DISCLAIMER] if unmet else []


def _countries(listed: Iterable[str]) -> list[str]:
    return [country for each in listed for country in TABLE.regions.get(each, (each,))]


def _applies(rule: DutyRule, settings: ShopSettings, home: str) -> bool:
    if rule.if_taxed and not any(map(Decimal, (settings.tax.standard_percent, *settings.tax.by_country.values()))):
        return False
    if rule.check == "tax_note" and Decimal(settings.tax.percent_for(home)):
        return False
    return bool({home, EVERYWHERE} & set(_countries(rule.shops_in + rule.customers_in))) or any(
        not option.collect
        for country in _countries(rule.customers_in)
        for option in options_serving(settings.delivery, country)
    )


def _gap(rule: DutyRule, settings: ShopSettings, home: str, books: Callable[[], BooksByPublisher]) -> str | None:
    match rule.check:
        case "tax_number" if not settings.tax.number:
            return "Your invoices have no tax number, and an issued invoice cannot be changed."
        case "tax_note" if not settings.tax.note:
            return "Your invoices show no tax, and do not say why."
        case "texts" if missing := [name for key, name in _LEGAL_TEXTS.items() if not getattr(settings.texts, key)]:
            return f"Your shop has no {format_list(missing, style='or', locale='en_GB')}."
        case "time_zone":
            return _time_zone_gap(settings.time_zone, home)
        case "notice" if not settings.notice.image:
            return "Your checkout shows no notice with an image."
        case "publishers":
            try:
                return _publishers_gap(settings, books())
            except ShopError:
                return None
        case "delivery_price":
            return _delivery_gap(rule, settings)
    return ""


def _time_zone_gap(zone: str, home: str) -> str:
    """A zone of another country is accepted if its clocks show the same time."""
    usual: Sequence[str] = get_global("territory_zones").get(home, ())
    if not zone:
        return "Your shop has no time zone."
    if usual and _offsets(zone) not in map(_offsets, usual):
        return f"The time in {zone} is not that of {country_name(home)}."
    return ""


def _offsets(zone: str) -> list[timedelta | None]:
    """Returns the offsets from UTC in this year's winter and summer."""
    try:
        return [datetime(datetime.now(UTC).year, month, 15, tzinfo=ZoneInfo(zone)).utcoffset() for month in (1, 7)]
    except ZoneInfoNotFoundError:
        # CLDR has some old names, which not every system's time zone database has.
        return []


def _publishers_gap(settings: ShopSettings, books: BooksByPublisher) -> str:
    gaps = []
    if missing := books.without_address(settings):
        more = f" and {len(missing) - 3:,} more" if len(missing) > 3 else ""
        gaps.append(f"These publishers have no addresses: {'; '.join(missing[:3])}{more}.")
    if count := books.without_publisher:
        gaps.append(f"{count:,} {'book on sale has' if count == 1 else 'books on sale have'} no publisher.")
    return " ".join(gaps)


def _delivery_gap(rule: DutyRule, settings: ShopSettings) -> str:
    # Amounts are never converted, so in another currency only free delivery is known to be too cheap.
    minimums = rule.minimums if settings.currency == rule.currency else (Minimum(0, 1),)
    for country in _countries(rule.customers_in):
        for option in (each for each in options_serving(settings.delivery, country) if not each.collect):
            # The price and the minimum change only at these totals, and one book is the cheapest parcel.
            totals = {option.free_from_cents or 0, option.flat_from_cents or 0, *(each.from_cents for each in minimums)}
            for total in sorted(totals):
                least = [each.cents for each in minimums if each.from_cents <= total]
                if least and (cents := option.cents_for(total, 1)) < least[-1]:
                    price = f"costs {owner_money.amount(cents, settings.currency)}" if cents else "is free"
                    since = f" from {owner_money.amount(total, settings.currency)}" if total else ""
                    return f"“{option.name}” to {country_name(country)} {price}{since}."
    return ""
