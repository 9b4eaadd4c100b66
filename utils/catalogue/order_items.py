"""Describes a book as an item of an order, in the same way for the storefront and for the owner's orders."""

from collections.abc import Callable

from utils.catalogue import CatalogueBook
from utils.catalogue.details import BookDetails
from utils.domain.order import ATTRIBUTE_LENGTH_MAX, LABEL_LENGTH_MAX, PricedItem


def priced_item(
    key: str, book: CatalogueBook | BookDetails, quantity: int, price_cents: int, has_namesake: Callable[[], bool]
) -> PricedItem:
    """`has_namesake` returns whether the shop sells another book with the same title."""
    title, attributes = book.title or key, [book.format, book.condition]
    if not book.sku and has_namesake():
        # Without the author and ISBN, the packer could not distinguish two books that have the same title.
        attributes += [book.author, book.isbn]
    label = f"{title} ({', '.join(filter(None, attributes))})" if any(attributes) else title
    return PricedItem(
        key,
        quantity,
        price_cents,
        label="" if label == key else _storable(label, LABEL_LENGTH_MAX),
        sku=_storable(book.sku, ATTRIBUTE_LENGTH_MAX),
        location=_storable(book.location, ATTRIBUTE_LENGTH_MAX),
    )


def _storable(text: str, length_max: int) -> str:
    """Removes NUL characters and truncates the text, because the queue would otherwise refuse the order."""
    return text.replace("\0", "")[:length_max]
