"""Joins a title with its volume, its subtitle and its series, if a list has them apart.

A part is left out only if the title already has it as that part, because it may be all that tells two books apart.
"""

import re
from bisect import bisect
from typing import Final

from utils.catalogue.volumes import volume_number_of, with_bare_numbers
from utils.domain import spelling

_NUMBER: Final = r"\d{1,3}(?:[.,]\d)?|[IVXL]{1,6}"
# Matches "2", "IV", "1-3" and "Tome 2".
VOLUME: Final = re.compile(
    rf"(?P<marker>[^\W\d]{{1,8}}[.° ] ?|[Tt#])?(?P<number>(?:{_NUMBER})(?: ?[-–+&/] ?(?:{_NUMBER}))?)"
)
# pandas writes 2.0 for every number of a column that has an empty cell.
_WHOLE_NUMBER: Final = re.compile(r"(\d{1,4})(?:[.,]00?)?")
_WORD: Final = re.compile(r"[\w+#]+")
_BEFORE_SUBTITLE: Final = re.compile(r"[:;(\[|—]|\s[-–/]\s|[.,?!]\s")
_AFTER_SUBTITLE: Final = re.compile(r"[:()\[\]|—]|\s[-–]\s")
# A subtitle with at least this many words is recognised at the end of a title, even without punctuation before it.
_UNMISTAKABLE_WORDS: Final = 3
# A title keeps the language of the column's heading.
_MARKERS: Final = {
    "tome": "Tome", "band": "Band", "bd": "Band", "teil": "Teil", "tomo": "Tomo", "deel": "Deel", "part": "Part",
}  # fmt: skip


def is_volume(text: str) -> bool:
    return VOLUME.fullmatch(text) is not None


def plain_volume(volume: str) -> str:
    """Returns "2" for "02" and "2.0", and any text other than a whole number as it is."""
    found = _WHOLE_NUMBER.fullmatch(volume)
    return str(int(found[1])) if found else volume


def marker_of(heading: str) -> str:
    return next((marker for word, marker in _MARKERS.items() if word in spelling.key(heading)), "Vol.")


def joined(title: str, volume: str, heading: str, subtitle: str) -> str:
    """Returns a title such as "Tides, Vol. 2: North". `heading` is that of the volume's column."""
    subtitle = "" if _has_subtitle(title, subtitle) else subtitle
    volume = plain_volume(volume)
    # Programs that need a number write 0 for a book that is in no series.
    if volume in ("", "0") or has_volume(title, volume):
        return with_subtitle(title, subtitle)
    found = VOLUME.fullmatch(volume)
    marker = f"{marker_of(heading)} " if found and not found["marker"] else ""
    return with_subtitle(f"{title}, {marker}{volume}", subtitle)


def with_volume(title: str, volume: str) -> str:
    return title if not volume or has_volume(title, volume) else f"{title}, {volume}"


def with_subtitle(title: str, subtitle: str) -> str:
    return title if not subtitle or _has_subtitle(title, subtitle) else append_subtitle(title, subtitle)


def append_subtitle(title: str, subtitle: str) -> str:
    separator = " " if title.endswith(("?", "!", ":")) else ": "
    return f"{title}{separator}{subtitle}"


def has_volume(title: str, volume: str) -> bool:
    """A title has only one volume, however many numbers it has: that of "Year 1, Term 2" is not 1."""
    number = with_bare_numbers(volume)
    if own := volume_number_of(title):
        if number.isdecimal():
            return int(number) == own
        if number == f"{own:g}":
            return True
    is_numbered = is_volume(volume) or number.isdecimal()
    return _padded(title).endswith(_padded(volume)) if is_numbered else _has_subtitle(title, volume)


def has_words(title: str, words: str) -> bool:
    return _padded(words) in _padded(title)


def _has_subtitle(title: str, subtitle: str) -> bool:
    """True for "Tides: North (Paperback)" and "North", but not for "Poems and Letters" and "Letters"."""
    if not has_words(title, subtitle):
        return False
    if len(_WORD.findall(subtitle)) >= _UNMISTAKABLE_WORDS and _padded(title).endswith(_padded(subtitle)):
        return True
    words, wanted = _words(title), _words(subtitle)
    starts = {0, *_words_before(_BEFORE_SUBTITLE, title)}
    ends = {len(words), *_words_before(_AFTER_SUBTITLE, title)}
    return any(words[start : start + len(wanted)] == wanted for start in starts if start + len(wanted) in ends)


def _words_before(marks: re.Pattern[str], text: str) -> list[int]:
    """Returns, for each of these marks in the text, how many words precede it."""
    text = text.casefold()
    word_ends = [word.end() for word in _WORD.finditer(text)]
    return [bisect(word_ends, mark.start()) for mark in marks.finditer(text)]


def _words(text: str) -> list[str]:
    return _WORD.findall(text.casefold())


def _padded(text: str) -> str:
    return f" {' '.join(_words(text))} "
