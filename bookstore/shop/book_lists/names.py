"""The keys by which titles, conditions, formats and SKUs are compared, whoever has spelled them."""

import functools
import re
from typing import Final

from utils.catalogue import works
from utils.domain import spelling

# Titles are compared without punctuation, except + and #: C, C++ and C# are different books.
_PUNCTUATION: Final = re.compile(r"[^\w+#]+")
_FORMATS: Final = {"hardback": "hardcover", "softcover": "paperback", "softback": "paperback"}


def title_key(title: str) -> str:
    """Returns the same key for titles that differ only in case, accents and punctuation."""
    return _PUNCTUATION.sub("", spelling.without_accents(title).casefold()) or title


@functools.lru_cache(maxsize=256)
def condition_key(condition: str) -> str:
    """Returns the same key for "Used - Good" and "Good". The key is "" if the condition is new or missing."""
    key = title_key(condition)
    return (key.removeprefix("used") or key) if works.is_one_off(condition) else ""


@functools.lru_cache(maxsize=256)
def format_key(book_format: str) -> str:
    key = title_key(book_format)
    return _FORMATS.get(key, key)


def sku_key(sku: str) -> str:
    return sku.casefold()
