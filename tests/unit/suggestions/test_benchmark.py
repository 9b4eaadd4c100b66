"""The benchmark computes its figures correctly, and its expected books exist."""

from collections.abc import Callable

import pytest

from benchmarks.suggestions.baselines import baselines
from benchmarks.suggestions.cases import Cases, english, multilingual
from benchmarks.suggestions.metrics import Quality, paired_difference, precision, quality, recall_at_5, reciprocal_rank
from benchmarks.suggestions.readers import Reader, Score, score, split
from benchmarks.suggestions.volumes import Named, first_volumes, next_volumes


@pytest.mark.parametrize("load", [english, multilingual])
def test_every_expected_book_is_in_the_catalogue(load: Callable[[], Cases]) -> None:
    cases = load()
    known = {book.book_id for book in cases.books}
    assert len({query.query for query in cases.queries}) == len(cases.queries) >= 60
    for case in cases.queries:
        assert case.expected
        assert known >= {*case.expected}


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


# "a" and "A" are two editions of one work.
WORK_OF = {book: book.lower() for book in "aAbcdef"}


def test_a_hit_is_another_work_of_the_reader_and_another_edition_is_a_duplicate() -> None:
    readers = [Reader(["a", "b"], frozenset("ab")), Reader(["c"], frozenset("cd"))]
    lists = {"a": ["A", "e", "f"], "b": ["a", "A", "e"], "c": ["d", "e"]}
    assert score(lists, readers, WORK_OF) == Score(hits=[0.5, 1], duplicates=2 / 3, commonest=1)


def test_no_tested_reader_has_a_basket_among_the_past_sales() -> None:
    past, readers = split([("1", "a b"), ("1", "c"), ("4", "d"), ("4", "e"), ("5", "a A")], WORK_OF)
    assert sorted(past) == [["a", "b"], ["c"]]
    assert [reader.works for reader in readers] == [{"d", "e"}]
    with pytest.raises(ValueError, match="reader 4 has the unknown SKU x"):
        split([("4", "a x")], WORK_OF)


def test_the_baselines_rank_by_sales_and_suggest_no_edition_of_the_basket() -> None:
    author_of = {book: "Ada Marsh" if book in "aAf" else f"{book} {book}" for book in WORK_OF}
    lists = baselines(["a"], author_of, WORK_OF, ["Abcd", "Abc", "Ab"])
    assert lists["best sellers"] == {"a": ["b", "c", "d"]}
    assert lists["same author"] == {"a": ["f", "b", "c"]}


def test_the_cases_of_series_are_bare_numbers_that_have_a_successor_and_first_volumes() -> None:
    titles = ["Tides 01. Ebb", "Tides, Band 2", "Tides 3", "Winds 2", "Calm (Winds, #1)", "Gale (Winds, #11)"]
    books = {title: Named(title, "Ada Marsh") for title in titles}
    assert next_volumes(books) == {"Tides 01. Ebb": {"Tides, Band 2"}}
    assert first_volumes(books) == {"Calm (Winds, #1)": "Calm"}
