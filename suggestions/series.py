"""Finds the books that continue the series in a basket."""

import re
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator
from functools import lru_cache
from itertools import chain, islice, zip_longest
from typing import Final, NamedTuple

from suggestions.listings import Listing
from suggestions.people import people_of, share_person
from utils.catalogue.volumes import (
    Volume,
    first_word_of,
    phrases_of,
    plain,
    significant_words,
    split_brackets,
    volume_number_of,
    volumes_of,
)

# Each of these books of a basket is compared with every candidate, on the event loop.
VOLUMES_COMPARED_MAX: Final = 8
# Punctuation sets a leading number off from the title, as in "10. Ebb", "10 - Ebb" and "X) Ebb".
_SET_OFF: Final = re.compile(r"\w+ ?[.:)–—-] ")


class Place(NamedTuple):
    """Where a book stands in a series, seen from a volume in the basket. The lowest place is the best to suggest."""

    # Whether the customer has this volume, in a box or alone.
    is_owned: bool
    is_earlier: bool
    # Boxes, and novellas between two volumes, come after the ordinary volumes.
    is_extra: bool
    distance: float
    # The number of words that only one of the two titles has. It is lowest for the same edition.
    other_words: int

    @property
    def is_next(self) -> bool:
        return not self.is_earlier and not self.is_extra and self.distance <= 1


def places_in_series(
    candidates: Collection[Listing], basket: Iterable[Listing], bought: Iterable[Listing]
) -> dict[str, Place]:
    """Returns the place of each candidate that is in one of the basket's series, by its key."""
    basket = _furthest(_numbered(basket))
    boxes = list(filter(_is_box, bought))
    numbered = _numbered(candidates) if basket or boxes else []
    places: dict[str, Place] = {}
    for book in basket:
        for other, place in _places_after(book, numbered):
            known = places.get(other.key, place)
            places[other.key] = max(known, place) if known.is_owned or place.is_owned else min(known, place)
    # Of the earlier purchases, only boxes matter. The editions of a single volume are recognised as one work.
    for book in boxes:
        places |= {other.key: place for other, place in _places_after(book, numbered) if place.is_owned}
    return places


def later_volumes(books: Iterable[Listing]) -> set[str]:
    """Returns the keys of the books that do not start their series. A bare number needs a lower one to prove that."""
    by_series: defaultdict[Hashable, list[tuple[Listing, Volume]]] = defaultdict(list)
    for book in books:
        for volume in volumes_of(book.title):
            by_series[people_of(book.author)[:1], volume.series].append((book, volume))
    later: set[str] = set()
    for series in by_series.values():
        lowest = min(volume.first for _, volume in series)
        later |= {
            book.key for book, volume in series if volume.last > 1 and (volume.is_marked or volume.first > lowest)
        }
    return later


def _numbered(books: Iterable[Listing]) -> list[Listing]:
    return [book for book in books if volumes_of(book.title)]


def _is_box(book: Listing) -> bool:
    return any(volume.is_box for volume in volumes_of(book.title))


def _furthest(books: Iterable[Listing]) -> list[Listing]:
    """Returns a few of the books. The authors take turns, and each begins with boxes and the latest volumes."""
    by_author: defaultdict[str, list[Listing]] = defaultdict(list)
    for book in sorted(books, key=lambda book: (_is_box(book), volume_number_of(book.title)), reverse=True):
        by_author[book.author].append(book)
    in_turns = chain.from_iterable(zip_longest(*by_author.values()))
    return list(islice(filter(None, in_turns), VOLUMES_COMPARED_MAX))


def _places_after(book: Listing, candidates: Iterable[Listing]) -> Iterator[tuple[Listing, Place]]:
    others = [other for other in candidates if other.key != book.key and _share_author(book, other)]
    pairs = [
        _Pair(book, volume, other, other_volume)
        for volume in volumes_of(book.title)
        for other in others
        for other_volume in volumes_of(other.title)
    ]
    best: dict[Listing, Place] = {}
    for pair in _in_one_series(pairs):
        place = pair.place()
        best[pair.other] = min(place, best.get(pair.other, place))
    yield from best.items()


