"""Reads a book's author field, in which a comma may separate two people, or a surname from its given names."""

import re
from typing import Final

from utils.domain import spelling

_CONJUNCTION: Final = re.compile(r",? (?:and|und|et|&) ")
# These follow a whole name after a comma. Digits are the years of a life.
_SUFFIX: Final = re.compile(r"(?:[JS]n?r|II|III|IV|Ph\.? ?D|Inc|Ltd)\.?|\(?\d.*")
_PARTICLE: Final = "(?i:da|de|del|della|der|des|di|dos|du|la|le|ten|ter|van|von|zu)"
# Only the words can tell two surnames and two given names from two people. These are given names, but rarely surnames.
_LAST_GIVEN_NAME: Final = (
    "Alberto|Ángel|Antonio|Carlos|Eduardo|Enrique|Francisco|Ignacio|Isabel|Javier|Jos[eé]|Lu[ií]s|Mar[ií]a|Pablo"
    "|Pedro|Ram[oó]n|Teresa"
)
# A whole name has several words, and does not start with a particle or end with one or with an initial.
_ONLY_SURNAME: Final = re.compile(rf"\S+|{_PARTICLE} .+")
_ONLY_GIVEN_NAMES: Final = re.compile(
    rf"\S+|.+ (?:{_PARTICLE}|{_LAST_GIVEN_NAME}|[^\W\d]|\S*\b[^\W\d]\.)|(?:Sir|Dame|Lord|Lady) .+"
)


def authors_of(text: str) -> list[str]:
    """Splits a list of names. "Herbert, Frank" and "Arkady and Boris Strugatsky" are not split."""
    authors: list[str] = []
    for part in filter(None, map(str.strip, text.split(";"))):
        names = _CONJUNCTION.split(part)
        # A list with semicolons has no other use for a comma than within a name.
        if ";" not in text:
            names = [name for each in names for name in _split_at_commas(each)]
        authors += names if len(names) > 1 and all(" " in name for name in names) else [part]
    return authors


def natural_order(name: str) -> str:
    """Returns "Martin Luther King Jr." for "King, Martin Luther, Jr."."""
    surname, *others = _parts(name) or [name]
    if others and not _SUFFIX.fullmatch(others[0]):
        return " ".join((others[0], surname, *others[1:]))
    return " ".join((surname, *others))


def _split_at_commas(text: str) -> list[str]:
    names: list[str] = []
    for part in _parts(text):
        if names and (_SUFFIX.fullmatch(part) or _is_inverted(names[-1], part)):
            names[-1] += f", {part}"
        else:
            names.append(part)
    return names


def _is_inverted(first: str, second: str) -> bool:
    return "," not in first and bool(_ONLY_SURNAME.fullmatch(first) or _ONLY_GIVEN_NAMES.fullmatch(second))


def _parts(text: str) -> list[str]:
    return list(filter(None, map(spelling.line, text.split(","))))
