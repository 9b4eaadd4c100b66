"""`bookstore books cover` and `bookstore books covers`: set the covers of books from image files."""

import argparse
import sys
import warnings
from collections import Counter
from pathlib import Path

from bookstore.cli.nodes import addressed_nodes
from bookstore.cli.terminal import echo
from bookstore.shop.books import covers
from bookstore.shop.commands.book_output import NOT_APPLIED, SHOWN_MAX, print_first
from bookstore.shop.commands.progress import progress_bar
from bookstore.shop.connection import Shop


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """Raises ShopError."""
    # Pillow warns about oversized images, which are refused anyway, and about damaged metadata, which is dropped.
    warnings.filterwarnings("ignore", module="PIL")
    is_folder = arguments.action == "covers"
    stores_images = arguments.yes if is_folder else not arguments.clear
    database = addressed_nodes(data_directory, arguments, "db_node")
    suggestions = _suggestions_node(data_directory, arguments) if stores_images else ""
    with Shop(database_nodes=database, suggestions_node=suggestions) as shop:
        if is_folder:
            _set_from_folder(shop, arguments)
        elif arguments.clear:
            change = covers.clear_cover(shop, arguments.book)
            result = "has no cover to clear" if change.after == change.before else "has its generated cover again"
            echo(f"{change.after.describe()} {result}.")
        else:
            with arguments.file.open("rb") as file:
                change = covers.set_cover(shop, arguments.book, file)
            result = "already has this cover" if change.after == change.before else "has a new cover"
            echo(f"{change.after.describe()} {result}.")


def _suggestions_node(data_directory: Path, arguments: argparse.Namespace) -> str:
    if arguments.suggestions:
        return str(arguments.suggestions)
    if arguments.nodes:
        sys.exit("The suggestions service stores the images: with --nodes, also give --suggestions HOST:PORT.")
    return ",".join(addressed_nodes(data_directory, arguments, "suggestions"))


def _set_from_folder(shop: Shop, arguments: argparse.Namespace) -> None:
    shown_max = None if arguments.all else SHOWN_MAX
    process = covers.apply_folder if arguments.yes else covers.preview_folder
    with progress_bar("Images") as show:
        report = process(shop, arguments.folder, show)
    print_first(report.changes, shown_max, "changes", _description)
    replaced = sum(bool(change.book.details.cover) for change in report.changes)
    echo(f"Covers: {len(report.changes) - replaced:,} new, {replaced:,} replaced, {report.unchanged:,} unchanged.")
    for kind, count in Counter(problem.kind for problem in report.problems).items():
        echo(f"Skipped {count:,} {kind} file{'s' * (count > 1)}:", style="red")
        print_first([problem for problem in report.problems if problem.kind == kind], shown_max, "problems")
    if report.changes:
        echo("Done. The storefront shows the covers within seconds." if arguments.yes else NOT_APPLIED)
    if report.problems:
        sys.exit(1)


def _description(change: covers.CoverChange) -> str:
    return f"{'replaced' if change.book.details.cover else 'new'}: {change.name} → {change.book.describe()}"
