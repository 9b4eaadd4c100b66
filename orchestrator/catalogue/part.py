"""Describes which books a GET /books request asks for: a range of the catalogue, or specific books."""

from collections.abc import Sequence
from typing import Final

import msgspec

from orchestrator.model.problems import QueryInvalid
from utils.domain.order import ITEMS_MAX, TITLE_LENGTH_MAX

LIMIT_MAX: Final = 200
OFFSET_MAX: Final = 1_000_000


class Part(msgspec.Struct, frozen=True):
    offset: int = 0
    limit: int = LIMIT_MAX
    titles: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    keys: tuple[str, ...] = ()


def part_of(
    offsets: Sequence[str], limits: Sequence[str], titles: Sequence[str], ids: Sequence[str], keys: Sequence[str] = ()
) -> Part | None:
    """Parses the query-string parameters. Returns None if there are none. Raises QueryInvalid."""
    if sum(map(bool, (offsets or limits, titles, ids, keys))) > 1:
        raise QueryInvalid("id, title and originalTitle cannot be combined with each other, or with offset or limit.")
    if titles or ids or keys:
        return Part(titles=_texts_of("title", titles), ids=_texts_of("id", ids), keys=_texts_of("originalTitle", keys))
    if not (offsets or limits):
        return None
    return Part(number_of("offset", offsets, 0, 0, OFFSET_MAX), number_of("limit", limits, LIMIT_MAX, 1, LIMIT_MAX))


def _texts_of(name: str, texts: Sequence[str]) -> tuple[str, ...]:
    if len(texts) > ITEMS_MAX or not all(0 < len(text) <= TITLE_LENGTH_MAX for text in texts):
        raise QueryInvalid(
            f"{name} should be given at most {ITEMS_MAX} times, each of 1 to {TITLE_LENGTH_MAX} characters."
        )
    return tuple(dict.fromkeys(texts))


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
