"""The actions of `bookstore books` that import or export files. Their libraries are slow to load."""

import argparse
from pathlib import Path

from bookstore.cli.nodes import addressed_nodes
from bookstore.cli.terminal import echo
from bookstore.shop.books import catalogue, imports
from bookstore.shop.books.exports import export_books
from bookstore.shop.commands import book_import, covers
from bookstore.shop.commands.export_file import write_export
from bookstore.shop.connection import Shop


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """Raises ShopError."""
    match arguments.action:
        case "import":
            book_import.run(data_directory, arguments)
        case "cover" | "covers":
            covers.run(data_directory, arguments)
        case "export":
            _export(addressed_nodes(data_directory, arguments, "db_node"), arguments.file)


def _export(nodes: list[str], file: Path) -> None:
    with Shop(database_nodes=nodes) as shop:
        books = catalogue.list_books(shop)
        write_export(file, export_books(books, file.suffix))
        imports.record_export(shop)
    echo(f"Exported {len(books):,} books to {file}")
