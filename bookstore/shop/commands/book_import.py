"""`bookstore books import`: previews a book list, and applies it."""

import argparse
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from bookstore.cli.nodes import addressed_nodes, operator_of
from bookstore.cli.terminal import Style, echo
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.rows import BookRows, UnclearListError
from bookstore.shop.book_lists.value_meanings import VALUE_MEANINGS
from bookstore.shop.books import imports
from bookstore.shop.commands import book_questions, book_stock
from bookstore.shop.commands.book_output import NOT_APPLIED, SHOWN_MAX, describe_change, print_first, warn
from bookstore.shop.commands.progress import progress_bar
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError
from bookstore.shop.storage import read_settings

_HELD: Final = "Orders hold copies of these books, so their quantities could mean either:"


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    choices = _choices(arguments)
    try:
        nodes = addressed_nodes(data_directory, arguments, "db_node")
    except SystemExit:
        _check_without_shop(arguments, choices)
        raise
    with Shop(database_nodes=nodes, queue_nodes=book_stock.queue_nodes(data_directory, arguments)) as shop:
        rows, preview, has_asked = _clear_preview(shop, arguments, choices)
        _show_sources(rows)
        _show_preview(preview, limit=None if arguments.all else SHOWN_MAX)
        _check_preview(preview, skip_problems=arguments.skip_problems)
        if not arguments.yes:
            _show_lines("After this import, some orders cannot be filled:", preview.shortages, "red")
        # Repeating the command with --yes would lose the answers that were just typed.
        is_applied = arguments.yes or (has_asked and book_questions.confirm("Import, and remember your answers?"))
        if is_applied:
            # Without --strict, a script's options are not remembered, because they would change its next run.
            if arguments.strict or has_asked:
                _remember(shop, rows)
            _apply(shop, preview, operator_of(arguments))
    _show_outcome(preview, is_applied=is_applied, has_asked=has_asked)


def _check_without_shop(arguments: argparse.Namespace, choices: Choices) -> None:
    """Raises InvalidInputError for an unusable file, so that it is reported even if no shop is running."""
    try:
        _read(arguments, choices=choices)
    except InvalidInputError as error:
        # A question about columns may be due to the currency, which only the shop knows.
        if not error.argument:
            raise


def _check_preview(preview: imports.ImportPreview, *, skip_problems: bool) -> None:
    """Exits with advice, or raises RefusedError, if the preview cannot be applied."""
    advice = []
    if preview.problems and not skip_problems:
        advice.append("Correct these rows, or skip them with --skip-problems.")
    if preview.unclear and not preview.needs_again:
        advice.append(book_stock.ANSWERS)
    if advice:
        sys.exit(" ".join(["Nothing was changed.", *advice]))
    imports.check_import(preview, skip_problems=True)


def _remember(shop: Shop, rows: BookRows) -> None:
    warning = imports.remember_choices(shop, rows)
    if warning:
        warn(warning)


def _apply(shop: Shop, preview: imports.ImportPreview, operator: str) -> None:
    total = len(preview.changes)
    with progress_bar("Books", disable=not total) as show:
        imports.apply_import(
            shop, preview, skip_problems=True, on_progress=lambda done: show(done, total), operator=operator
        )
    _show_lines("Some orders cannot be filled:", imports.shortages_after(shop, preview), "red")


def _show_outcome(preview: imports.ImportPreview, *, is_applied: bool, has_asked: bool) -> None:
    if has_asked and not is_applied:
        echo("Nothing was changed.")
    elif preview.changes and is_applied:
        echo(
            "Done. The storefront and keyword search show the changes within seconds. "
            "Semantic search indexes new books in the background: watch it with `books progress`."
        )
    elif preview.changes:
        echo(NOT_APPLIED)


def _choices(arguments: argparse.Namespace) -> Choices:
    columns = {field.lower(): header for field, header in arguments.column}
    defaults = {field.lower(): text for field, text in arguments.default}
    if len(columns) < len(arguments.column) or len(defaults) < len(arguments.default):
        sys.exit("--column and --default may each name a field only once")
    values: dict[str, dict[str, str]] = {}
    for meaning in VALUE_MEANINGS:
        for name, value in getattr(arguments, meaning.replace(" ", "_")):
            if values.setdefault(name, {}).setdefault(value.strip(), meaning) != meaning:
                sys.exit(f"“{value}” in “{name}” can have only one meaning")
    return Choices(
        columns=columns,
        defaults=defaults,
        ignored=tuple(arguments.ignore),
        values=values,
        counts=arguments.counts,
        corrects=arguments.corrects,
        encoding=arguments.encoding,
    )


