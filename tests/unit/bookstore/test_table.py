"""Tests how tables are printed to a pipe and to a narrow terminal."""

import pytest
from rich.console import Console

from bookstore.cli.table import print_table, table_of


def test_a_long_cell_stays_in_its_line(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    title = "Code: The Hidden Language of Computer Hardware and Software"
    table = table_of("key", "value", numbers=("value",))
    table.add_row(title, "30")
    print_table(table)
    assert capsys.readouterr().out.splitlines()[1] == f"{title}     30"


@pytest.mark.parametrize(("markup", "cell"), [(True, "[red]三体[/]"), (False, "三体")])
def test_columns_are_aligned_as_the_terminal_shows_them(markup, cell, capsys):
    table = table_of("key", "value", numbers=("value",))
    table.add_row(cell, "1")
    table.add_row("a\nb", "22")
    table.add_row("short")
    print_table(table, markup=markup)
    assert capsys.readouterr().out.splitlines() == ["key    value", "三体       1", "a\\nb      22", "short"]


def test_the_rows_of_a_long_table_are_not_rendered_by_rich(monkeypatch, capsys):
    rendered = []
    monkeypatch.setattr(Console, "print", lambda _, text: rendered.append(str(text)))
    table = table_of("key", numbers=())
    for number in range(100):
        table.add_row(f"[b]{number}")
    print_table(table, markup=False)
    assert rendered == ["key"]
    assert capsys.readouterr().out.splitlines() == [f"[b]{number}" for number in range(100)]
