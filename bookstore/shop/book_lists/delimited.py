"""Reads delimited text, such as CSV and TSV, into rows."""

import csv
import functools
import io
import itertools
import re
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, Final

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import Row, check_size
from bookstore.shop.book_lists.headings import Fit, meaning_of

SEPARATORS: Final = ",;\t|"
_LINE_LENGTH_MAX: Final = 4_000_000
_SHARED_CELLS: Final = 16_384
_LINES_SEARCHED: Final = 30
_HEADER_LENGTH_MAX: Final = 2_000
_LINE: Final = re.compile(r"[^\r\n]+")
_SIGN: Final = re.compile(r'[^\w "]')
_BESIDE_QUOTE: Final = re.compile(r'(?<=").|.(?=")')
_QUOTED: Final = re.compile(r'"((?:[^"]|"")*)"')


def separators_of(start: str) -> list[str]:
    """Returns the usual separators, and any other sign that stands between known headings or beside quoted cells."""
    others: list[str] = []
    for line in _LINE.findall(start)[:_LINES_SEARCHED]:
        if len(line) > _HEADER_LENGTH_MAX:
            continue
        signs = dict.fromkeys(_SIGN.findall(line))
        if (sign := _sign_beside_quotes(line)) and sign not in (*SEPARATORS, *others):
            others.append(sign)
        elif signs.keys().isdisjoint(SEPARATORS):
            others += [sign for sign in signs if sign not in others and _is_header(line.split(sign))]
        elif others and any(_is_header(line.split(separator)) for separator in SEPARATORS):
            # The earlier line was the list's caption.
            return list(SEPARATORS)
    return [*SEPARATORS, *others]


def _sign_beside_quotes(line: str) -> str:
    """Returns the sign that stands between each quoted cell of the line and its neighbours, or ""."""
    outside = _QUOTED.sub('"', line.strip())
    signs = set(_BESIDE_QUOTE.findall(outside))
    return signs.pop() if len(signs) == 1 and _SIGN.fullmatch(*signs) else ""


def _is_header(cells: Sequence[str]) -> bool:
    meanings = filter(None, map(meaning_of, cells))
    return len({meaning.role for meaning in meanings if meaning.fit is Fit.EXACT}) > 1


class DelimitedRows(Sequence[Row]):
    """The rows of delimited text. Parsing is lazy, because only one of the possible separators is right.

    Rows are neither padded nor truncated. Reading a row can raise InvalidInputError.
    """

    def __init__(self, data: bytes, encoding: str, separator: str) -> None:
        self._data = data
        self._encoding = encoding
        self._separator = separator
        self._rows: list[Row] | None = None

    def __len__(self) -> int:
        return len(self._all())

    def __iter__(self) -> Iterator[Row]:
        return iter(self._all())

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice) and self._rows is None and index.stop is not None and index.stop >= 0:
            return list(itertools.islice(self._records(), index.stop))[index]
        return self._all()[index]

    def _all(self) -> list[Row]:
        if self._rows is None:
            rows: list[Row] = []
            cells = 0
            # Equal cells, such as prices and publishers, share one string.
            shared = functools.lru_cache(_SHARED_CELLS)(lambda cell: cell)
            for number, row in enumerate(self._records(), 1):
                # Empty rows are stored only when a non-empty row follows, because a spreadsheet can save a million
                # trailing empty rows.
                if any(row):
                    cells += len(row)
                    check_size(number, cells)
                    rows.extend([()] * (number - 1 - len(rows)))
                    rows.append(list(map(shared, row)))
            self._rows = rows
        return self._rows

    def _records(self) -> Iterator[Row]:
        lines = _Lines(self._data, self._encoding)
        # Without strict mode, a stray quotation mark would swallow all following rows.
        reader = csv.reader(lines, delimiter=self._separator, skipinitialspace=True, strict=True)
        width = 0
        for number in itertools.count(1):
            lines.record.clear()
            try:
                row = next(reader)
                if self._separator == "\t" and _has_swallowed_rows(row, lines.record, width):
                    row = _literal_cells(lines.keep_first())
            except StopIteration:
                return
            except csv.Error as error:
                if self._separator != "\t":
                    raise InvalidInputError(
                        f"row {number} cannot be read ({error}): does it have an unmatched quotation mark? "
                        'Write "" for a quotation mark within quotation marks, '
                        "and use commas, semicolons or tabs as the separator"
                    ) from error
                # Many programs write tab-separated files without quoting, so a quotation mark can be ordinary text.
                row = _literal_cells(lines.keep_first())
            width = max(width, len(row))
            has_wrapper = any('="' in line for line in lines.record)
            yield list(map(_unwrapped, row)) if has_wrapper else row


class _Lines(Iterator[str]):
    """Decodes one line at a time. `record` keeps the current record's lines, so that the lines can be parsed again."""

    def __init__(self, data: bytes, encoding: str) -> None:
        self._text = io.TextIOWrapper(io.BytesIO(data), encoding)
        self._returned: deque[str] = deque()
        self.record: list[str] = []

    def __next__(self) -> str:
        line = self._returned.popleft() if self._returned else self._text.readline(_LINE_LENGTH_MAX + 1)
        if not line:
            raise StopIteration
        if len(line) > _LINE_LENGTH_MAX:
            raise InvalidInputError(f"the file has a line of more than {_LINE_LENGTH_MAX:,} characters")
        self.record.append(line)
        return line

    def keep_first(self) -> str:
        """Returns the first line of the current record. The record's other lines will be read again."""
        self._returned.extendleft(reversed(self.record[1:]))
        del self.record[1:]
        return self.record[0]


def _has_swallowed_rows(row: Sequence[str], lines: Sequence[str], width: int) -> bool:
    """Returns whether a stray quotation mark, such as the inch sign in 12", has merged several rows into one."""
    return (
        len(lines) > 1
        and any("\n" in cell and "\t" in cell for cell in row)
        and all(2 * line.count("\t") >= width for line in lines if line.strip())
    )


def _literal_cells(line: str) -> list[str]:
    """Splits a line at every tab, and unquotes only the cells that are correctly quoted."""
    cells = line.removesuffix("\n").split("\t")
    return [quoted[1].replace('""', '"') if (quoted := _QUOTED.fullmatch(cell)) else cell for cell in cells]


def _unwrapped(cell: str) -> str:
    # The wrapper in a cell such as ="0141439793" makes a spreadsheet keep all digits.
    return cell[2:-1] if cell.startswith('="') and cell.endswith('"') and len(cell) > 2 else cell
