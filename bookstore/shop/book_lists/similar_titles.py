"""Decides whether two titles that differ can name the same book."""

import difflib
import re
from typing import Final

from bookstore.shop.book_lists.names import title_key
from utils.catalogue.volumes import volumes_of
from utils.domain import spelling

_SUBTITLE: Final = re.compile(r"\s*[:;(\[]|\s[-–—/]\s|[.,?!]\s")
_ARTICLE: Final = re.compile(r"^(the|an?)\s|,\s*(the|an?)$", re.IGNORECASE)
# These parts of a title distinguish the volumes of a series. A difference in these parts is never a typo.
_NUMBERING: Final = re.compile(
    r"\d+|[+#]|(?<![\w'’])(?:[ivxl]+|\w|one|two|three|four|five|six|seven|eight|nine|ten|first|second|third|fourth)\b"
)
_DIGITS: Final = re.compile(r"\d+")
_TYPO_LENGTH_MIN: Final = 4
_LETTERS_PER_TYPO: Final = 12
_TYPOS_MAX: Final = 3


def is_same_work(title: str, other: str) -> bool:
    """Returns whether the titles are equal, except that one may lack an article or a subtitle."""
    shorter, longer = sorted((title, other), key=lambda text: len(_without_article(text)))
    starts = (longer, *(longer[: mark.start()] for mark in _SUBTITLE.finditer(longer)))
    return _without_article(shorter) in map(_without_article, starts)


def lacks_series(title: str, whole: str) -> bool:
    """True for "Workbook" and "Tidal Physics: Workbook"."""
    return any(is_same_work(title, whole[colon.end() :]) for colon in re.finditer(": ", whole))


def are_other_volumes(title: str, other: str) -> bool:
    """True for "Vol. 2.5" and "Vol. 25", or "Vol. 1-3" and "Vol. 13", although they have the same key."""
    if _DIGITS.findall(title) == _DIGITS.findall(other) or title_key(title) != title_key(other):
        return False
    return bool(volumes_of(title) and volumes_of(other))


def is_typo(title: str, other: str) -> bool:
    numbering, other_numbering = (_NUMBERING.findall(spelling.without_accents(t).casefold()) for t in (title, other))
    first, second = title_key(title), title_key(other)
    length = max(len(first), len(second))
    if numbering != other_numbering or length < _TYPO_LENGTH_MIN:
        return False
    blocks = difflib.SequenceMatcher(None, first, second, autojunk=False).get_matching_blocks()
    return length - sum(block.size for block in blocks) <= min(_TYPOS_MAX, 1 + length // _LETTERS_PER_TYPO)


def _without_article(title: str) -> str:
    return title_key(_ARTICLE.sub("", title))
