"""Converts the products and variants in a shop system's export to one record for each item on sale."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import BrokenCell, Row
from bookstore.shop.book_lists.columns import Column, Header, texts_of
from bookstore.shop.book_lists.headings import meaning_of
from bookstore.shop.book_lists.layouts import TITLE_PARTS, is_listed
from bookstore.shop.book_lists.records import Entry, RecordMaker, RowRecord
from utils.catalogue.attributes import TEXT_FIELDS

# A variant inherits its product's value for each of these roles, unless the variant has its own value.
_INHERITED: Final = (*TITLE_PARTS, "author", "year", "subjects", "description", *TEXT_FIELDS)
# These roles can be filled from a product option or attribute with a matching name, such as "Author".
_FROM_OPTIONS: Final = ("author", "isbn", "barcode", "year", "subjects", *TEXT_FIELDS)
# A row that has no value for any of these roles is not an item: it only adds an image to its product.
_OF_AN_ITEM: Final = frozenset({"title", "price", "copies", "sku", "barcode", "option_value"})
_LEFT_OUT: Final = {
    "not a book": "the product is a gift card, a group or an external link",
    "auction": "the listing is an auction without a fixed price",
}
_NUMBER: Final = re.compile(r"\d+")


class Variants:
    """`sources` records which option columns supplied each role. Options never supply a role that is in `settled`."""

    def __init__(self, header: Header, maker: RecordMaker, settled: Iterable[str]) -> None:
        # WooCommerce refers to a product by its SKU, or as "id:17".
        ids = header.layout.translated("id")
        self._keys = {column: "id:" * is_listed(column.name, ids) for column in header.columns.get("key", ())}
        self._maker, self._values = maker, header.values
        self._roles = set(_FROM_OPTIONS) - {*settled, *(("barcode",) if "isbn" in settled else ())}
        self.sources: dict[str, dict[str, None]] = {}

    def records(self, rows: Sequence[tuple[int, Row]]) -> Iterator[RowRecord]:
        products: dict[str, tuple[int, Row]] = {}
        for number, row in rows:
            for column, prefix in self._keys.items():
                if column.index < len(row) and (key := texts.plain(row[column.index]).strip()):
                    products.setdefault(prefix + key, (number, row))
        for number, row in rows:
            record = self._maker.make(number, row)
            found = products.get(record.text("parent"))
            product = self._maker.make(*found) if found and found[0] != number else None
            if record.text("kind") == "parent" or (product and not record.cells.keys() & _OF_AN_ITEM):
                continue
            self._apply_options(record, product)
            self._apply_values(record, row, found[1] if found else ())
            if product:
                self._inherit(record, product)
            elif "parent" in record.cells and not found:
                record.notes.add(number, "the variation's parent is not in the file, so the parent's status is unknown")
            if reason := _LEFT_OUT.get((product or record).text("kind")):
                record.notes.add(number, f"{reason}, and is left out")
            else:
                yield record

    def _apply_values(self, record: RowRecord, row: Row, product: Row) -> None:
        """Adds each value's meaning as a role. A variant with an empty cell has the value of its product."""
        for column, meanings in self._values.items():
            own, inherited = map(texts.shown, texts_of(column, (row, product)))
            if meaning := meanings.get(own or inherited):
                record.cells.setdefault(meaning, []).append((column, own or inherited or "(empty)"))

    def _inherit(self, variant: RowRecord, product: RowRecord) -> None:
        # Inherit options only from a true parent row. In Shopify, a product's first row is just another variant.
        if product.text("kind") == "parent":
            self._apply_options(product, None)
        for role in _INHERITED:
            if role in product.cells:
                variant.cells.setdefault(role, product.cells[role])
        if "title" in product.cells:
            variant.cells["title"] = product.cells["title"]
        # A variant is for sale only if its product is for sale too.
        variant.cells.setdefault("status", []).extend(product.cells.get("status", ()))
        if variant.text("copies") == "parent":
            reason = "means that the variations share one stock: give each variation its own number of copies"
            variant.cells["copies"] = [(variant.cells["copies"][0][0], BrokenCell("parent", reason))]

    def _apply_options(self, record: RowRecord, product: RowRecord | None) -> None:
        """Copies the value of each option into the role with the same name, such as "Author".

        If the record is a variant, its remaining options are combined into its format.
        """
        if "option_value" not in record.cells:
            return
        entries = [*(product.cells.get("option_name", ()) if product else ()), *record.cells.get("option_name", ())]
        names = {_number(column): str(name).strip() for column, name in entries}
        formats: list[Entry] = []
        for column, value in record.cells["option_value"]:
            name = names.get(_number(column), "")
            meaning = meaning_of(name)
            role = meaning.role if meaning and meaning.role in _FROM_OPTIONS else ""
            role = role or ("format" if "parent" in record.cells else "")
            if role in self._roles:
                self.sources.setdefault(role, {})[column.name] = None
                (formats if role == "format" else record.cells.setdefault(role, [])).append((column, value))
            elif not role:
                text = f"the attribute “{texts.shown(name)}” with the value “{texts.shown(value)}” is not imported"
                record.notes.add(record.number, text, kind=f"attribute {name}")
        if formats:
            record.cells["format"] = [(formats[0][0], " / ".join(texts.plain(value) for _, value in formats))]


def _number(column: Column) -> str:
    return "".join(_NUMBER.findall(column.name))
