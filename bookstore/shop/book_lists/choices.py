"""What the owner has said about a list and its columns."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.book_lists.columns import named_column, selector
from bookstore.shop.book_lists.counts import Counts

QUANTITIES: Final = frozenset({"copies", "received"})


class Choices(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A column is named by its heading, or by a position such as "#3"."""

    # Maps a field to its column, or to "" to ignore the field.
    columns: Mapping[str, str] = {}
    # Maps a field to the text for its empty cells.
    defaults: Mapping[str, str] = {}
    ignored: tuple[str, ...] = ()
    # For each column that is read by its values, maps each value to one of VALUE_MEANINGS.
    values: Mapping[str, Mapping[str, str]] = {}
    counts: Counts | None = None
    # The id of the delivery that the list corrects, or "" if it is a new delivery.
    corrects: str | None = None
    # The encoding of a text file.
    encoding: str | None = None

    @property
    def names(self) -> set[str]:
        return {*self.columns.values(), *self.ignored, *self.values} - {""}

    def for_headings(self, headings: Sequence[str]) -> "Choices":
        """Gives each column one name, however it was typed. Raises InvalidInputError for a missing column."""
        names = {name: selector(headings, named_column(headings, name).index) for name in sorted(self.names)}
        return replace(
            self,
            # A heading that occurs twice is kept, because it is a question.
            columns={field: name if name in ("", *headings) else names[name] for field, name in self.columns.items()},
            ignored=tuple(names[name] for name in self.ignored if name),
            values={names[name]: each for name, each in self.values.items() if name},
        )

    def updated(self, newer: "Choices") -> "Choices":
        """A column has one meaning, and a list has either totals or a delivery. The newer choices win."""
        names = newer.names
        columns = {field: name for field, name in self.columns.items() if name not in names}
        if any(map(newer.columns.get, QUANTITIES)):
            columns = {field: name for field, name in columns.items() if field not in QUANTITIES}
        elif newer.counts and "received" in columns:
            columns["copies"] = columns.pop("received")
        values = {name: {**self.values.get(name, {}), **each} for name, each in newer.values.items()}
        keeps_quantities = QUANTITIES.isdisjoint(newer.columns)
        corrects = self.corrects if keeps_quantities else None
        return Choices(
            columns={**columns, **newer.columns},
            defaults={**self.defaults, **newer.defaults},
            ignored=(*(name for name in self.ignored if name not in names), *newer.ignored),
            values={name: each for name, each in self.values.items() if name not in names} | values,
            counts=newer.counts or (self.counts if keeps_quantities else None),
            corrects=corrects if newer.corrects is None else newer.corrects,
            encoding=newer.encoding or self.encoding,
        )
