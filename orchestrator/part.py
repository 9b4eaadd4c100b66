"""The books that GET /books should return: a range of the catalogue, or specific titles."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Final, TypeVar

import msgspec

from orchestrator.model.problems import QueryInvalid
from utils.domain.order import ITEMS_MAX, TITLE_LENGTH_MAX

LIMIT_MAX: Final = 200
OFFSET_MAX: Final = 1_000_000

_T = TypeVar("_T")


class Part(msgspec.Struct, frozen=True):
    offset: int = 0
    limit: int = LIMIT_MAX
    titles: tuple[str, ...] = ()

    def of(self, books: Mapping[str, _T]) -> Iterable[_T]:
        """Returns the selected values of `books`, which is keyed by title."""
        if self.titles:
            return [books[title] for title in self.titles if title in books]
        return islice(books.values(), self.offset, self.offset + self.limit)


def part_of(offsets: Sequence[str], limits: Sequence[str], titles: Sequence[str]) -> Part | None:
    """Parses the query-string parameters. Returns None if there are none. Raises QueryInvalid."""
    if titles:
        if offsets or limits:
            raise QueryInvalid("title cannot be combined with offset or limit.")
        if len(titles) > ITEMS_MAX or not all(0 < len(title) <= TITLE_LENGTH_MAX for title in titles):
            raise QueryInvalid(
                f"title should be given at most {ITEMS_MAX} times, each of 1 to {TITLE_LENGTH_MAX} characters."
            )
        return Part(titles=tuple(dict.fromkeys(titles)))
    if not (offsets or limits):
        return None
    return Part(number_of("offset", offsets, 0, 0, OFFSET_MAX), number_of("limit", limits, LIMIT_MAX, 1, LIMIT_MAX))


def number_of(name: str, texts: Sequence[str], default: int, minimum: int, maximum: int) -> int:
    """Parses one integer query-string parameter. Raises QueryInvalid."""
    if not texts:
        return default
    # Leading zeros are allowed.
    digits = texts[0].lstrip("0") or texts[0][:1]
    is_number = len(texts) == 1 and digits.isascii() and digits.isdigit() and len(digits) <= len(str(maximum))
    if not is_number or not minimum <= int(digits) <= maximum:
        raise QueryInvalid(f"{name} should be one number from {minimum} to {maximum}.")
    return int(digits)
