"""Turns the items of a request into the priced items of an order."""

from collections.abc import Callable, Sequence

import msgspec

from orchestrator.api.schemas import field_invalid
from orchestrator.catalogue.book_finder import BookFinder
from orchestrator.catalogue.index.catalogue import CatalogueEntry
from orchestrator.model.problems import ComponentUnavailable
from orchestrator.model.stages import RequestedItem
from utils.catalogue.order_items import priced_item
from utils.db_client.keys import LAB_EDITION
from utils.domain.lab_orders import is_lab_key
from utils.domain.order import QUANTITY_MAX, TITLE_LENGTH_MAX, OrderItem, PricedItem
from utils.settings.schema import ShopSettings


class PricedItems(msgspec.Struct, frozen=True):
    """See PricedCheckout for the documentation of these fields."""

    requested: tuple[OrderItem, ...]
    items: tuple[PricedItem, ...]
    unknown_titles: tuple[str, ...]
    # Whether the only item is a book of the lab.
    is_lab_book: bool = False


def price_items(items: Sequence[RequestedItem], books: BookFinder, *, is_live: bool = False) -> PricedItems:
    """Prices the items, and merges items that refer to the same book.

    Raises RequestInvalid, BookAmbiguous, ComponentUnavailable.
    """
    entries = books.find(items)
    if is_live:
        entries = [None if entry and _is_invented(entry) else entry for entry in entries]
    sold = {entry.key: entry for entry in entries if entry and not entry.removed}
    quantities: dict[str, int] = {}
    unknown: dict[str, None] = {}
    for position, (item, entry) in enumerate(zip(items, entries, strict=True)):
        if entry and entry.key in sold:
            name = entry.key
        else:
            # Choose the name to quote in the rejection message. The name must differ from the key of any book that is
            # for sale. Otherwise verification would wrongly report that book as unknown too.
            name = item.name or (entry.title[:TITLE_LENGTH_MAX] if entry else item.book_id)
            if entry and name in sold:
                name = entry.book_id
            unknown[name] = None
        quantities[name] = quantities.get(name, 0) + item.quantity
        if quantities[name] > QUANTITY_MAX:
            raise field_invalid(
                f"/items/{position}/quantity", f"should add up to at most {QUANTITY_MAX} copies of one title"
            )
    priced = tuple(_priced(entry, quantities[key], books) for key, entry in sold.items())
    labels = {item.book_key: item.label for item in priced}
    requested = tuple(OrderItem(name, quantity, labels.get(name, "")) for name, quantity in quantities.items())
    # A book with details is the shop's own, even if an old version gave it one of the lab's keys.
    is_lab_book = len(sold) == 1 and all(is_lab_key(key) and not entry.details for key, entry in sold.items())
    return PricedItems(requested, priced, tuple(unknown), is_lab_book)


def check_currency(currency: str, settings: Callable[[], ShopSettings]) -> None:
    """Call it after reading prices. Raises ComponentUnavailable if they may no longer be in `currency`."""
    if settings().currency != currency:
        raise ComponentUnavailable("The shop's prices are changing; nothing was ordered. Please try again.")


def _is_invented(entry: CatalogueEntry) -> bool:
    """Whether the lab has left this book in the database. The owner can neither see nor remove such a book."""
    return entry.key.startswith(LAB_EDITION) and not entry.details


def _priced(entry: CatalogueEntry, quantity: int, books: BookFinder) -> PricedItem:
    assert entry.price_cents is not None, "a book that is for sale has no price"
    return priced_item(entry.key, entry.book(), quantity, entry.price_cents, lambda: books.has_namesake(entry))
