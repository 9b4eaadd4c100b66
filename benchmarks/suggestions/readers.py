"""Reads what real readers have read, and scores lists of suggestions against it. Books are named by their SKUs."""

import csv
import zlib
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from statistics import fmean
from typing import Final

SUGGESTIONS: Final = 3
_BASKETS_PER_READER: Final = 3

# The suggestions for each book, when it is alone in the basket.
Lists = Mapping[str, Sequence[str]]


@dataclass(frozen=True)
class Reader:
    # Each of these books is tried as a basket.
    tried: Sequence[str]
    works: frozenset[str]


@dataclass(frozen=True)
class Score:
    # For each reader, the share of their lists that have another of their works.
    hits: Sequence[float]
    # The share of the lists that have the basket's work, or one work twice.
    duplicates: float
    # The share of the lists that have the most suggested work.
    commonest: float


def read_columns(path: Path, *columns: str) -> list[tuple[str, ...]]:
    """Raises ValueError, OSError."""
    with path.open(encoding="utf-8-sig", newline="") as file:
        rows = csv.DictReader(file, restval="")
        if not set(columns) <= set(rows.fieldnames or ()):
            raise ValueError(f"{path} needs the columns {' and '.join(columns)}")
        return [tuple(row[column] for column in columns) for row in rows]


def split(baskets: Iterable[tuple[str, ...]], work_of: Mapping[str, str]) -> tuple[list[list[str]], list[Reader]]:
    """Returns the baskets of half of the readers in a random order, and the other half as the readers to test on.

    A basket is a reader's id and SKUs between spaces. The ranking was tuned on the first half only. Raises ValueError.
    """
    past_baskets: list[list[str]] = []
    shelves: dict[str, list[str]] = defaultdict(list)
    for reader, skus in baskets:
        books = skus.split()
        if unknown := set(books) - work_of.keys():
            raise ValueError(f"a basket of reader {reader} has the unknown SKU {min(unknown)}")
        if zlib.crc32(reader.encode()) % 2:
            past_baskets.append(books)
        else:
            shelves[reader] += books

    dice = Random(0)
    dice.shuffle(past_baskets)
    readers: list[Reader] = []
    for shelf in shelves.values():
        works = frozenset(work_of[book] for book in shelf)
        if len(works) > 1:
            readers.append(Reader(dice.sample(shelf, min(_BASKETS_PER_READER, len(shelf))), works))
    if not readers:
        raise ValueError("too few readers have two works or more")
    return past_baskets, readers


def score(lists: Lists, readers: Sequence[Reader], work_of: Mapping[str, str]) -> Score:
    hits: list[float] = []
    has_duplicate: list[bool] = []
    appearances: Counter[str] = Counter()
    for reader in readers:
        is_hit: list[bool] = []
        for book in reader.tried:
            suggested = {work_of[other] for other in lists[book]}
            other_works = suggested - {work_of[book]}
            is_hit.append(not reader.works.isdisjoint(other_works))
            has_duplicate.append(len(other_works) < len(lists[book]))
            appearances.update(suggested)
        hits.append(fmean(is_hit))
    return Score(hits, fmean(has_duplicate), max(appearances.values(), default=0) / len(has_duplicate))
