"""The names of the keys in the database cluster."""

STOCK_PREFIX = "stock:"
PRICE_PREFIX = "price:"
DETAILS_PREFIX = "book:"
# This key is written after each change to book details. Readers watch its version to detect changes.
DETAILS_CHANGED = "books:changed"
# The title prefix of the books that the lab's simulated customers buy. They are not part of the shop's catalogue.
LAB_EDITION = "Lab Edition"


def stock_key(title: str) -> str:
    """The key for a book's number of copies, including reserved ones."""
    return STOCK_PREFIX + title


def price_key(title: str) -> str:
    """The key for a book's price in cents."""
    return PRICE_PREFIX + title


def details_key(title: str) -> str:
    """The key for a book's details, such as its author and description."""
    return DETAILS_PREFIX + title
