"""Ranking drops sold-out books, suggests only one edition of each work, and prefers a variety of authors."""

from collections import Counter
from collections.abc import Sequence

import pytest
from hypothesis import given, strategies as st

from suggestions.listings import Listing
from suggestions.ranking import BOOKS_BY_AUTHOR_MAX, arranged

DUNE = Listing("Dune", "0", "Dune", "Frank Herbert", "9780441013593")


def by(*authors: str) -> list[Listing]:
    return [Listing(f"key {number}", str(number), f"Title {number}", author) for number, author in enumerate(authors)]


def numbers(books: Sequence[Listing]) -> list[int]:
    return [int(book.book_id) for book in books]


def test_a_fourth_book_by_an_author_comes_after_those_by_others() -> None:
    assert numbers(arranged(by("A", "A", "A", "A", "B", "A"), (), ())) == [0, 1, 2, 4, 3, 5]


def test_each_of_several_authors_counts() -> None:
    books = by("Al Ash", "Al Ash; Bo Bay", "Al Ash and Bo Bay", "Bo Bay", "Cy Cox, Al Ash", "Bo Bay", "Cy Cox")
    assert numbers(arranged(books, (), ())) == [0, 1, 2, 3, 6, 4, 5]


def test_unknown_authors_are_not_one_author() -> None:
    assert numbers(arranged(by("", "", "", "", "B"), (), ())) == [0, 1, 2, 3, 4]


def test_sold_out_books_are_dropped_and_do_not_count_towards_the_author_limit() -> None:
    assert numbers(arranged(by("A", "A", "A", "A", "B"), (), {"key 0", "key 1"})) == [2, 3, 4]


@pytest.mark.parametrize(
    "other",
    [
        Listing("Dune [1]", "1", "DUNE.", "Herbert, Frank"),
        Listing("Dune [1]", "1", "Dune: the novel", "", "9780441013593"),
        Listing("Dune [1]", "1", "Dune (9780340960196)", "Frank Herbert", "9780340960196"),
    ],
)
def test_a_work_is_suggested_once_and_not_to_its_owner(other: Listing) -> None:
    assert arranged([DUNE, other], (), ()) == [DUNE]
    assert arranged([DUNE, other], (), {DUNE.key}) == [other]
    assert arranged([other], [DUNE], ()) == []


def test_the_same_title_by_another_author_is_another_work() -> None:
    other = Listing("Dune [1]", "1", "Dune", "Ada Marsh")
    assert arranged([other], [DUNE], ()) == [other]


@given(st.lists(st.sampled_from("ABCD"), max_size=12), st.sets(st.integers(0, 11)), st.integers(0, 12))
def test_ranking_keeps_all_books_in_stock_and_respects_the_author_limit(
    authors: list[str], gone: set[int], limit: int
) -> None:
    result = arranged(by(*authors), (), {f"key {number}" for number in gone})
    assert sorted(numbers(result)) == [number for number in range(len(authors)) if number not in gone]
    share = sum(min(count, BOOKS_BY_AUTHOR_MAX) for count in _counts(result).values())
    assert max(_counts(result[: min(limit, share)]).values(), default=0) <= BOOKS_BY_AUTHOR_MAX


def _counts(books: Sequence[Listing]) -> Counter[str]:
    return Counter(book.author for book in books)


@pytest.mark.parametrize(
    ("limit", "expected"), [(0, []), (4, [0, 1, 2, 4]), (5, [0, 1, 2, 4, 3]), (9, [0, 1, 2, 4, 3, 5])]
)
def test_a_limit_gives_the_beginning_of_the_whole_list(limit: int, expected: list[int]) -> None:
    assert numbers(arranged(by("A", "A", "A", "A", "B", "A"), (), (), limit)) == expected