class _Pair(NamedTuple):
    """A number in the title of the customer's book, and one in a candidate's."""

    book: Listing
    volume: Volume
    other: Listing
    other_volume: Volume

    def is_one_series(self) -> bool:
        volume, other_volume = self.volume, self.other_volume
        if volume.is_leading or other_volume.is_leading:
            return not _names_of(self.book, volume).isdisjoint(_names_of(self.other, other_volume))
        # Editions shorten a name that is not part of the title, such as "Ebb (The Salt Tides of Marsh, #2)".
        has_own_name = volume.is_aside and volume.series == volume.name
        is_shortened = has_own_name and len(volume.name & other_volume.name) > 1 and self.may_be_one_series()
        return is_shortened or volume.is_same_series(other_volume) or self._is_in_box()

    def _is_in_box(self) -> bool:
        book, volume, other, other_volume = self
        return _is_box_of(book, volume, other_volume) or _is_box_of(other, other_volume, volume)

    def may_be_one_series(self) -> bool:
        return self.volume.may_be_same_series(self.other_volume)

    def shares_phrase(self) -> bool:
        """True for "Tides - Ebb, Vol. 1" and "Flood 2 - Tides"."""
        return not _loose_names_of(self.book.title).isdisjoint(_loose_names_of(self.other.title))

    def shares_first_word(self) -> bool:
        """True for "Martine à la ferme T1" and "Martine en voyage T2"."""
        titles = self.book.title, self.other.title
        return all(map(_loose_names_of, titles)) and len(set(map(first_word_of, titles))) == 1

    def has_only_numbers(self) -> bool:
        """True for an author's "Vol. 1: Ebb" and "Vol. 2: Flood", which do not set the name of a series apart."""
        return bool(people_of(self.book.author)) and all(
            volume.is_leading and len(phrases_of(book.title.replace(",", " "))) == 1 for book, volume in self.sides
        )

    @property
    def sides(self) -> tuple[tuple[Listing, Volume], tuple[Listing, Volume]]:
        return (self.book, self.volume), (self.other, self.other_volume)

    @property
    def step(self) -> float:
        return abs(self.other_volume.first - self.volume.first)

    def place(self) -> Place:
        book, volume, other, other_volume = self
        is_earlier = other_volume.last < volume.first
        return Place(
            is_owned=volume.overlaps(other_volume),
            is_earlier=is_earlier,
            is_extra=other_volume.first % 1 > 0 or (other_volume.is_box and not volume.is_box),
            distance=volume.first - other_volume.last if is_earlier else other_volume.first - volume.last,
            other_words=len(_words_of(book.title) ^ _words_of(other.title)),
        )


def _in_one_series(pairs: Collection[_Pair]) -> list[_Pair]:
    """Tries the surest signs of a series first."""
    by_name = _confirmed(_without_counts(filter(_Pair.is_one_series, pairs)))
    if found := by_name or _confirmed(filter(_Pair.may_be_one_series, pairs)):
        return found
    others = _outside_other_series(pairs)
    return _confirmed(_by_phrase(others)) or _confirmed(_by_first_word(others)) or _confirmed(_by_numbers(others))


def _without_counts(pairs: Iterable[_Pair]) -> list[_Pair]:
    """Rules out "50 Cakes" and "100 Cakes", and also "7 Habits" and "8 Habits" unless there is a third number."""
    pairs = list(pairs)
    doubtful = [pair for pair in pairs if pair.volume.may_be_count or pair.other_volume.may_be_count]
    has_third_number = _has_third_number(pairs)
    if any(
        pair.step == 1 and (has_third_number or pair.volume.series != pair.other_volume.series) for pair in doubtful
    ):
        return pairs
    return [pair for pair in pairs if not pair.volume.may_be_count and not pair.other_volume.may_be_count]


