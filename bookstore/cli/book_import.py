"""`bookstore books import`: previews a book list, and applies it."""

import argparse
import contextlib
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bookstore.cli import book_stock
from bookstore.cli.book_output import console, describe_change, print_first, progress_bar
from bookstore.cli.nodes import Commands, addressed_nodes
from bookstore.shop.book_lists.questions import still_open
from bookstore.shop.book_lists.rows import BookRows, UnclearListError
from bookstore.shop.books import imports
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError
from bookstore.shop.settings import read_settings
from utils.domain.money import CURRENCY_CODE

SHOWN_MAX: Final = 20
_HELD: Final = "Orders hold copies of these books, so their quantities could mean either:"


def add_action(actions: Commands) -> None:
    parser = actions.add_parser("import", help="import books from a CSV, TSV, Excel, JSON or ONIX 3 file")
    parser.add_argument("file", type=Path)
    for flag, summary in (
        ("--yes", "apply the changes instead of only previewing them"),
        ("--all", f"show all changes, notes and problems instead of the first {SHOWN_MAX}"),
        ("--skip-problems", "skip the rows that have a problem"),
        ("--again", "apply the copies even if the file was already imported, or a count looks outdated"),
        ("--restore", "put the removed books in the file back on sale"),
    ):
        parser.add_argument(flag, action="store_true", help=summary)
    for flag, metavar, summary in (
        ("--column", "FIELD=HEADER", 'read a field from this column, such as price="Our price"; repeatable'),
        ("--default", "FIELD=VALUE", "use this value if the file has none, such as copies=1; repeatable"),
    ):
        parser.add_argument(flag, action="append", default=[], type=_assignment, metavar=metavar, help=summary)
    book_stock.add_counts_option(parser)
    parser.add_argument("--sheet", help="the sheet of a workbook, if several contain books")
    parser.add_argument("--encoding", help="the encoding of a text file, such as cp1252")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        nodes = addressed_nodes(data_directory, arguments, "db_node")
    except SystemExit:
        # Report an unusable file even if no shop is running. A question about columns may be due to the currency, which
        # only the shop knows.
        try:
            _read(arguments, CURRENCY_CODE)
        except InvalidInputError as error:
            if not error.argument:
                raise
        raise
    with Shop(database_nodes=nodes, queue_nodes=book_stock.queue_nodes(data_directory, arguments)) as shop:
        try:
            rows = _read(arguments, read_settings(shop).currency)
        except UnclearListError as error:
            sys.exit(_questions(shop, error.guessed, arguments))
        preview = imports.preview_import(
            shop, rows, again=arguments.again, restore=arguments.restore, counts=arguments.counts
        )
        _show_sources(rows)
        _show_preview(preview, None if arguments.all else SHOWN_MAX, is_encoding_guessed=rows.is_encoding_guessed)
        advice = [book_stock.ANSWERS] if preview.unclear and not preview.needs_again else []
        if preview.problems and not arguments.skip_problems:
            advice.insert(0, "Correct these rows, or skip them with --skip-problems.")
        if advice:
            sys.exit(" ".join(["Nothing was changed.", *advice]))
        imports.check_import(preview, skip_problems=True)
        if arguments.yes:
            with progress_bar(disable=not preview.changes) as bar:
                task = bar.add_task("Books", total=len(preview.changes))
                imports.apply_import(
                    shop,
                    preview,
                    skip_problems=True,
                    on_progress=lambda n: bar.update(task, completed=n),
                    operator=book_stock.operator(arguments),
                )
            _show_lines("Some orders cannot be filled:", imports.shortages_after(shop, preview), "red")
        else:
            _show_lines("After this import, some orders cannot be filled:", preview.shortages, "red")
    if preview.changes:
        console.print(
            "Done. The storefront and keyword search show the changes within seconds. "
            "Semantic search indexes new books in the background: watch it with `books progress`."
            if arguments.yes
            else "Nothing was changed yet: add --yes to apply these changes."
        )


def _assignment(text: str) -> tuple[str, str]:
    field, sign, value = text.partition("=")
    if not sign or not field.strip():
        raise argparse.ArgumentTypeError(f"{text!r} must be a field, an equals sign and a value")
    return field.strip().lower(), value


def _read(arguments: argparse.Namespace, currency: str) -> BookRows:
    columns, defaults = dict(arguments.column), dict(arguments.default)
    if len(columns) < len(arguments.column) or len(defaults) < len(arguments.default):
        sys.exit("--column and --default may each name a field only once")
    try:
        with arguments.file.open("rb") as file:
            return imports.read_list(
                file,
                sheet=arguments.sheet,
                encoding=arguments.encoding,
                columns=columns,
                defaults=defaults,
                currency=currency,
            )
    except OSError as error:
        sys.exit(f"{arguments.file} cannot be read: {error.strerror}")


def _questions(shop: Shop, rows: BookRows, arguments: argparse.Namespace) -> str:
    """Returns all open questions, with the options that answer them."""
    unclear: Sequence[str] = ()
    # The rows are only a guess, so an error may not apply to the answers.
    with contextlib.suppress(ShopError):
        unclear = imports.preview_import(shop, rows, again=arguments.again, counts=arguments.counts).unclear
    _show_lines(_HELD, unclear, "yellow")
    lines, examples = [], {column.name: column.example for column in rows.columns}
    for question in still_open(rows.questions, needs_meaning=bool(unclear)):
        lines.append(f"{question.prompt} {question.explanation}".rstrip())
        lines += (f"  “{each.name}” has: {examples.get(each.name) or 'nothing'}" for each in question.columns)
        for answer in question.answers(with_counts=bool(unclear)):
            flags = [f"--column {field}={shlex.quote(name)}" for field, name in answer.columns.items()]
            flags += [f"--default {field}={value}" for field, value in answer.defaults.items()]
            flags += [f"--counts {answer.counts}"] if answer.counts else []
            lines.append(f"    {' '.join(flags):<40}  {answer.effect}")
    return "\n".join([*lines, "Nothing was changed. Repeat the command with one answer to each question."])


def _show_sources(rows: BookRows) -> None:
    if rows.layout:
        console.print(f"Layout: {rows.layout}")
    console.print("The fields are read from these columns (--column changes one):")
    width = max(map(len, rows.sources), default=0)
    for field, source in rows.sources.items():
        console.print(f"  {field:<{width}}  {source}")


def _show_lines(heading: str, lines: Sequence[str], style: str) -> None:
    if lines:
        console.print(heading, style=style)
        print_first(lines, None, "books")


def _show_preview(preview: imports.ImportPreview, limit: int | None, *, is_encoding_guessed: bool) -> None:
    notes = list(preview.notes)
    if is_encoding_guessed:
        # The warning about a guessed encoding is always the first note.
        notes[0] += " (--encoding)"
    print_first(notes, limit, "notes", indent="")
    print_first(preview.changes, limit, "changes", lambda change: describe_change(change, preview.on_hand))
    console.print(preview.counts())
    for warning in preview.warnings:
        console.print(warning, style="yellow")
    _show_lines(_HELD, preview.unclear, "yellow")
    if rows := len({problem.row for problem in preview.problems}):
        console.print("1 row has a problem:" if rows == 1 else f"{rows:,} rows have a problem:", style="red")
        print_first(preview.problems, limit, "problems")
