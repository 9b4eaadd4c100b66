"""Reads book lists that tests write as text."""

import io
from collections.abc import Mapping

from bookstore.shop.book_lists.rows import BookRows, read_rows
from bookstore.shop.book_lists.tables import read_tables


def read(*lines: str, columns: Mapping[str, str] = {}, defaults: Mapping[str, str] = {}) -> BookRows:
    return read_rows(read_tables(io.BytesIO("\n".join(lines).encode())), columns=columns, defaults=defaults)


def values(found: BookRows, *names: str) -> list[tuple[object, ...]]:
    """Returns the named attributes of each row, and fails if a row was rejected."""
    assert not found.problems
    return [tuple(getattr(row, name) for name in names) for row in found.rows]
