"""Reads what a title says about its work, and leaves out what only describes the edition."""

import re
from collections.abc import Hashable, Iterable
from functools import lru_cache
from itertools import product, takewhile
from typing import Final, NamedTuple

from utils.catalogue.volumes import (
    NUMBERED_EDITION,
    WORD_VALUES,
    Volume,
    plain,
    significant_words,
    split_brackets,
    volumes_of,
    without_marked_volumes,
)
from utils.catalogue.works import loose_title
from utils.domain import spelling

_NUMBER_WORD: Final = re.compile(rf"\b(?:{'|'.join(WORD_VALUES)})\b")
# A full stop after a short word may end an abbreviation, as in "Mrs. Dalloway".
_BEFORE_SUBTITLE: Final = re.compile(
    r"[:;]|(?<=[a-z]{4})\. | [-–—/] |,? (?=or,? (?:the|what) )|, (?=a (?:novel|memoir)\b)"
)
_EDITION_WORD: Final = r"(?:edition|edicion|\w*auflage|\w*ausgabe)\b"
_EDITION: Final = re.compile(
    # After punctuation, a short phrase with one of these words describes the edition, whatever its other words are.
    rf"[,.] (?:[\w-]+ ){{0,3}}{_EDITION_WORD}(?: \w+){{0,3}}$|\b(?:\w+(?:st|nd|rd|th|eme)|revised|new) {_EDITION_WORD}"
    r"|\b(?:large (?:print|type)|(?:un)?abridged|illustrated|annotated|movie tie.in)\b(?: edition\b)?"
    r"|\b(?:paperback|hardcover|hardback)$|\band (?:other|selected) (?:\w+ )?(?:stories|tales|poems)\b.*"
)
_TRAILING_ARTICLE: Final = re.compile(r"(.*), (the|an?|der|die|das|el|l|l[aeo]s?)$")
# A subtitle with one of these describes its book, and editions add, drop and change such subtitles.
_DESCRIPTION: Final = re.compile(
    r"^(?:an?|or,?|with|including) |\b(?:novel|novella|story|stories|tales|memoirs?|essays|poems|thriller|edition"
    r"|introduction|(?:auto)?biography|roman|novela)\b|\d{4}\W+(?:to )?(?:\d{4}|present)"
)
# So does a subtitle with this many significant words. A shorter one is the book's own title in "Series: Title".
_DESCRIPTION_WORDS_MIN: Final = 4


class Title(NamedTuple):
    """The texts have only letters and digits, in lower case."""

    main: str
    # Empty unless it distinguishes works, as in "Magician: Apprentice" and "Magician: Master".
    subtitle: str
    # The words of a long subtitle. Some editions leave it out, but two different ones mean two works.
    long_subtitle: frozenset[str]
    # The text in brackets, which usually names the series, the imprint or the binding.
    remarks: str
    volumes: tuple[Volume, ...]
    # Two titles of one work share at least one of these.
    names: tuple[Hashable, ...]

    def is_same(self, other: "Title") -> bool:
        """Whether two books by the same author are one work. In doubt they are, because a duplicate is worse."""
        if self.volumes and other.volumes and (is_same_volume := self._is_same_volume(other)) is not None:
            return is_same_volume
        if self.main != other.main:
            return self.is_short_for(other) or other.is_short_for(self)
        if not (self.long_subtitle <= other.long_subtitle or other.long_subtitle <= self.long_subtitle):
            return False
        if self.subtitle and other.subtitle:
            return self.subtitle == other.subtitle
        # One edition may name the series in its subtitle, and another in brackets.
        return self.subtitle + other.subtitle in self.remarks + other.remarks

    def is_short_for(self, other: "Title") -> bool:
        """True for "Title" and "Series: Title"."""
        return not self.subtitle and self.main == other.subtitle

    def _is_same_volume(self, other: "Title") -> bool | None:
        """Returns None if the numbers do not decide."""
        pairs = list(product(self.volumes, other.volumes))
        in_series = [(one, two) for one, two in pairs if one.is_same_series(two)]
        if any(one.numbers != two.numbers for one, two in in_series):
            return False
        # An unmarked number may be part of a name, as in "Area 51: The Reply" and "Area 51: The Mission".
        if any(one.is_marked or two.is_marked for one, two in in_series) and len(self.volumes) == len(other.volumes):
            return True
        # Publishers may give one book different numbers, but only in series with different names.
        if all(one.first != two.first and not (one.is_aside and two.is_aside) for one, two in pairs):
            return False
        # "Tides: Ebb, Vol. 1" and "Tides: Flood, Vol. 2" have their own titles where others name the series.
        if all(one.first != two.first and _have_other_subtitles(one, two) for one, two in pairs):
            return False
        return None


@lru_cache(maxsize=4_096)
def title_of(title: str, author: str) -> Title:
    outside, remarks = split_brackets(NUMBERED_EDITION.sub("", plain(title)))
    volumes = volumes_of(title)

    name = plain(author)
    phrases = (phrase.strip().removeprefix(f"{name}s ") for phrase in _BEFORE_SUBTITLE.split(outside))
    main = _without_edition(next(phrases))
    subtitles = [_without_edition(f", {phrase}") for phrase in phrases]
    # A title may consist of words that usually describe an edition, or of punctuation.
    main_key = _key(main) or spelling.key(title) or title
    subtitles = [subtitle for subtitle in subtitles if subtitle and not _names_series(subtitle, volumes)]
    own_titles = takewhile(lambda subtitle: not _is_long(subtitle) and not _DESCRIPTION.search(subtitle), subtitles)
    subtitle = "".join(key for key in map(_key, own_titles) if key not in (main_key, _key(name)))
    long_words = significant_words(next(filter(_is_long, subtitles), ""))
    # Editions differ in abbreviations and numerals, such as "Mt." and "20".
    long_subtitle = frozenset(word for word in long_words if len(word) > len("mt"))
    numbered = ((words, volume.first) for volume in volumes for words in (volume.series, volume.name) if words)
    names = tuple(dict.fromkeys(filter(None, (main_key, subtitle, *numbered))))
    return Title(main_key, subtitle, long_subtitle, _key(" ".join(remarks)), volumes, names)


def _have_other_subtitles(one: Volume, two: Volume) -> bool:
    return all(volume.name and volume.name < volume.series for volume in (one, two)) and one.name != two.name


def _without_edition(phrase: str) -> str:
    phrase = _EDITION.sub("", without_marked_volumes(phrase).rstrip(" ,."))
    return _TRAILING_ARTICLE.sub(r"\2 \1", phrase.strip(" ,."))


def _names_series(subtitle: str, volumes: Iterable[Volume]) -> bool:
    return any(volume.is_marked and significant_words(subtitle) <= volume.name for volume in volumes)


def _is_long(subtitle: str) -> bool:
    return len(significant_words(subtitle)) >= _DESCRIPTION_WORDS_MIN


def _key(text: str) -> str:
    return loose_title(_NUMBER_WORD.sub(lambda word: str(WORD_VALUES[word[0]]), text))
