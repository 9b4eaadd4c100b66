"""Reads a book's author field, in which a comma may separate two people, or a surname from its given names."""

import re
from typing import Final

from utils.domain import spelling

_CONJUNCTION: Final = re.compile(r",? (?:and|und|et|&) ")
_MAY_BE_LIST: Final = re.compile(rf"[,;]|{_CONJUNCTION.pattern}")
# These follow a whole name after a comma. Digits are the years of a life.
_DEGREE: Final = r"[JS]n?r|II|III|IV|Ph\.? ?D|M\.? ?D|MBA|MPH|Esq"
_SUFFIX: Final = re.compile(rf"(?:{_DEGREE}|Inc|Ltd)\.?|\(?\d.*")
# A degree, a role in brackets or the years of a life may follow a name.
_AFTER_NAME: Final = re.compile(rf"(?i)[ ,]+(?:(?:{_DEGREE}|et al)\b\.?(?= *(?:$|[,(\[]))|[(\[\d]).*")
_SURNAME_AND_MD: Final = re.compile(r"\S+, M\.? ?D\.?")
# These stand in the author field of unrelated books.
_NOBODY: Final = frozenset(
    """
    anon anonymous na unknown unknownauthor various variousartists variousauthors
    anonym anonymus autorenkollektiv diverse diverseautoren unbekannt unbekannterautor verschiedene verschiedeneautoren
    anonyme auteurinconnu auteursdivers collectif divers inconnu ouvragecollectif
    aavv anonimo autordesconocido autoresvarios colectivo desconocido sinautor varios variosautores vvaa
    """.split()  # noqa: SIM905
)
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
    # Most books have one author, and the whole catalogue passes through here.
    if not _MAY_BE_LIST.search(text):
        return [text.strip()] if text.strip() else []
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
    if others and (_has_initials_md(name) or not _SUFFIX.fullmatch(others[0])):
        return " ".join((others[0], surname, *others[1:]))
    return " ".join((surname, *others))


def bare_name(name: str) -> str:
    """Returns "Ann Bell" for "Ann Bell, M.D." and "Ann Bell (Editor)", and "" for a placeholder such as "Various"."""
    bare = name if _has_initials_md(name) else _AFTER_NAME.sub("", name)
    return "" if is_nobody(bare) else bare


def is_nobody(name: str) -> bool:
    key = spelling.key(name)
    return not key or key in _NOBODY


def has_coauthors(text: str) -> bool:
    """Whether a conjunction joins the names. In a plain list, later names are often translators or illustrators."""
    return _CONJUNCTION.search(text) is not None


def _has_initials_md(name: str) -> bool:
    """After a lone surname, as in "Bell, M. D.", these letters are no degree."""
    return _SURNAME_AND_MD.fullmatch(name) is not None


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
