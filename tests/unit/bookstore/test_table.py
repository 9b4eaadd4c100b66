"""Tests how tables are printed to a pipe and to a narrow terminal."""

import sys

import pytest

from bookstore.cli.table import Cell, print_table, table_of


def test_a_long_cell_stays_in_its_line(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    title = "Code: The Hidden Language of Computer Hardware and Software"
    table = table_of("key", "value", numbers=("value",))
    table.add_row(title, "30")
    print_table(table)
    assert capsys.readouterr().out.splitlines()[1] == f"{title}     30"


@pytest.mark.parametrize("cell", [Cell("三体", "red"), "三体"])
def test_columns_are_aligned_as_the_terminal_shows_them(cell, capsys):
    table = table_of("key", "value", numbers=("value",))
    table.add_row(cell, "1")
    table.add_row("a\nb", "22")
    table.add_row("[b]xy")
    print_table(table)
    assert capsys.readouterr().out.splitlines() == ["key    value", "三体       1", "a\\nb      22", "[b]xy"]


@pytest.mark.parametrize(
    ("variables", "is_terminal", "lines"),
    [
        ({}, True, ["\x1b[1mhealth  pid\x1b[0m", "\x1b[31mdown\x1b[0m      7"]),
        ({"FORCE_COLOR": "1"}, False, ["\x1b[1mhealth  pid\x1b[0m", "\x1b[31mdown\x1b[0m      7"]),
        ({"NO_COLOR": "1"}, True, ["\x1b[1mhealth  pid\x1b[0m", "down      7"]),
        ({"TERM": "dumb"}, True, ["health  pid", "down      7"]),
    ],
)
def test_a_terminal_gets_the_styles_that_its_user_wants(variables, is_terminal, lines, monkeypatch):
    for name, value in ({"TERM": "xterm", "NO_COLOR": "", "FORCE_COLOR": ""} | variables).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    table = table_of("health", "pid", numbers=("pid",))
    table.add_row(Cell("down", "red"), "7")
    assert table.lines() == lines
