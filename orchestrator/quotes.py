"""Tells a customer what a basket would cost with each delivery option. A quote orders nothing."""

from collections.abc import Callable, Mapping
from typing import Any

from orchestrator.api.responses import amounts_response
from orchestrator.api.schemas import parse_quote
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.model.problems import RequestInvalid
from orchestrator.pricing import check_currency, price_items
from utils.settings.charges import charges_for, items_cents
from utils.settings.schema import ShopSettings


def quote(body: Mapping[str, Any], books: BookFinder, current_settings: Callable[[], ShopSettings]) -> dict[str, Any]:
    """Returns the response body of POST /quote. Raises RequestInvalid, BookAmbiguous, ComponentUnavailable."""
    settings = current_settings()
    request = parse_quote(body, settings)
    priced = price_items(request.items, books, is_live=settings.is_live)
    check_currency(settings.currency, current_settings)
    if priced.unknown_titles:
        raise RequestInvalid.about("/items", "book_unknown", "The basket has a book that we do not sell.")
    options = []
    for option in request.options:
        amounts = charges_for(priced.items, option, request.country, settings)
        totals = {"totalCents": amounts.total_cents, "taxPercent": amounts.tax_percent or "0"}
        terms = {"name": option.name, "collect": option.collect, "time": option.time}
        options.append({**terms, "freeFromCents": option.free_from_cents, **amounts_response(amounts), **totals})
    return {"currency": settings.currency, "itemsCents": items_cents(priced.items), "options": options}
