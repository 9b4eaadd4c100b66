"""Dates, times, tax rates and ordered books, as customers read them."""

import re
from datetime import UTC, datetime, tzinfo

from babel import Locale
from babel.dates import format_date, format_datetime, get_timezone_name
from babel.numbers import get_decimal_symbol

from utils.domain.order import OrderItem, PricedItem
from utils.i18n.translation import names_locale
from utils.text.editions import term_text


def display_date(at_ms: int, zone: tzinfo | None, locale: str) -> str:
    """Returns "1 July 2026". Without a zone, it is this machine's date. `locale` is a language tag."""
    return format_date(_local(at_ms, zone).date(), "long", Locale.parse(locale, sep="-"))


def display_time(at_ms: int, zone: tzinfo, locale: str) -> str:
    """Returns "1 July 2026, 00:30:00 (UTC+01:00)". An offset is exact, while several zones share an abbreviation."""
    local, language = _local(at_ms, zone), Locale.parse(locale, sep="-")
    time, offset = format_datetime(local, language.time_formats["medium"], locale=language), f"{local:%z}"
    return f"{display_date(at_ms, zone, locale)}, {time} (UTC{offset[:3]}:{offset[3:5]})"


def display_deadline(at_ms: int, zone: tzinfo, locale: str) -> str:
    """Returns "1 July 2026, 00:30 BST". The seconds are dropped, so the time shown is never too late."""
    local, language = _local(at_ms, zone), Locale.parse(locale, sep="-")
    time = format_datetime(local, language.time_formats["short"], locale=language)
    # A language abbreviates only the zones that its speakers know, and some zones have only an offset.
    names = (get_timezone_name(local, "short", locale=language), f"{local:%Z}")
    zone_name = next(filter(str.isalpha, names), f"UTC{local:%Z}")
    return f"{display_date(at_ms, zone, locale)}, {time} {zone_name}"


def display_rate(percent: str) -> str:
    """Writes a number such as "5.5" with the decimal sign of the current language."""
    return percent.replace(".", get_decimal_symbol(names_locale()))


def display_title(item: OrderItem | PricedItem) -> str:
    """Returns "Emma (Paperback, Used - Good)", with the format and the condition in the current language.

    An order stores them only as the end of the item's label.
    """
    if edition := re.fullmatch(r"(.*) \(([^()]*)\)", item.label):
        return f"{edition[1]} ({', '.join(map(term_text, edition[2].split(', ')))})"
    return item.display_title


def _local(at_ms: int, zone: tzinfo | None) -> datetime:
    return datetime.fromtimestamp(at_ms / 1_000, UTC).astimezone(zone)


def english_locale(locale: str) -> str:
    """Returns the locale for dates in the owner's texts, which are English whatever customers read."""
    return locale if locale.partition("-")[0] == "en" else "en-GB"
