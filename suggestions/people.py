"""Recognises an author despite initials, middle names, titles and the order of the names."""

import re
from difflib import SequenceMatcher
from functools import lru_cache
from typing import Final, NamedTuple

from utils.catalogue.authors import authors_of, bare_name, has_coauthors, is_nobody, natural_order
from utils.domain import spelling

_WORD: Final = re.compile(r"[^\W\d_]+")
_TWO_WORDS: Final = re.compile(r"([a-z]+) ([a-z]+)")
_REMARK: Final = re.compile(r"\(.*?\)|['’]")
_TITLES: Final = frozenset({"dr", "sir", "dame", "prof", "jr", "sr", "ii", "iii", "iv", "phd", "md"})
# Lists write "Le Guin" and "LeGuin", so a particle is joined to the surname.
_PARTICLES: Final = frozenset({"da", "de", "del", "der", "di", "du", "la", "le", "mac", "mc", "st", "van", "von"})
# The least similarity (difflib) of two spellings of a surname, such as "Dostoevsky" and "Dostojewski".
_SIMILARITY_MIN: Final = 0.65


class Person(NamedTuple):
    """The names are in lower case and without accents. `given` is the first given name, an initial, or empty."""

    given: str
    surname: str
    # The initial of the second given name, if there is one.
    middle: str = ""

    @property
    def key(self) -> str:
        """A person's spellings share this key, but other people may have it too."""
        return f"{self.surname} {self.given[:1]}"

    def is_same(self, other: "Person") -> bool:
        """True for "Jeff Deaver" and "Jeffery Deaver", but not for "Jane Heller" and "Joseph Heller"."""
        if self.middle and other.middle and self.middle != other.middle:
            return False
        return self.key == other.key and (self.given.startswith(other.given) or other.given.startswith(self.given))

    def may_be(self, other: "Person") -> bool:
        """A looser test than `is_same`, for the authors of two books that have the same title."""
        if (self.given, self.surname) == (other.surname, other.given):
            return True
        if self.given and other.given and self.given[0] != other.given[0]:
            # "Bernard Shaw" is "George Bernard Shaw", so only a different surname rules a person out.
            return self.surname == other.surname
        return SequenceMatcher(None, self.surname, other.surname).ratio() >= _SIMILARITY_MIN


@lru_cache(maxsize=4_096)
def people_of(author: str) -> tuple[Person, ...]:
    """Returns the people in a book's author field. The result is empty if the author is unknown."""
    # Most names are this simple, and the whole catalogue passes through here.
    if (plain := _TWO_WORDS.fullmatch(author.lower())) and _TITLES.isdisjoint(plain.groups()):
        return () if is_nobody(author) else (Person(*plain.groups()),)
    return tuple(person for name in authors_of(author) for person in _readings(name))


@lru_cache(maxsize=4_096)
def writers_of(author: str) -> tuple[Person, ...]:
    """Leaves out the people who may only have translated, illustrated or introduced the book."""
    people = people_of(author)
    if len(people) <= 1 or has_coauthors(author):
        return people
    return next(map(_readings, authors_of(author)), ())


@lru_cache(maxsize=4_096)
def have_same_author(author: str, other: str) -> bool:
    """Each book's writer must have a part in the other book, so a shared translator is not enough."""
    return share_person(writers_of(author), people_of(other)) and share_person(writers_of(other), people_of(author))


@lru_cache(maxsize=4_096)
def share_person(people: tuple[Person, ...], others: tuple[Person, ...]) -> bool:
    return any(person.is_same(other) for person in people for other in others)


def _readings(name: str) -> tuple[Person, ...]:
    """A name such as "Ann Bell, Moss" is one person, or an author and an illustrator who has only one name."""
    name = bare_name(name)
    readings = [_words_of(natural_order(name))]
    first, _, rest = name.partition(",")
    if len(first.split()) > 1 and len(rest.split()) == 1:
        readings.append(_words_of(first))
    return tuple(_person(words) for words in readings if words)


def _words_of(name: str) -> list[str]:
    plain = spelling.without_accents(_REMARK.sub("", name)).casefold()
    return [word for word in _WORD.findall(plain) if word not in _TITLES]


def _person(words: list[str]) -> Person:
    *given_names, surname = words
    while len(given_names) > 1 and given_names[-1] in _PARTICLES:
        surname = given_names.pop() + surname
    first, second, *_ = *given_names, "", ""
    return Person(first, surname, second[:1])
