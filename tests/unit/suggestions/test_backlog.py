"""Books in stock get their vectors first, and `books progress` counts every book that still needs a vector."""

import pytest

from suggestions.backlog import Backlog
from utils.observe.counters import BOOKS_WITHOUT_VECTOR, counters


def take(backlog: Backlog, size: int, *sold_out: str) -> list[str]:
    with backlog.batch(size, sold_out) as keys:
        return keys


def test_the_latest_books_in_stock_come_first() -> None:
    backlog = Backlog()
    backlog.add("abcd")
    assert [take(backlog, 3, "b", "d"), take(backlog, 3, "b", "d")] == [["c", "a", "b"], ["d"]]


def test_a_restocked_book_no_longer_waits() -> None:
    backlog = Backlog()
    backlog.add("abcd")
    assert take(backlog, 1, "c", "d") == ["b"]
    for key in "db":
        backlog.restock(key)
    assert take(backlog, 9, "c") == ["d", "a", "c"]


def test_a_batch_counts_until_it_succeeds() -> None:
    before = counters().get(BOOKS_WITHOUT_VECTOR, 0)
    backlog = Backlog()
    backlog.add("abca")
    with pytest.raises(LookupError), backlog.batch(2, ()):
        raise LookupError
    with backlog.batch(2, ()) as keys:
        assert (keys, counters()[BOOKS_WITHOUT_VECTOR] - before) == (["c", "b"], 3)
    assert counters()[BOOKS_WITHOUT_VECTOR] - before == 1
