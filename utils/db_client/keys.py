"""The names of the keys in the database cluster.

Each book has a key that never changes, and three database entries that are named after it. A new book's key is its
title, with a suffix if another book already has that key. The title can be edited later, so never show a key to a
customer.
"""

STOCK_PREFIX = "stock:"
PRICE_PREFIX = "price:"
DETAILS_PREFIX = "book:"
# Whoever changes a book's details must also write this key, in the same transaction or a later one. The orchestrator
# relies on this: before it rejects a book as unknown, it checks this key's version to confirm that its cache is
# current.
DETAILS_CHANGED = "books:changed"
# The title prefix of the books that the lab's simulated customers buy. They are not part of the shop's catalogue.
LAB_EDITION = "Lab Edition"


def stock_key(title: str) -> str:
    """Returns the database key for a book's stock level, including reserved copies. `title` is the book's `key`."""
    return STOCK_PREFIX + title


def price_key(title: str) -> str:
    """Returns the database key for a book's price in cents. `title` is the book's `key`."""
    return PRICE_PREFIX + title


def details_key(title: str) -> str:
    """Returns the database key for a book's details, such as its author. `title` is the book's `key`."""
    return DETAILS_PREFIX + title
