"""The names of the keys in the database cluster.

Each book has a permanent identifier, called its `key`, which appears in the names of the book's three database entries.
A new book's `key` is its title, plus a suffix if that `key` is already taken. Never show a `key` to a customer, because
the title may have been edited since.
"""

STOCK_PREFIX = "stock:"
PRICE_PREFIX = "price:"
DETAILS_PREFIX = "book:"
# Any code that changes a book's details must also write this key, in the same transaction or a later one. Before the
# orchestrator rejects a book as unknown, it checks this key's version to confirm that its cache is current.
DETAILS_CHANGED = "books:changed"
# The lab's simulated customers buy books whose titles have this prefix. These books are not in the shop's catalogue.
LAB_EDITION = "Lab Edition"
# The back office's login and activity log, with BACK_OFFICE_STATE=database. Only it and operators can read these keys.
OFFICE_PREFIX = "office:"
# The back office's sessions and login links. An empty value ends one.
OFFICE_TOKENS_PREFIX = f"{OFFICE_PREFIX}1:token:"


def stock_key(title: str) -> str:
    """Returns the database key for a book's stock level, including reserved copies. `title` is the book's `key`."""
    return STOCK_PREFIX + title


def price_key(title: str) -> str:
    """Returns the database key for a book's price in cents. `title` is the book's `key`."""
    return PRICE_PREFIX + title


def details_key(title: str) -> str:
    """Returns the database key for a book's details, such as its author. `title` is the book's `key`."""
    return DETAILS_PREFIX + title
