"""Splits authors' names into the words that search compares. "Le Guin" and "LeGuin" are the same name."""

import functools
import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from orchestrator.catalogue.index.words import indexed_words, words_in_order
from utils.catalogue.authors import authors_of, bare_name, natural_order

# People write these both apart from the rest of a surname and joined to it. Other words are not joined, because
# "good man" does not mean Goodman.
_PREFIXES: Final = frozenset(
    """
    al ben bin d da das de dei del dela della den der des di do dos du el fitz ibn l la le les lo mac mc ni o saint
    san st ten ter van vanden vander von zu
    """.split()  # noqa: SIM905
)
# The most prefixes that a surname has, as in "van der Post".
_PREFIXES_MAX: Final = 2
_TWO_WORDS: Final = re.compile(r"([a-z]+) ([a-z]{2,})")


class NameWords(NamedTuple):
    surnames: tuple[str, ...]
    others: tuple[str, ...]


def name_words(author: str) -> NameWords:
    """Returns every word by which a book's author field can be found."""
    # Most names are this simple, and parsing them would double the time that the index takes to build.
    if (plain := _TWO_WORDS.fullmatch(author.lower())) and plain[1] not in _PREFIXES:
        return NameWords(surnames=(plain[2],), others=(plain[1],))
    return _parsed(author)


@functools.lru_cache(maxsize=1_024)
def _parsed(author: str) -> NameWords:
    surnames: set[str] = set()
    for name in authors_of(author):
        surnames.update(word for word in indexed_words(_surname(name)) if len(word) > 1)
        for parts in prefixed_names(words_in_order(natural_order(name))):
            surnames.add("".join(parts))
    return NameWords(tuple(surnames), tuple(indexed_words(author) - surnames))


def prefixed_names(words: Sequence[str]) -> Iterator[Sequence[str]]:
    """Yields "de la mare" and "la mare" for the words of "walter de la mare"."""
    for start in range(len(words)):
        for last in range(start + 1, min(start + _PREFIXES_MAX + 1, len(words))):
            if words[last - 1] not in _PREFIXES:
                break
            yield words[start : last + 1]


def _surname(name: str) -> str:
    """Returns the last word, unless a comma shows a longer surname, as in "García Márquez, Gabriel"."""
    surname, comma, _ = bare_name(name).partition(",")
    return surname if comma else surname.rpartition(" ")[2]