def _read(arguments: argparse.Namespace, **options: Any) -> BookRows:
    """Takes the options of `imports.read_list`."""
    try:
        with arguments.file.open("rb") as file:
            return imports.read_list(file, sheet=arguments.sheet, **options)
    except OSError as error:
        sys.exit(f"{arguments.file} cannot be read: {error.strerror}")


def _clear_preview(
    shop: Shop, arguments: argparse.Namespace, choices: Choices
) -> tuple[BookRows, imports.ImportPreview, bool]:
    """Reads the list and asks questions until it is clear. Exits if there is nobody to ask.

    Returns the rows, their preview, and whether the user had to answer a question.
    """
    is_strict = not arguments.ignore_rest
    settings = read_settings(shop)
    read = partial(
        _read,
        arguments,
        currency=settings.currency,
        time_zone=settings.time_zone,
        recall=None if arguments.forget else partial(imports.read_memory, shop),
        is_strict=is_strict,
    )
    has_asked = False
    while True:
        try:
            rows = read(choices=choices)
        except UnclearListError as error:
            rows, held_books, with_counts = _doubts_of_guess(shop, error.guessed, arguments)
        else:
            preview = _preview(shop, rows, arguments)
            held_books = preview.unclear
            with_counts = preview.needs_meaning and bool(rows.questions)
            if preview.delivery_question:
                rows = rows.asking(preview.delivery_question)
            elif not with_counts:
                return rows, preview, has_asked

        _show_lines(_HELD, held_books, "yellow")
        if not (sys.stdin.isatty() and sys.stdout.isatty()):
            lines = book_questions.as_options(rows, with_counts=with_counts, is_strict=is_strict)
            sys.exit("\n".join([*lines, "Nothing was changed. Repeat the command with one answer to each question."]))
        choices = choices.updated(book_questions.ask(rows, with_counts=with_counts, is_strict=is_strict))
        has_asked = True


def _preview(shop: Shop, rows: BookRows, arguments: argparse.Namespace) -> imports.ImportPreview:
    return imports.preview_import(
        shop,
        rows,
        again=arguments.again,
        restore=arguments.restore,
        counts=rows.choices.counts,
        corrects=rows.choices.corrects,
    )


def _doubts_of_guess(shop: Shop, rows: BookRows, arguments: argparse.Namespace) -> tuple[BookRows, Sequence[str], bool]:
    """Finds the doubts that only the catalogue reveals, so that they are asked together with the list's own.

    Returns the rows with any question about titles, the books whose quantity is unclear because orders hold copies, and
    whether the quantities need a meaning.
    """
    try:
        preview = _preview(shop, rows, arguments)
    except ShopError:
        # The rows are only a guess, so the error may disappear once the questions are answered.
        return rows, (), False
    if preview.lacks_titles:
        rows = rows.asking_for_titles()
    return rows, preview.unclear, preview.needs_meaning


def _show_sources(rows: BookRows) -> None:
    if rows.layout:
        echo(f"Layout: {rows.layout}")
    if rows.has_memory:
        echo("Your earlier answers for this header row are used (--forget asks again).")
    echo("The fields are read from these columns (--column changes one):")
    width = max(map(len, rows.sources), default=0)
    for field, source in rows.sources.items():
        echo(f"  {field:<{width}}  {source}")


def _show_lines(heading: str, lines: Sequence[str], style: Style) -> None:
    if lines:
        echo(heading, style=style)
        print_first(lines, None, "books")


def _show_preview(preview: imports.ImportPreview, limit: int | None) -> None:
    print_first(preview.notes, limit, "notes", indent="")
    print_first(preview.changes, limit, "changes", lambda change: describe_change(change, preview.on_hand))
    echo(preview.counts())
    for warning in preview.warnings:
        echo(warning, style="yellow")
    _show_lines(_HELD, preview.unclear, "yellow")
    if count := len({problem.row for problem in preview.problems}):
        echo("1 row has a problem:" if count == 1 else f"{count:,} rows have a problem:", style="red")
        print_first(preview.problems, limit, "problems")
