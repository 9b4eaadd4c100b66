"""Reads the series and the volume number in a title.

A title alone cannot tell "The Royal Tutor 5" from "Fahrenheit 451", so each number beside some words is a possible
volume. It is one only if another book has the same words with another number, which the caller finds out.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from utils.domain import spelling

_NUMBER_WORDS: Final = "one two three four five six seven eight nine ten eleven twelve".split()  # noqa: SIM905
_ROMAN_NUMBERS: Final = "i ii iii iv v vi vii viii ix x xi xii xiii xiv xv".split()  # noqa: SIM905
WORD_VALUES: Final = {word: value for value, word in enumerate(_NUMBER_WORDS, 1)}
_VALUES: Final = WORD_VALUES | {numeral: value for value, numeral in enumerate(_ROMAN_NUMBERS, 1)}

# These announce a number. An unlisted one counts as a word of the series' name, so its volumes still match each other.
_MARKERS: Final = frozenset(
    """
    book books bk volume volumes vol vols v part no nr band bande bd buch folge teil livre t tome tomes n n.o
    libro libros parte tomo tomos volumen deel episode num numero nummer
    """.split()  # noqa: SIM905
)
_MARKER: Final = rf"(?:\b(?:{'|'.join(map(re.escape, sorted(_MARKERS)))})(?![a-z])[.°]? ?|#)"
_DIGITS: Final = r"\d{1,3}(?:\.\d(?!\d))?"
_OF: Final = r"(?:of|in|de|der|des|du)\b"
_VOLUME: Final = re.compile(
    rf"""
    (?: (?P<marker>{_MARKER.replace(" ", "[ ]").replace("#", "[#]")}) | (?<![\w/]) )
    (?P<first> {_DIGITS} | (?(marker)(?:{"|".join(_VALUES)})|(?:{"|".join(_ROMAN_NUMBERS)})(?=\ *(?:$|[.:]|[-–—]\ ))) )
    (?: (?:\ ?[-–+&]\ ?|\ (?:a|al|bis|to)\ ) (?P<last>{_DIGITS}) (?=\ *$|\W|\ {_OF}) )? \b
    """,
    re.VERBOSE,
)
# An ordinal stands before its marker, as in "2e tome" and "2. Band".
_ORDINAL: Final = re.compile(
    r"\b(\d{1,2})(?:st|nd|rd|th|e|er|eme|\.?o|\.) (book|volume|band|teil|tome|livre|libro|tomo)\b(?!\.? ?\d)"
)
# These numbers are no volumes: "20,000 Leagues", "11/22/63" and "4:50 from Paddington".
_QUANTITY: Final = re.compile(r"\b\d{1,3}(?:[,.]\d{3}| 000)+\b|\b\d+/\d+/\d+\b|^\d+:\d\d\b")
_DIGIT: Final = re.compile(r"\d")
_PUNCTUATION: Final = bytes.maketrans(b".,:;()[]#/-", b" " * 11)
_NUMERALS: Final = frozenset(map(str.encode, _VALUES))
# The number of an edition is no volume's: "9e", "2nd revised edition" and "8., überarbeitete Auflage".
NUMBERED_EDITION: Final = re.compile(
    r"\b\d+(?:(?:st|nd|rd|th|e|eme|re|\.?a) (?:\w+ ){0,2}(?:edition|edicion|edn?)\b\.?"
    r"|\.,? ?(?:[\w.]+,? ){0,4}\w*(?:auflage|aufl|ausgabe)\b\.?| ?ed\b\.?|/?e(?= *(?:$|[:(\[)\]])))"
)
_BRACKETS: Final = re.compile(r"[(\[]([^()\[\]]*)(?:[)\]]|$)")
# What follows one of these has nothing to do with the words before it, as in "Title / Series 2".
_BETWEEN_NAMES: Final = re.compile(r" [/|] |;")
_BETWEEN_PHRASES: Final = re.compile(r":|\. | [-–—−] ")
_AROUND_PHRASES: Final = re.compile(rf"{_BETWEEN_PHRASES.pattern}|{_BETWEEN_NAMES.pattern}|[,()\[\]]")
# A phrase with one of these words describes a kind of book or an edition, so unrelated books share it.
_GENERIC: Final = frozenset(
    """
    novel novella stories thriller mystery memoir guide manga comic comics edition classics collection collector
    deluxe omnibus paperback hardcover roman krimi ausgabe taschenbuch poche integrale novela edicion coleccion
    """.split()  # noqa: SIM905
)
_NAME_AFTER: Final = re.compile(rf" +{_OF} (?!\d)([^:.]+)")
_ENDS_PHRASE: Final = re.compile(rf" *(?:$|[^\w ]|{_OF})")
_JOINED: Final = re.compile(r"-[a-z]|%")
_COLLECTION_NUMBER_MIN: Final = 100
_WORD: Final = re.compile(r"\w+")
_INSIGNIFICANT: Final = frozenset(
    """
    a an and at for from in into of on the to with cycle saga series trilogy
    das der die reihe und de du et l la le les serie trilogie el las los trilogia y
    """.split()  # noqa: SIM905
)
_MARKED_NUMBER: Final = re.compile(
    rf"(?i){_MARKER}(?:0*(\d{{1,3}})|({'|'.join(_VALUES)}))\b|(?<![\w.,-])0+(\d\d?)\b(?!-)"
)


class Volume(NamedTuple):
    """A number in a title, with the words that may name its series."""

    # A novella between two volumes has a fraction. A box has several volumes, so its `last` is higher.
    first: float
    last: float
    # All words before the number: "Tides - Novel" in "Tides - Novel 2".
    series: frozenset[str]
    # Only those in the number's own phrase: "Tides" in "Ebb: Tides 2". It is empty in "Ebb (Book 2)".
    name: frozenset[str]
    # Whether the title says that this is a volume, as "Vol. 2", "(Tides, 2)" and "02" do.
    is_marked: bool
    # Whether the number stands apart from the book's own title, as in "Ebb (Tides #2)".
    is_aside: bool
    # Whether the title starts with the number, as in "N°2 Ebb - Tides". `series` and `name` then have all its words.
    is_leading: bool = False

    @property
    def may_be_count(self) -> bool:
        """True for "7 Habits", but also for "7 Ebb - Tides"."""
        return self.is_leading and not self.is_marked

    @property
    def numbers(self) -> tuple[float, float]:
        return self.first, self.last

    @property
    def is_box(self) -> bool:
        return self.last > self.first

    def overlaps(self, other: "Volume") -> bool:
        return self.first <= other.last and other.first <= self.last

    def is_same_series(self, other: "Volume") -> bool:
        """Both books must have the same author. "Tides" and "Tides Omnibus" are different series."""
        return self.series in (other.series, other.name) or other.series == self.name

    def may_be_same_series(self, other: "Volume") -> bool:
        """A looser test, because editions shorten the name of a series, or leave it out."""
        if self.name and self.name == other.name and not (self.is_leading or other.is_leading):
            return True
        if not (self.is_marked and other.is_marked and self.is_aside and other.is_aside):
            return False
        if self.name and other.name:
            return self.name <= other.name or other.name <= self.name
        return any(len(word) > len("the") for word in self.series & other.series)


@lru_cache(maxsize=2_048)
def volumes_of(title: str) -> tuple[Volume, ...]:
    """Returns the possible volumes. "Kaiju No. 8, Vol. 2" has two, and so has a book that is in two series."""
    return _volumes_of(title) if _may_have_number(title) else ()


def volume_number_of(title: str) -> float:
    """Returns the likeliest volume number, or 0. For a box, that is its last volume."""
    volumes = [volume for volume in volumes_of(title) if not volume.may_be_count]
    if not volumes:
        return 0
    marked = [volume for volume in volumes if volume.is_marked] or volumes
    # The 8 of "Kaiju No. 8, Vol. 2" is part of the series' name.
    names = {word for volume in marked for word in volume.series}
    return next((volume for volume in marked if f"{volume.first:.0f}" not in names), marked[-1]).last


@lru_cache(maxsize=1_024)
def phrases_of(title: str) -> frozenset[frozenset[str]]:
    """Returns the words of each phrase that may name a series: "Ebb" and "Tides" for "Ebb N°2 - Tides"."""
    phrases = map(significant_words, _AROUND_PHRASES.split(_VOLUME.sub(":", _normalised(title))))
    return frozenset(words for words in phrases if words and words.isdisjoint(_GENERIC))


@lru_cache(maxsize=1_024)
def first_word_of(title: str) -> str:
    """Returns "martine" for "N°2 Martine à la mer". Articles do not count."""
    words = _WORD.findall(_VOLUME.sub(" ", _normalised(title)))
    return next((word for word in words if word not in _INSIGNIFICANT), "")


def short_title(title: str) -> str:
    """Returns the title as people say it: "Twilight" for "Twilight (Twilight, #1)", and "naruto" for "Naruto T01"."""
    short = _before_brackets(title).partition(" / ")[0]
    if not volumes_of(title) or not _may_have_number(short):
        return short
    text = plain(short)
    before_numbers = (text[: found.start()] for found in _VOLUME.finditer(text))
    return next(filter(significant_words, before_numbers), short)


def with_bare_numbers(text: str) -> str:
    """Returns "Naruto 1" for "Naruto 01", "Naruto T01" and "Naruto Book One"."""
    return _MARKED_NUMBER.sub(lambda found: found[1] or found[3] or str(_VALUES[plain(found[2])]), text)


def without_marked_volumes(phrase: str) -> str:
    return _VOLUME.sub(lambda found: "" if found["marker"] else found[0], phrase)


def split_brackets(text: str) -> tuple[str, list[str]]:
    """Returns the text outside brackets, and the texts in them. Brackets may be nested or left open."""
    remarks: list[str] = []
    while found := _BRACKETS.findall(text):
        remarks += [remark.strip() for remark in found]
        text = _BRACKETS.sub(" ", text)
    return text, remarks


def significant_words(text: str) -> frozenset[str]:
    return frozenset(_WORD.findall(text)) - _INSIGNIFICANT


def plain(text: str) -> str:
    """Drops case, accents and apostrophes."""
    return spelling.without_accents(text).casefold().replace("'", "").replace("’", "")


def _before_brackets(text: str) -> str:
    return text.partition("(")[0].partition("[")[0]


def _may_have_number(title: str) -> bool:
    """The whole catalogue passes through here, and most titles have no number. Bytes are the fastest to split."""
    words = title.encode(errors="replace").lower().translate(_PUNCTUATION).split()
    return not _NUMERALS.isdisjoint(words) or _DIGIT.search(title) is not None


def _normalised(title: str) -> str:
    text = _QUANTITY.sub(lambda found: "_".join(("", *_WORD.findall(found[0]))), plain(title))
    return _ORDINAL.sub(r"\2 \1", NUMBERED_EDITION.sub("", text))


def _volumes_of(title: str) -> tuple[Volume, ...]:
    text = _normalised(title)
    outside, remarks = split_brackets(text)
    own_title, *others = _BETWEEN_NAMES.split(outside)
    volumes = list(_volumes_in(own_title, is_aside=False)) if _may_have_number(own_title) else []
    before_brackets = significant_words(_before_brackets(text))
    for part in (*others, *(part for remark in remarks for part in remark.split(";"))):
        volumes += _volumes_in(part, is_aside=True, unnamed_series=before_brackets)
    # In "7 Harbours (Tides, #2)", the 7 is a count.
    is_numbered = any(volume.is_marked for volume in volumes)
    leading = (volume for volume in _leading_volume(text) if volume.is_marked or not is_numbered)
    return tuple(dict.fromkeys((*leading, *volumes)))


def _leading_volume(text: str) -> Iterator[Volume]:
    opened = text.lstrip("([ ")
    found = _VOLUME.match(opened)
    if found is None or not (words := significant_words(opened[found.end() :])):
        return
    # A number is part of the next word in "3-Minute Tales", and a numeral is a word in "No One Knows".
    after = opened[found.end() :]
    if _JOINED.match(after) or (found["first"] in _VALUES and not _ENDS_PHRASE.match(after)):
        return
    first, last = _numbers_of(found)
    is_marked = bool(found["marker"]) or found["first"].startswith("0") or opened != text
    yield Volume(first, last if is_marked else first, words, words, is_marked, is_aside=False, is_leading=True)


def _numbers_of(found: re.Match[str]) -> tuple[float, float]:
    first = float(_VALUES.get(found["first"], found["first"]))
    return first, max(first, float(found["last"] or 0))


def _volumes_in(text: str, *, is_aside: bool, unnamed_series: frozenset[str] = frozenset()) -> Iterator[Volume]:
    """A number that has no words before it belongs to `unnamed_series`, as in "Tides (Book 2)"."""
    for found in _VOLUME.finditer(text):
        before, after = text[: found.start()], text[found.end() :]
        ends_phrase = _ENDS_PHRASE.match(after) is not None
        if not ends_phrase and found["first"] in WORD_VALUES:
            continue
        name = significant_words(_BETWEEN_PHRASES.split(before)[-1])
        if not name and found["marker"] and (name_after := _NAME_AFTER.match(after)):
            name = significant_words(name_after[1])
        series = significant_words(before) or name or unnamed_series
        if not series:
            continue
        first, last = _numbers_of(found)
        # A high number in brackets is usually a place in a publisher's collection, as in "(Folio, 940)".
        if is_aside and not found["marker"] and first >= _COLLECTION_NUMBER_MIN:
            continue
        is_marked = bool(found["marker"]) or found["first"].startswith("0") or (is_aside and not after.strip(" ."))
        stands_apart = is_aside or not name or name != series
        yield Volume(first, last, series, name, is_marked, stands_apart)
