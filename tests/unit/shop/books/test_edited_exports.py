"""A count that is typed into a fresh export is applied, and a count that predates a sale is not."""

import io

import pytest

from bookstore.shop.books import catalogue, imports, totals
from bookstore.shop.books.exports import export_books
from bookstore.shop.connection import Shop
from tests.support.bookstore.local_database import LocalDatabase, import_text, preview


def export(shop: Shop, suffix: str = ".csv") -> bytes:
    imports.record_export(shop)
    return export_books(catalogue.list_books(shop), suffix)


def test_a_fresh_export_can_restore_the_count_of_an_earlier_import(shop: Shop, database: LocalDatabase) -> None:
    import_text(shop, "Title,Price,Copies\nFiasco,12.50,5")
    database.sell("Fiasco")
    edited = export(shop).decode("utf-8-sig").replace(",12.5,4,", ",12.5,5,")
    imported = import_text(shop, edited)
    assert (catalogue.get_book(shop, "Fiasco").copies, imported.warnings) == (5, [totals.QUEUE_UNKNOWN])
    assert "goes back to 5" in imported.notes[0]
    # The same file cannot undo a later sale.
    database.sell("Fiasco")
    assert preview(shop, edited).needs_again
    # Nor can that file with a new price, although the stock is again what it was at the export.
    import_text(shop, edited.replace(",12.5,", ",9,"))
    assert catalogue.get_book(shop, "Fiasco").copies == 4
    import_text(shop, export(shop).decode("utf-8-sig").replace(",9,4,", ",8,5,"))
    assert catalogue.get_book(shop, "Fiasco").copies == 5
    database.sell("Fiasco")
    database.sell("Fiasco")
    import_text(shop, edited.replace(",12.5,", ",7,"))
    assert catalogue.get_book(shop, "Fiasco").copies == 3


@pytest.mark.parametrize("suffix", [".csv", ".tsv", ".xlsx", ".json"])
def test_paragraphs_survive_an_export_and_an_import(shop: Shop, suffix: str) -> None:
    description = '- One, "two";\nthree.\n\n=Four, five, six.\n\nSeven.'
    catalogue.add_book(shop, "Kelp", price="5", copies="1", description=description)
    (row,) = imports.read_list(io.BytesIO(export(shop, suffix))).rows
    assert row.description == description
