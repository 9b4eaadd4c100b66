"""Translates the usual English names of a book's format and condition. Any other text stays as the bookseller wrote it.

frontend/page/js/editions.js does the same in the browser. A test compares the two.
"""

import functools
from collections.abc import Callable, Mapping
from typing import Final

from utils.domain import spelling
from utils.i18n.translation import ENGLISH, LANGUAGES, catalogue, current_language, pgettext

# Each key is the term's `spelling.key`.
_TERMS: Final[Mapping[str, Callable[[], str]]] = {
    "paperback": lambda: pgettext("book format", "Paperback"),
    "softcover": lambda: pgettext("book format", "Softcover"),
    "massmarketpaperback": lambda: pgettext("book format", "Mass market paperback"),
    "hardcover": lambda: pgettext("book format", "Hardcover"),
    "hardback": lambda: pgettext("book format", "Hardback"),
    "boardbook": lambda: pgettext("book format", "Board book"),
    "audiobook": lambda: pgettext("book format", "Audiobook"),
    "ebook": lambda: pgettext("book format", "E-book"),
    "new": lambda: pgettext("book condition", "New"),
    "likenew": lambda: pgettext("book condition", "Like new"),
    "asnew": lambda: pgettext("book condition", "As new"),
    "fine": lambda: pgettext("book condition", "Fine"),
    "nearfine": lambda: pgettext("book condition", "Near fine"),
    "verygood": lambda: pgettext("book condition", "Very good"),
    "good": lambda: pgettext("book condition", "Good"),
    "acceptable": lambda: pgettext("book condition", "Acceptable"),
    "fair": lambda: pgettext("book condition", "Fair"),
    "poor": lambda: pgettext("book condition", "Poor"),
    "used": lambda: pgettext("book condition", "Used"),
    "usedlikenew": lambda: pgettext("book condition", "Used - Like New"),
    "usedverygood": lambda: pgettext("book condition", "Used - Very Good"),
    "usedgood": lambda: pgettext("book condition", "Used - Good"),
    "usedacceptable": lambda: pgettext("book condition", "Used - Acceptable"),
}


def term_text(text: str) -> str:
    """Returns a format or a condition in the current language. In English, it keeps the bookseller's spelling."""
    translate = _TERMS.get(spelling.key(text))
    return translate() if translate and current_language() != ENGLISH else text


def english_term(kind: str, text: str) -> str:
    """Returns the English name of a usual "format" or "condition" that is written in any language of the catalogues.

    It returns "" for any other text.
    """
    return _english_terms().get((f"book {kind}", spelling.key(text)), "")


@functools.cache
def _english_terms() -> dict[tuple[str, str], str]:
    terms: dict[tuple[str, str], str] = {}
    for message in (message for language in LANGUAGES for message in catalogue(language)):
        if message.context in ("book format", "book condition"):
            for name in (message.id, message.string):
                terms.setdefault((message.context, spelling.key(str(name))), str(message.id))
    return terms


def edition_text(book_format: str, condition: str) -> str:
    """Returns what distinguishes two items with the same title, such as "Paperback, Used - Good". It may be empty."""
    return ", ".join(map(term_text, filter(None, (book_format, condition))))
