"""Tests how tables are printed to a pipe and to a narrow terminal."""

import pytest

from bookstore.cli.table import print_table, table_of


def test_a_long_cell_stays_in_its_line(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    title = "Code: The Hidden Language of Computer Hardware and Software"
    table = table_of("key", "value", numbers=("value",))
    table.add_row(title, "30")
    print_table(table)
    assert capsys.readouterr().out.splitlines()[1] == f"{title}     30"
