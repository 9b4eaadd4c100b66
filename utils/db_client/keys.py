"""The names of the keys in the database cluster.

Each book has a permanent identifier, called its `key`, which appears in the names of the book's three database entries.
A new book's `key` is its title, plus a suffix if that `key` is already taken. Never show a `key` to a customer, because
the title may have been edited since.

Add each new key of the shop here, and to `refusal_of_plain_write`. A 1 in a name is the version of the stored format.
"""

import re

STOCK_PREFIX = "stock:"
PRICE_PREFIX = "price:"
DETAILS_PREFIX = "book:"
# Any code that changes a book's details must also write this key, in the same transaction or a later one. Before the
# orchestrator rejects a book as unknown, it checks this key's version to confirm that its cache is current.
DETAILS_CHANGED = "books:changed"
# Every transaction that puts a book on sale or assigns an SKU also updates this key by compare-and-set. This prevents
# two concurrent writers from adding the same book or assigning the same SKU.
BOOK_IDENTITIES = "books:identities"
# These keys hold the currency of a removed book's price, which a change of the shop's currency leaves alone. Books that
# were removed before shops had settings lack the key. A longer prefix would not fit the longest book keys.
CURRENCY_PREFIX = "money:"
# The changes of stock that have been applied, by their reference or by their request's id.
STOCK_REFERENCE_PREFIX = "stock-change:"
STOCK_REQUESTS_PREFIX = "stock-requests:1:"
STOCKTAKE_KEY = "stocktake:1"
IMPORT_PREFIX = "import:1:"
# When going live began, in Unix milliseconds, or 0 once the copies of the test orders are back in stock.
GOING_LIVE_KEY = "going-live:1"
# These keys hold the time of a book's latest count in test mode. A longer prefix would not fit the longest book keys.
COUNTED_PREFIX = "cnt:1:"
SETTINGS_PREFIX = "settings:"
# The record by which the stores recognise their shop.
IDENTITY_KEY = "identity:1"
# The lab's simulated customers buy books whose titles have this prefix. These books are not in the shop's catalogue.
LAB_EDITION = "Lab Edition"
# The back office's login and activity log, with BACK_OFFICE_STATE=database. Only it and operators can read these keys.
OFFICE_PREFIX = "office:"
# The back office's sessions and login links. An empty value ends one.
OFFICE_TOKENS_PREFIX = f"{OFFICE_PREFIX}1:token:"
_BOOK_KEY_SUFFIX = re.compile(r" \[[0-9a-f]{8}\]$")


def refusal_of_plain_write(key: str) -> str:
    """Returns why Write and WriteAll refuse one of the shop's own keys, or "" for any other key.

    The shop changes these keys together with others, in transactions. A stock level or a price is one number, which the
    database checks, so anybody may write it.
    """
    if key.startswith(SETTINGS_PREFIX) or key == GOING_LIVE_KEY:
        advice = "change the settings with `bookstore settings import`"
    elif key == IDENTITY_KEY:
        advice = "only the queue writes it, and `bookstore audit` shows whether it needs a repair"
    elif key.startswith(OFFICE_PREFIX):
        advice = "reset the back office's password with `bookstore back-office link`"
    elif key.startswith(DETAILS_PREFIX) or key in (DETAILS_CHANGED, BOOK_IDENTITIES):
        advice = "change a book with `bookstore books edit`"
    elif key.startswith(CURRENCY_PREFIX):
        advice = "put a removed book back on sale with `bookstore books restore`"
    elif key.startswith((STOCK_REFERENCE_PREFIX, STOCK_REQUESTS_PREFIX)):
        advice = "add or take copies with `bookstore books stock`"
    elif key == STOCKTAKE_KEY or key.startswith(COUNTED_PREFIX):
        advice = "record a count with `bookstore books count`, or in the back office"
    elif key.startswith(IMPORT_PREFIX):
        advice = "start or resume an import with `bookstore books import`"
    else:
        return ""
    return f"{key} is one of the shop's own keys: {advice}"


def without_suffix(book_key: str) -> str:
    return _BOOK_KEY_SUFFIX.sub("", book_key)


def stock_key(book_key: str) -> str:
    """Returns the database key for a book's stock level, including reserved copies."""
    return STOCK_PREFIX + book_key


def price_key(book_key: str) -> str:
    """Returns the database key for a book's price in cents."""
    return PRICE_PREFIX + book_key


def details_key(book_key: str) -> str:
    """Returns the database key for a book's details, such as its author."""
    return DETAILS_PREFIX + book_key
