"""Describes a list's heading, filters and pages for its template, in the current language."""

import functools
from collections.abc import Callable, Mapping
from typing import Final

import msgspec
from babel import Locale
from babel.numbers import format_decimal

from orchestrator.catalogue.index.facets import NEW, Facet, key_of
from orchestrator.storefront.book_lists import ListPage
from orchestrator.storefront.book_markup import language_name
from utils.i18n.translation import _, pgettext
from utils.settings.schema import ShopSettings
from utils.text.editions import english_term, term_text
from utils.text.money_text import display_amount


class Option(msgspec.Struct, frozen=True):
    """A link that switches a filter on or off."""

    # Identifies the link from one list to the next, so that scripts can keep the focus on it.
    key: str
    label: str
    path: str
    count: int
    is_chosen: bool


def _options(page: ListPage, shop: ShopSettings) -> dict[str, list[Option]]:
    """Returns the options of each facet, of "price" and of "stock"."""
    address, counts = page.address, page.found.counts
    options: dict[str, list[Option]] = {}
    for facet, choices in counts.choices.items():
        # A facet is no use if all books have its only value.
        is_useless = len(choices) == 1 and not choices[0].is_chosen and choices[0].count == page.found.total
        options[facet.value] = [
            Option(
                f"{facet}:{key_of(facet, choice.value)}",
                _label(facet, choice.value),
                address.toggled(facet, choice.value).path,
                choice.count,
                choice.is_chosen,
            )
            for choice in ([] if is_useless else choices)
        ]
    in_stock = address.query.in_stock
    stock = Option("stock", _("In stock"), address.changed(in_stock=not in_stock).path, counts.in_stock, in_stock)
    return {**options, "price": _price_options(page, shop), "stock": [stock]}


def _price_options(page: ListPage, shop: ShopSettings) -> list[Option]:
    """Returns the chosen range, if there is one, and the round limits."""
    chosen = page.address.query.min_cents, page.address.query.max_cents
    counts: dict[tuple[int | None, int | None], int] = {
        (None, limit): count for limit, count in page.found.counts.up_to.items()
    }
    if chosen != (None, None):
        counts[chosen] = page.found.total
    options = []
    for (low, high), count in counts.items():
        is_chosen = (low, high) == chosen
        address = page.address.changed(min_cents=None, max_cents=None if is_chosen else high)
        options.append(Option(f"price:{low}:{high}", _price_label(low, high, shop), address.path, count, is_chosen))
    return options


def _price_label(min_cents: int | None, max_cents: int | None, shop: ShopSettings) -> str:
    low, high = (display_amount(cents or 0, shop.currency, shop.locale) for cents in (min_cents, max_cents))
    if min_cents is None:
        return _("Up to %(amount)s", amount=high)
    return _("From %(amount)s", amount=low) if max_cents is None else _("%(low)s to %(high)s", low=low, high=high)


def _label(facet: Facet, value: str) -> str:
    if facet is Facet.AUTHOR:
        return value
    if facet is Facet.LANGUAGE:
        value = language_name(value)
    elif facet is Facet.CONDITION and key_of(facet, value) == NEW:
        value = pgettext("book condition", "New")
    elif facet is not Facet.SUBJECT:
        value = term_text(english_term(facet, value) or value)
    # A name such as "iOS" keeps its spelling.
    return value.capitalize() if value.islower() else value


def _heading(page: ListPage) -> str:
    query = page.address.query
    if query.text:
        return _("Results for “%(text)s”", text=page.found.corrected or query.text)
    chosen = [
        (facet, choice.value)
        for facet in (Facet.AUTHOR, Facet.SUBJECT)
        for choice in page.found.counts.choices[facet]
        if choice.is_chosen
    ]
    if len(chosen) == 1:
        facet, value = chosen[0]
        return _("Books by %(author)s", author=value) if facet is Facet.AUTHOR else _label(facet, value)
    return _("Books") if query.is_filtered else _("All books")


def _page_numbers(page: ListPage) -> list[int]:
    """Returns the first and the last page, the current one, and its neighbours."""
    current = page.address.page
    return sorted({1, *range(max(1, current - 1), min(page.last_page, current + 1) + 1), page.last_page})


def _number(count: int, shop: ShopSettings) -> str:
    return format_decimal(count, locale=_locale(shop.locale))


@functools.lru_cache(maxsize=1)
def _locale(tag: str) -> Locale:
    """A page has over a hundred counts, and parsing is slow."""
    return Locale.parse(tag, sep="-")


FILTERS: Final[Mapping[str, Callable[..., object]]] = {
    "filter_options": _options,
    "list_heading": _heading,
    "page_numbers": _page_numbers,
    "grouped_number": _number,
}
