"""Joins a title with its volume and its subtitle, if a list has them apart."""

import re
from typing import Final

from shop_rules.catalogue.volumes import volumes_of
from utils.domain import spelling

_NUMBER: Final = r"\d{1,3}(?:[.,]\d)?|[IVXL]{1,6}"
# Matches "2", "IV", "1-3" and "Tome 2".
_VOLUME: Final = re.compile(
    rf"(?P<marker>[^\W\d]{{1,8}}[.° ] ?|[Tt#])?(?P<number>(?:{_NUMBER})(?: ?[-–+&/] ?(?:{_NUMBER}))?)"
)
_WORD: Final = re.compile(r"[\w+#]+")
# A title keeps the language of the column's heading.
_MARKERS: Final = {
    "tome": "Tome", "band": "Band", "bd": "Band", "teil": "Teil", "tomo": "Tomo", "deel": "Deel", "part": "Part",
}  # fmt: skip


def is_volume(text: str) -> bool:
    return _VOLUME.fullmatch(text) is not None


def with_volume(title: str, volume: str, heading: str) -> str:
    """Returns a title such as "Tides, Vol. 2". `heading` is that of the volume's column."""
    found = _VOLUME.fullmatch(volume)
    if found is None:
        return title if _has_words(title, volume) else f"{title}, {volume}"
    number = found["number"].lstrip("0") if found["number"].isdecimal() else found["number"]
    # Programs that need a number write 0 for a book that is in no series.
    if not number or _has_volume(title, number):
        return title
    marker = next((marker for word, marker in _MARKERS.items() if word in spelling.key(heading)), "Vol.")
    return f"{title}, {volume}" if found["marker"] else f"{title}, {marker} {number}"


def with_subtitle(title: str, subtitle: str) -> str:
    if not subtitle or _has_words(title, subtitle):
        return title
    separator = " " if title.endswith(("?", "!", ":")) else ": "
    return f"{title}{separator}{subtitle}"


def _has_volume(title: str, number: str) -> bool:
    return title.endswith(f" {number}") or any(f"{volume.first:g}" == number for volume in volumes_of(title))


def _has_words(title: str, words: str) -> bool:
    return _padded(words) in _padded(title)


def _padded(text: str) -> str:
    return f" {' '.join(_WORD.findall(text.casefold()))} "
