"""Records which terms each row of the catalogue has, in arrays that numpy scans in about a millisecond."""

from collections.abc import Collection
from typing import Any, Final, TypeVar

import numpy as np
from numpy.typing import NDArray

# One flag for each row of the catalogue.
Mask = NDArray[np.bool_]

_CAPACITY_MIN: Final = 256
_Array = TypeVar("_Array", bound=NDArray[Any])


class Postings:
    """Holds (term, row) pairs, where both are numbers. A pair takes 8 bytes. Not thread-safe.

    A list of rows for each term would take several times the memory, because most words and authors occur only once.
    """

    def __init__(self) -> None:
        self._terms = np.zeros(0, np.int32)
        self._rows = np.zeros(0, np.int32)
        self._size = 0
        # A row's pairs before this position have been replaced, and are dropped before the next scan.
        self._starts = np.zeros(0, np.int32)
        self._has_replaced = False

    def put(self, row: int, terms: list[int], *, replaces: bool) -> None:
        """Sets the row's terms. `replaces` must be True if the row may already have some."""
        if self._size + len(terms) > len(self._terms):
            self._make_room(len(terms))
        start = self._size
        if terms:
            end = start + len(terms)
            self._terms[start:end] = terms
            self._rows[start:end] = row
            self._size = end
        if replaces:
            self._starts = grown(self._starts, row + 1)
            self._starts[row] = start
            self._has_replaced = True

    def rows_with(self, terms: Collection[int]) -> NDArray[np.int32]:
        """Returns the rows that have any of the terms. A row may be repeated."""
        self._compact()
        is_wanted = np.zeros(self._size, np.bool_)
        for term in terms:
            is_wanted |= self._terms[: self._size] == term
        return self._rows[: self._size][is_wanted]

    def counts(self, rows: Mask, terms: int) -> NDArray[np.intp]:
        """Returns how many of the rows have each term. `terms` is the number of terms."""
        self._compact()
        return np.bincount(self._terms[: self._size][rows[self._rows[: self._size]]], minlength=terms)

    def _make_room(self, pairs: int) -> None:
        self._compact()
        # Without the extra quarter, each of the next edits would compact the arrays again.
        length = (self._size + pairs) * 5 // 4
        self._terms = grown(self._terms, length)
        self._rows = grown(self._rows, length)

    def _compact(self) -> None:
        """Drops the pairs that have been replaced."""
        if not self._has_replaced:
            return
        terms = self._terms[: self._size]
        rows = self._rows[: self._size]
        starts = grown(self._starts, int(np.max(rows, initial=0)) + 1)
        is_current = np.arange(self._size, dtype=np.int32) >= starts[rows]
        self._size = int(np.count_nonzero(is_current))
        self._terms[: self._size] = terms[is_current]
        self._rows[: self._size] = rows[is_current]
        self._starts = np.zeros(0, np.int32)
        self._has_replaced = False


def grown(values: _Array, length: int) -> _Array:
    """Returns the array, or a longer copy that is padded with zeros if it has fewer than `length` elements."""
    if length <= len(values):
        return values
    longer = np.zeros(max(_CAPACITY_MIN, length * 3 // 2), values.dtype)
    longer[: len(values)] = values
    return longer  # type: ignore[return-value]
