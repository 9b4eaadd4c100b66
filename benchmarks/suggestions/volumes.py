"""Finds the plainest cases of series in a catalogue. It does not use the shop's reader of titles, which it checks."""

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple

_NUMBERED: Final = re.compile(r"(?i)(.+?)[ ,.-]+(band |bd\. ?|vol\. ?|tome |t|)(\d{1,3})(?:$|[.:]? )")
_FIRST_VOLUME: Final = re.compile(r"(.+?) +\(.*#1\)")


class Named(NamedTuple):
    title: str
    author: str


def next_volumes(books: Mapping[str, Named]) -> dict[str, set[str]]:
    """For each title with a bare number, returns the first author's books with the same words and the next number."""
    volumes: defaultdict[tuple[str, str, int], set[str]] = defaultdict(set)
    wanted: dict[str, tuple[str, str, int]] = {}
    for book, (title, author) in books.items():
        if found := _NUMBERED.match(title):
            series, marker, number = found.groups()
            first_author = re.split("[,;]", author)[0]
            volumes[first_author, series.casefold(), int(number)].add(book)
            if not marker:
                wanted[book] = first_author, series.casefold(), int(number) + 1
    return {book: volumes[volume] for book, volume in wanted.items() if volume in volumes}


def first_volumes(books: Mapping[str, Named]) -> dict[str, str]:
    """Returns "Ebb" for a book with the title "Ebb (Tides, #1)"."""
    return {book: found[1] for book, (title, _) in books.items() if (found := _FIRST_VOLUME.fullmatch(title))}
