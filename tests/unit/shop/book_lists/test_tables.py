"""Text files are parsed into rows with exactly the file's cells, and the size limits are enforced."""

import io
import tracemalloc
from collections.abc import Sequence
from pathlib import Path

import pytest

from bookstore.shop.book_lists import cells
from bookstore.shop.book_lists.delimited import SEPARATORS
from bookstore.shop.book_lists.tables import BYTES_MAX, BrokenCell, Row, read_tables
from bookstore.shop.errors import InvalidInputError


def rows(text: str, separator: str = ",") -> Sequence[Row]:
    return list(read_tables(io.BytesIO(text.encode())).tables[SEPARATORS.index(separator)].rows)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ('"A small marvel" says the jacket.', "Plain"),
        ('"Kelp" and "Salt"', '"Bees" too'),
        ('"Never closed', "Plain"),
        ('"Never closed', 'Folio, 12"'),
    ],
)
@pytest.mark.parametrize("line", ["{}\tKelp\t3", "Kelp\t{}\t3", "Kelp\t3\t{}"])
def test_quotation_marks_in_an_unquoted_tab_file_are_text(first: str, second: str, line: str) -> None:
    lines = ["a\tb\tc", line.format(first), line.format("Between"), line.format(second)]
    assert rows("\r\n".join(lines), "\t") == [each.split("\t") for each in lines]


def test_a_quoted_tab_file_keeps_its_line_breaks_and_tabs() -> None:
    text = 'a\tb\tc\n"Kelp"\t"One\ttab,\n""two"" lines"\t3\n"Salt"\t"Good" says one\t4\n'
    assert rows(text, "\t")[1:] == [["Kelp", 'One\ttab,\n"two" lines', "3"], ["Salt", '"Good" says one', "4"]]


def test_rows_keep_their_numbers_and_their_surplus_cells() -> None:
    assert rows("Title,Price\n\nKelp,12,50\nSalt\n") == [["Title", "Price"], (), ["Kelp", "12", "50"], ["Salt"]]


def test_json_keeps_a_single_book_with_a_list_and_marks_invalid_unicode() -> None:
    assert rows('{"title": "A\\ud800", "authors": ["Ann", "Bo"]}') == [
        ["title", "authors"],
        [BrokenCell("A\ufffd", "has half of a Unicode surrogate pair: type it again"), "Ann; Bo"],
    ]


def test_json_lines_may_contain_a_unicode_line_separator() -> None:
    assert rows('{"title": "A\u2028B"}\n{"title": "C"}\n') == [["title"], ["A\u2028B"], ["C"]]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("Kelp,1\n" * 100, "more than 10 rows"),
        ('{"title": "Kelp"}\n' * 100, "more than 10 rows"),
        ("[" + '{"title": "Kelp"},' * 100 + "{}]", "more than 10 rows"),
        ("a," * 2_000, "more than 1,000 cells"),
        ("a," * 2_000_001, "a line of more than"),
        ("[" * 100_000, "not valid JSON"),
    ],
    ids=["CSV", "JSON Lines", "JSON", "cells", "line", "nesting"],
)
def test_a_file_above_a_limit_is_refused(text: str, message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cells, "ROWS_MAX", 10)
    monkeypatch.setattr(cells, "CELLS_MAX", 1_000)
    with pytest.raises(InvalidInputError, match=message):
        rows(text)


def test_empty_rows_at_the_end_do_not_count_towards_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cells, "ROWS_MAX", 10)
    assert rows("Kelp,1\n" + ",\n" * 100) == [["Kelp", "1"]]


def test_an_oversized_file_is_refused_before_it_is_read(tmp_path: Path) -> None:
    with (tmp_path / "sparse.csv").open("wb") as file:
        file.truncate(BYTES_MAX + 1)
    tracemalloc.start()
    try:
        with pytest.raises(InvalidInputError, match="exceeds the limit of 1,024 MB"):
            read_tables(tmp_path / "sparse.csv")
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
