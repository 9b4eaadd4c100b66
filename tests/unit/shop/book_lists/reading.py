"""Reads book lists that tests write as text."""

import io
from collections.abc import Mapping

import pytest

from bookstore.shop.book_lists.questions import still_open
from bookstore.shop.book_lists.rows import BookRows, UnclearListError, read_rows
from bookstore.shop.book_lists.tables import read_tables


def read(*lines: str, columns: Mapping[str, str] = {}, defaults: Mapping[str, str] = {}) -> BookRows:
    return read_rows(read_tables(io.BytesIO("\n".join(lines).encode())), columns=columns, defaults=defaults)


def asked(*lines: str, **options: Mapping[str, str]) -> dict[str, list[str]]:
    """Returns the columns that each open question offers, by its field. Fails if there is none."""
    with pytest.raises(UnclearListError) as raised:
        read(*lines, **options)
    return {each.field: [column.name for column in each.columns] for each in still_open(raised.value.guessed.questions)}


def values(found: BookRows, *names: str) -> list[tuple[object, ...]]:
    """Returns the named attributes of each row, and fails if a row was rejected."""
    assert not found.problems
    return [tuple(getattr(row, name) for name in names) for row in found.rows]
