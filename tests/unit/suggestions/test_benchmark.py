"""The benchmark computes its figures correctly, and its expected books exist."""

from collections.abc import Callable

import pytest

from benchmarks.suggestions.cases import Cases, english, multilingual
from benchmarks.suggestions.metrics import Quality, paired_difference, precision, quality, recall_at_5, reciprocal_rank


@pytest.mark.parametrize("load", [english, multilingual])
def test_every_expected_book_is_in_the_catalogue_and_none_is_in_its_basket(load: Callable[[], Cases]) -> None:
    cases = load()
    known = {book.book_id for book in cases.books}
    assert len({query.query for query in cases.queries}) == len(cases.queries) >= 60
    for case in (*cases.queries, *cases.baskets):
        basket = getattr(case, "basket", [])
        assert case.expected
        assert known >= {*case.expected, *basket}
        assert not {*case.expected} & {*basket}


@pytest.mark.parametrize(
    ("books", "expected", "recall", "rank"),
    [
        ("abcdef", "a", 1, 1),
        ("abcdef", "bd", 1, 1 / 2),
        ("abcdef", "xc", 1 / 2, 1 / 3),
        ("abcdef", "f", 0, 1 / 6),
        ("abcdef", "xyz", 0, 0),
        ("abcde", "abcdefg", 1, 1),
        ("", "a", 0, 0),
    ],
)
def test_recall_and_reciprocal_rank(books: str, expected: str, recall: float, rank: float) -> None:
    assert recall_at_5([*books], [*expected]) == recall
    assert reciprocal_rank([*books], [*expected]) == rank


def test_quality_is_the_mean() -> None:
    assert quality([("ab", "b"), ("ab", "x")]) == Quality(0.5, 0.25)


def test_precision_is_the_share_of_expected_books() -> None:
    assert [precision([*books], ["a", "x"]) for books in ("abcd", "a", "")] == [0.25, 1, 0]


def test_the_interval_of_a_difference_agrees_with_the_normal_approximation() -> None:
    # The differences are 0 and 1 equally often, so the standard error of 100 is 0.05.
    assert paired_difference([1, 1] * 50, [0, 1] * 50) == pytest.approx((0.5, 0.402, 0.598), abs=0.011)
