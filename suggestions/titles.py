"""Reads what a title says about its work, and leaves out what only describes the edition."""

import re
from functools import lru_cache
from itertools import takewhile
from typing import Final, NamedTuple

from shop_rules.catalogue.works import loose_title
from utils.domain import spelling

_NUMBER_WORDS: Final = "one two three four five six seven eight nine ten eleven twelve".split()  # noqa: SIM905
_ROMAN_NUMBERS: Final = "i ii iii iv v vi vii viii ix x xi xii xiii xiv xv".split()  # noqa: SIM905
_NUMBERS: Final = {name: value for names in (_NUMBER_WORDS, _ROMAN_NUMBERS) for value, name in enumerate(names, 1)}
_NUMBER_WORD: Final = re.compile(rf"\b(?:{'|'.join(_NUMBER_WORDS)})\b")

_BEFORE_NUMBER: Final = r"\b(?:book|bk|volume|vol|v|part|no|nr|band|bd|teil|tome|tomo|libro)\b"
_MAY_HAVE_VOLUME: Final = re.compile(rf"\d|{_BEFORE_NUMBER}")
# The number ends its phrase, which it does not in "The No. 1 Ladies' Detective Agency".
_VOLUME: Final = re.compile(
    rf"(?:{_BEFORE_NUMBER}\.? ?|#)(\d{{1,3}}|{'|'.join(_NUMBERS)})\b(?= *(?:$|[.,:;-]|(?:of|in)\b))"
)
# In brackets, a bare number may follow the name of the series.
_BARE_VOLUME: Final = re.compile(r"[,;] *(\d{1,2})\.?$")
_BRACKETS: Final = re.compile(r"[(\[]([^()\[\]]*)(?:[)\]]|$)")
_BEFORE_SUBTITLE: Final = re.compile(r"[:;]| [-–—/] |,? (?=or,? (?:the|what) )|, (?=a (?:novel|memoir)\b)")
_EDITION: Final = re.compile(
    r"\b(?:large (?:print|type)|(?:un)?abridged|illustrated|annotated|movie tie.in|(?:\d+\w\w|revised) edition)\b"
    r"(?: edition\b)?|\b(?:paperback|hardcover|hardback)$|\band (?:other|selected) (?:\w+ )?(?:stories|tales|poems)\b.*"
)
_TRAILING_ARTICLE: Final = re.compile(r", (?:the|an?)$")
# A subtitle with one of these describes its book, and editions add, drop and change such subtitles.
_DESCRIPTION: Final = re.compile(
    r"^(?:an?|or,?|with|including) |\b(?:novel|novella|story|stories|tales|memoirs?|essays|poems|thriller|edition"
    r"|introduction|(?:auto)?biography|roman|novela)\b|\d{4}\W+(?:to )?(?:\d{4}|present)"
)
# So does a subtitle with this many significant words. A shorter one is the book's own title in "Series: Title".
_DESCRIPTION_WORDS_MIN: Final = 4
_WORD: Final = re.compile(r"\w\w+")
_INSIGNIFICANT: Final = frozenset(
    "an and at for from in into of on the to with cycle saga series trilogy".split()  # noqa: SIM905
)


class Volume(NamedTuple):
    number: int
    # The significant words of the series' name. It is empty if the title gives only the number.
    series: frozenset[str]

    def follows(self, other: "Volume") -> bool:
        """Whether this is the next volume after `other`, given that both books have the same author."""
        shared = self.series & other.series
        # Editions shorten the name of a series, or leave it out.
        is_same_series = shared in (self.series, other.series) or len(shared) > 1
        return self.number == other.number + 1 and is_same_series


class Title(NamedTuple):
    """The texts have only letters and digits, in lower case."""

    main: str
    # Empty unless it distinguishes works, as in "Magician: Apprentice" and "Magician: Master".
    subtitle: str
    # The text in brackets, which usually names the series, the imprint or the binding.
    remarks: str
    volume: Volume | None
    # The volume's number if only that distinguishes the volumes, as in "Naruto, Vol. 2". Otherwise 0.
    part: int

    def is_same(self, other: "Title") -> bool:
        """Whether two books by the same author are one work. In doubt they are, because a duplicate is worse."""
        if self.main != other.main:
            return self.is_short_for(other) or other.is_short_for(self)
        if self.part and other.part:
            return self.part == other.part
        if self.subtitle and other.subtitle:
            return self.subtitle == other.subtitle
        # One edition may name the series in its subtitle, and another in brackets.
        return self.subtitle + other.subtitle in self.remarks + other.remarks

    def is_short_for(self, other: "Title") -> bool:
        """True for "Title" and "Series: Title"."""
        return not self.subtitle and self.main == other.subtitle


@lru_cache(maxsize=4_096)
def title_of(title: str, author: str) -> Title:
    phrases, remarks = _split(title)
    volume = _volume_of(phrases, remarks)

    name = _plain(author)
    main, *subtitles = (_without_edition(phrase.removeprefix(f"{name}s ")) for phrase in phrases)
    # A title may consist of words that usually describe an edition, or of punctuation.
    main_key = _key(main) or spelling.key(title) or title
    own_titles = takewhile(lambda subtitle: not _describes(subtitle, volume), filter(None, subtitles))
    subtitle = "".join(key for key in map(_key, own_titles) if key not in (main_key, _key(name)))

    is_part = volume is not None and (not volume.series or _significant_words(main) <= volume.series)
    part = volume.number if volume is not None and is_part else 0
    return Title(main_key, subtitle, _key(" ".join(remarks)), volume, part)


def volume_number_of(title: str) -> int | None:
    """Is much faster than `title_of` for most titles, because the whole catalogue passes through it."""
    if not _MAY_HAVE_VOLUME.search(title.casefold()):
        return None
    volume = _volume_of(*_split(title))
    return None if volume is None else volume.number


def _split(title: str) -> tuple[list[str], list[str]]:
    """Returns the main title with its subtitles, and the texts in brackets. Brackets may be nested or left open."""
    text = _plain(title)
    remarks: list[str] = []
    while found := _BRACKETS.findall(text):
        remarks += [remark.strip() for remark in found]
        text = _BRACKETS.sub(" ", text)
    return [phrase.strip() for phrase in _BEFORE_SUBTITLE.split(text)], remarks


def _volume_of(phrases: list[str], remarks: list[str]) -> Volume | None:
    for phrase in (*phrases, *remarks):
        found = _VOLUME.search(phrase) or (_BARE_VOLUME.search(phrase) if phrase in remarks else None)
        if found:
            number = _NUMBERS.get(found[1]) or int(found[1])
            return Volume(number, _significant_words(phrase.replace(found[0], " ")))
    return None


def _without_edition(phrase: str) -> str:
    phrase = _EDITION.sub("", _VOLUME.sub("", phrase))
    return _TRAILING_ARTICLE.sub("", phrase.strip(" ,."))


def _describes(subtitle: str, volume: Volume | None) -> bool:
    words = _significant_words(subtitle)
    names_series = volume is not None and words <= volume.series
    return names_series or len(words) >= _DESCRIPTION_WORDS_MIN or _DESCRIPTION.search(subtitle) is not None


def _significant_words(text: str) -> frozenset[str]:
    return frozenset(_WORD.findall(text)) - _INSIGNIFICANT


def _plain(text: str) -> str:
    return spelling.without_accents(text).casefold().replace("'", "").replace("’", "")


def _key(text: str) -> str:
    return loose_title(_NUMBER_WORD.sub(lambda word: str(_NUMBERS[word[0]]), text))
