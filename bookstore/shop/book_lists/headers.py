"""Finds the table of books in a file, and its header row."""

from collections.abc import Mapping, Sequence
from typing import Final

from bookstore.shop.book_lists.assignment import assign_columns
from bookstore.shop.book_lists.cells import FileTable, Row
from bookstore.shop.book_lists.columns import Column, Header, find_heading, layout_columns, suggestion
from bookstore.shop.book_lists.headings import meaning_of
from bookstore.shop.book_lists.layouts import field_of, find_layout
from bookstore.shop.book_lists.texts import repair_mojibake
from bookstore.shop.errors import InvalidInputError
from utils.domain import spelling

# The header may not be the first row, because a title or notes can come before it.
ROWS_SEARCHED: Final = 30
_HEADING_LENGTH_MAX: Final = 120
_HEADINGS_SHOWN: Final = 80
_IDENTIFIERS: Final = frozenset({"title", "isbn", "sku", "id"})


def find_table(
    tables: Sequence[FileTable], sheet: str | None, chosen: Mapping[str, str], defaults: Mapping[str, str]
) -> tuple[FileTable, Header]:
    """Returns the table that contains the books, and its header. Raises InvalidInputError."""
    if sheet is not None:
        tables = [table for table in tables if table.name.casefold() == sheet.casefold()]
        if not tables:
            raise InvalidInputError(f"there is no sheet {sheet!r}")
    found: list[tuple[int, int, FileTable]] = []
    seen: list[list[list[str]]] = []
    failure: InvalidInputError | None = None
    for table in tables:
        try:
            rows = [_headings(row) for row in table.rows[:ROWS_SEARCHED]]
        except InvalidInputError as error:
            failure = error
            continue
        seen.append(rows)
        counts = [len(fields) if (fields := _fields(row, chosen)) & _IDENTIFIERS else 0 for row in rows]
        # If the user gave defaults for other fields, one recognised column is enough, as in a list of scanned ISBNs.
        if (count := max(counts, default=0)) >= (1 if defaults else 2):
            found.append((count, counts.index(count), table))
    if not found:
        raise failure or _no_header(seen, chosen)
    if found[0][2].name and len(found) > 1:
        names = ", ".join(table.name for _, _, table in found)
        raise InvalidInputError(f"several sheets have books ({names}): choose one", argument="sheet")
    _, index, table = max(found, key=lambda each: each[0])
    return table, assign_columns(table, index + 1, _headings(table.rows[index]), chosen, defaults.keys())


def likely_header(table: FileTable) -> tuple[tuple[int, int], int, list[str]]:
    """Returns the score, the index and the headings of the row that looks most like a header, even an unusable one."""
    rows = [_headings(row) for row in table.rows[:ROWS_SEARCHED]] or [[]]
    likely = max(rows, key=_likeness)
    return _likeness(likely), rows.index(likely), likely


def _likeness(row: Sequence[str]) -> tuple[int, int]:
    return len(_fields(row, {})), sum(map(bool, row))


def _headings(row: Row) -> list[str]:
    return [" ".join(spelling.line(repair_mojibake(str(cell)[:_HEADING_LENGTH_MAX])).split()) for cell in row]


def _fields(headings: Sequence[str], chosen: Mapping[str, str]) -> set[str]:
    """Returns the fields that the row would provide if it were the header.

    The result is empty if the row lacks a heading that the user chose.
    """
    if any(name and find_heading(headings, name) is None for name in chosen.values()):
        return set()
    roles = {meaning.role for heading in headings if (meaning := meaning_of(heading))}
    roles.update(layout_columns(find_layout(headings), headings))
    return set(map(field_of, roles)) | {field for field, name in chosen.items() if name}


def _no_header(tables: Sequence[Sequence[Sequence[str]]], chosen: Mapping[str, str]) -> InvalidInputError:
    """`tables` holds the first rows of each table."""
    starts = (rows[index:] for rows in tables for index in range(len(rows)))
    likely, *body = max(starts, key=lambda rows: _likeness(rows[0]), default=[[]])
    names = [f"“{name}”" for name in likely if name]
    shown = ", ".join(names[:_HEADINGS_SHOWN])
    if len(names) > _HEADINGS_SHOWN:
        shown += f" and {len(names) - _HEADINGS_SHOWN:,} more"
    if not names:
        return InvalidInputError("no header row found: the file is empty")
    if missing := [name for name in chosen.values() if name and find_heading(likely, name) is None]:
        return InvalidInputError(f"there is no column “{missing[0]}”: the columns are {shown}", argument="column")
    title = suggestion("title", (Column(index, name) for index, name in enumerate(likely) if name), body)
    example = f', as in title="{title.name}"' if title else ""
    return InvalidInputError(
        "no header row found: a list needs a column of titles, ISBNs or SKUs, and one more column such as price or "
        f"copies. If {shown} is the header, name its columns{example}",
        argument="column",
    )
