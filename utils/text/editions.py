"""Translates the usual English names of a book's format and condition. Any other text stays as the bookseller wrote it.

frontend/page/js/editions.js does the same in the browser. It lists the terms, and so puts them into the catalogues.
"""

import functools
from typing import TYPE_CHECKING

from utils.domain import spelling
from utils.i18n.translation import LANGUAGES, catalogue, current_language, pgettext

if TYPE_CHECKING:
    from babel.messages.catalog import Message


def term_text(text: str) -> str:
    """Returns a format or a condition in the current language. In English, it keeps the bookseller's spelling."""
    term = _terms(current_language()).get(spelling.key(text))
    return text if term is None else pgettext(str(term.context), str(term.id))


def english_term(kind: str, text: str) -> str:
    """Returns the English name of a usual "format" or "condition" that is written in any language of the catalogues.

    It returns "" for any other text.
    """
    return _english_terms().get((f"book {kind}", spelling.key(text)), "")


@functools.cache
def _terms(language: str) -> dict[str, "Message"]:
    """Returns the terms by the `spelling.key` of their English names. English has no catalogue, and so no terms."""
    terms = (message for message in catalogue(language) if message.context in ("book format", "book condition"))
    return {spelling.key(str(term.id)): term for term in terms}


@functools.cache
def _english_terms() -> dict[tuple[str, str], str]:
    terms: dict[tuple[str, str], str] = {}
    for term in (term for language in LANGUAGES for term in _terms(language).values()):
        for name in (term.id, term.string):
            terms.setdefault((str(term.context), spelling.key(str(name))), str(term.id))
    return terms


def edition_text(book_format: str, condition: str) -> str:
    """Returns what distinguishes two items with the same title, such as "Paperback, Used - Good". It may be empty."""
    return ", ".join(map(term_text, filter(None, (book_format, condition))))
