"""Ranking metrics: recall@5 and mean reciprocal rank."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from statistics import fmean
from typing import Final

# A customer looks at roughly this many results.
CUT: Final = 5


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


def quality(lists: Sequence[tuple[Sequence[str], Collection[str]]]) -> Quality:
    """Averages the metrics over `lists`, in which each item pairs a ranked list with its expected books."""
    return Quality(
        fmean(recall_at_5(books, expected) for books, expected in lists),
        fmean(reciprocal_rank(books, expected) for books, expected in lists),
    )
