"""Ranking metrics: recall@5, mean reciprocal rank and precision."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from random import Random
from statistics import fmean, quantiles
from typing import Final

# A customer looks at roughly this many results.
CUT: Final = 5
_RESAMPLES: Final = 10_000


@dataclass(frozen=True)
class Quality:
    """Ranking metrics, averaged over many lists. Each metric ranges from 0 to 1."""

    recall_at_5: float
    # The mean reciprocal rank of the first expected book.
    mrr: float


def recall_at_5(books: Sequence[str], expected: Collection[str]) -> float:
    """Returns the number of expected books in the top five, divided by the number that a perfect ranking would have."""
    return len({*books[:CUT]} & {*expected}) / min(CUT, len(expected))


def reciprocal_rank(books: Sequence[str], expected: Collection[str]) -> float:
    """Returns 1/n if the first expected book has rank n, or 0 if none is listed."""
    return next((1 / rank for rank, book in enumerate(books, 1) if book in expected), 0.0)


def precision(books: Sequence[str], expected: Collection[str]) -> float:
    """Returns the share of the listed books that are expected, or 0 for an empty list."""
    return fmean(book in expected for book in books) if books else 0.0


def paired_difference(ours: Sequence[float], theirs: Sequence[float]) -> tuple[float, float, float]:
    """Returns the mean difference of two methods' scores on the same cases, and its 95% bootstrap interval."""
    differences, dice = [our - their for our, their in zip(ours, theirs, strict=True)], Random(0)
    cuts = quantiles((fmean(dice.choices(differences, k=len(differences))) for _ in range(_RESAMPLES)), n=40)
    return fmean(differences), cuts[0], cuts[-1]


def quality(lists: Sequence[tuple[Sequence[str], Collection[str]]]) -> Quality:
    """Averages the metrics over `lists`, in which each item pairs a ranked list with its expected books."""
    return Quality(
        fmean(recall_at_5(books, expected) for books, expected in lists),
        fmean(reciprocal_rank(books, expected) for books, expected in lists),
    )