def _outside_other_series(pairs: Collection[_Pair]) -> list[_Pair]:
    """Words that recur with several numbers name a series of their own, as "Winds" does in "Sea Tales: Winds 2"."""
    numbers: defaultdict[frozenset[str], set[float]] = defaultdict(set)
    for pair in pairs:
        numbers[pair.other_volume.series].add(pair.other_volume.first)
    return [pair for pair in pairs if len(numbers[pair.other_volume.series]) == 1]


def _by_phrase(pairs: Iterable[_Pair]) -> list[_Pair]:
    """Finds a series whose name is not next to the number. A number without a marker needs its neighbour as proof."""
    found = _without_counts(filter(_Pair.shares_phrase, pairs))
    if any(pair.step == 1 for pair in found):
        return found
    return [pair for pair in found if pair.volume.is_marked and pair.other_volume.is_marked]


def _by_first_word(pairs: Iterable[_Pair]) -> list[_Pair]:
    """One word says little, so it takes three numbers, of which one is next to the customer's."""
    found = _without_counts(filter(_Pair.shares_first_word, pairs))
    has_neighbour = any(pair.step == 1 for pair in found)
    return found if has_neighbour and _has_third_number(found) else []


def _by_numbers(pairs: Iterable[_Pair]) -> list[_Pair]:
    """If two titles have the same number, the author has several series, and nothing tells them apart."""
    found = list(filter(_Pair.has_only_numbers, pairs))
    volumes = _without_leading_counts({side for pair in found for side in pair.sides})
    if len({volume.first for volume in volumes}) < len(volumes):
        return []
    return [pair for pair in found if pair.volume in volumes and pair.other_volume in volumes]


def _without_leading_counts(sides: Collection[tuple[Listing, Volume]]) -> set[Volume]:
    """Keeps "09 Ebb" and "9. Ebb", but not "7 Habits". A zero marks no number above 9, so "10 Flood" may follow 09."""
    volumes = {volume for book, volume in sides if volume.is_marked or _SET_OFF.match(book.title)}
    numbers = {volume.first for volume in volumes}
    for volume in sorted((volume for _, volume in sides), key=lambda volume: volume.first):
        if volume.first >= 10 and volume.first - 1 in numbers and volume.first not in numbers:
            volumes.add(volume)
            numbers.add(volume.first)
    return volumes


def _has_third_number(pairs: Iterable[_Pair]) -> bool:
    return len({pair.other_volume.first for pair in pairs if pair.step}) > 1


def _names_of(book: Listing, volume: Volume) -> frozenset[frozenset[str]]:
    """After a leading number, any phrase may name the series."""
    return phrases_of(book.title) if volume.is_leading else frozenset((volume.series, volume.name))


@lru_cache(maxsize=1_024)
def _loose_names_of(title: str) -> frozenset[frozenset[str]]:
    """Returns the title's phrases, unless it has several numbers, or names its series as "Ebb (Tides, #1)" does."""
    volume, *others = volumes_of(title)
    _, remarks = split_brackets(plain(title))
    is_named = volume.name and volume.name <= significant_words(" ".join(remarks))
    return frozenset() if others or is_named else phrases_of(title)


def _confirmed(pairs: Iterable[_Pair]) -> list[_Pair]:
    """A number is a volume's only if another book has a different one. The 8 of "Kaiju No. 8, Vol. 2" never changes."""
    pairs = list(pairs)
    volumes = {pair.volume for pair in pairs if pair.volume.numbers != pair.other_volume.numbers}
    return [pair for pair in pairs if pair.volume in volumes]


def _is_box_of(box: Listing, numbers: Volume, volume: Volume) -> bool:
    """A box has further words in its title, as in "Tides Box Set (Books 1-3)"."""
    return numbers.is_box and numbers.is_marked and volume.series <= _words_of(box.title)


def _share_author(book: Listing, other: Listing) -> bool:
    people, other_people = people_of(book.author), people_of(other.author)
    return share_person(people, other_people) or not (people or other_people)


@lru_cache(maxsize=1_024)
def _words_of(title: str) -> frozenset[str]:
    return significant_words(plain(title))
