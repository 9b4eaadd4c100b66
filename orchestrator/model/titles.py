"""Resolves a title as a customer typed it to the title in the catalogue."""

import re
from collections.abc import Iterable
from typing import Final

from utils.catalogue import CatalogueBook
from utils.domain.spelling import key

_ARTICLE: Final = re.compile(r"\A\s*(the|an?)\s+", re.IGNORECASE)


class Titles:
    """Finds a book by any of its names in the catalogue. Ignores case, accents, punctuation and a leading article."""

    def __init__(self, books: Iterable[CatalogueBook]) -> None:
        self.replace(books)

    def replace(self, books: Iterable[CatalogueBook]) -> None:
        """Swaps in a new index. Other threads may call `resolve` concurrently."""
        titles: dict[str, set[str]] = {}
        for book in books:
            for name in (book.title, *book.also_called):
                titles.setdefault(_key(name), set()).add(book.title)
        self._titles = titles

    def resolve(self, title: str) -> str:
        """Returns the catalogue title of the one matching book. With no match or several, returns `title`."""
        titles = self._titles.get(_key(title), {title})
        return next(iter(titles)) if len(titles) == 1 else title


def _key(title: str) -> str:
    return key(_ARTICLE.sub("", title).replace("&", " and "))
