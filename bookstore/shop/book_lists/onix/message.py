"""Streams an ONIX 3 message into a table that has one row for each product."""

import re
from collections.abc import Iterable, Iterator
from typing import Final
from xml.etree.ElementTree import Element, ParseError, TreeBuilder

from defusedxml import DefusedXmlException
from defusedxml.ElementTree import DefusedXMLParser

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import BrokenCell, Cell, FileTable, FileTables, check_size
from bookstore.shop.book_lists.currencies import shop_currency
from bookstore.shop.book_lists.encodings import decoded_chunks
from bookstore.shop.book_lists.onix import product, supply
from bookstore.shop.book_lists.onix.tags import reference_name, text
from bookstore.shop.book_lists.shop_time import shop_today

COLUMNS: Final = (
    "Title", "Author", "ISBN", "SKU", "Price", "Currency", "Copies", "Year", "Subjects", "Description", "Format",
    "Publisher", "Language", "Status",
)  # fmt: skip
# The table has this column too if a record's only usable price excludes tax. It is read only if the user chooses it.
_ANY_PRICE: Final = "Price with or without tax"
_WITHOUT_TAX: Final = f'excludes tax: if your shop charges no tax, choose price="{_ANY_PRICE}"'
RECORD_LENGTH_MAX: Final = 16_000_000

_XML: Final = re.compile(rb"<(\?xml|!--|!DOCTYPE|[\w:.-]+(\s+[\w:.-]+\s*=|\s*>\s*<))", re.IGNORECASE)
# White space, and the bytes of the byte order marks.
_BEFORE_MARKUP: Final = b" \t\r\n\xef\xbb\xbf\xfe\xff"
_DECLARED_ENCODING: Final = re.compile(rb"""\s*<\?xml[^>]*\sencoding\s*=\s*["']([\w.:-]+)""")
_TEST_RECORDS: Final = ("88", "89")


def is_xml(head: bytes) -> bool:
    # Markup consists of ASCII characters, which UTF-16 only pads with zeros.
    return _XML.match(head.replace(b"\0", b"").lstrip(_BEFORE_MARKUP)) is not None


def declared_encoding(head: bytes) -> str:
    """Returns the encoding that an XML file declares, or "". A byte order mark overrules the declaration."""
    declared = _DECLARED_ENCODING.match(head)
    name = declared[1].decode() if declared else ""
    # Some programs declare UTF-16 and then write UTF-8. In a file that really is in UTF-16, the pattern does not match.
    return "" if name.lower() == "utf-16" else name


def read_onix(chunks: Iterable[bytes], encoding: str) -> FileTables:
    """Returns a table with a header row, so product N is in row N + 1. Raises InvalidInputError."""
    table = _Table()
    try:
        for record in _records(decoded_chunks(chunks, encoding)):
            table.add(record)
    except DefusedXmlException:
        raise InvalidInputError("the XML declares entities, which ONIX 3 does not allow") from None
    except (ParseError, RecursionError) as error:
        raise InvalidInputError(f"the file is not valid XML ({error}): ask its sender for a new copy") from error
    if len(table.rows) == 1:
        raise InvalidInputError("the ONIX file has no products")
    if not table.has_price_without_tax:
        for row in table.rows:
            del row[len(COLUMNS) :]
    return FileTables([FileTable(table.rows, former_titles=table.former_titles)], layout="ONIX", notes=table.notes())


def _records(chunks: Iterable[str]) -> Iterator[Element]:
    """Yields each child of the root element when the child is complete, and then drops it from the tree."""
    builder = TreeBuilder()
    # This extra element gives access to the tree while the parser is still building it.
    document = builder.start("document", {})
    parser = DefusedXMLParser(target=builder)
    length = 0
    for chunk in chunks:
        try:
            parser.feed(chunk if len(document) else chunk.lstrip())
        finally:
            # Check the ONIX release even after a syntax error. An ONIX 2.1 file can fail to parse because of its
            # entities, and "wrong release" is then the more useful message.
            for root in document:
                _check_release(root)
        length += len(chunk)
        if length > RECORD_LENGTH_MAX:
            raise InvalidInputError(f"the XML has a record of more than {RECORD_LENGTH_MAX:,} characters")
        if len(document) and (complete := document[0][:-1]):
            del document[0][:-1]
            length = 0
            yield from complete
    parser.close()
    yield from document[0]


def _check_release(root: Element) -> None:
    if (name := reference_name(root.tag)) != "ONIXMessage":
        raise InvalidInputError(
            f"the file is XML with the root element <{name[:60]}>, not an ONIX 3 message: "
            "export the books as CSV, Excel (.xlsx) or ONIX 3"
        )
    # The `release` attribute has been mandatory since ONIX 3.0.
    release = root.get("release", "3" if "/onix/3." in root.tag else "2.1 or older")
    if not release.startswith("3"):
        raise InvalidInputError(f"the file is ONIX {release[:20]}: ask its sender for ONIX 3")


class _Table:
    def __init__(self) -> None:
        self.rows: list[list[Cell]] = [[*COLUMNS, _ANY_PRICE]]
        self.former_titles: dict[int, str] = {}
        self.has_price_without_tax = False
        self._header = Element("Header")
        self._today = f"{shop_today():%Y%m%d}"
        self._tests = self._without_stock = self._with_several_prices = 0

    def add(self, record: Element) -> None:
        for element in record.iter():
            element.tag = reference_name(element.tag)
        if record.tag == "Header":
            self._header = record
        elif record.tag == "Product":
            check_size(len(self.rows), 0)
            is_test = text(record, "NotificationType") in _TEST_RECORDS
            self._tests += is_test
            self.rows.append([] if is_test else self._row(record))
            if not is_test and (former := product.former_title(record)) != self.rows[-1][COLUMNS.index("Title")]:
                self.former_titles[len(self.rows)] = former

    def _row(self, record: Element) -> list[Cell]:
        status, copies = supply.status(record, self._today), supply.copies(record)
        price = any_price = supply.price(record, self._header, self._today)
        if status == supply.NOT_FOR_SALE:
            # The book is being withdrawn, so ignore an invalid price or stock. Rejecting the row would leave it on
            # sale.
            price = any_price = price if price.is_usable else supply.Price()
            copies = "" if isinstance(copies, BrokenCell) else copies
        else:
            self._without_stock += copies == ""
        if isinstance(price.amount, BrokenCell):
            any_price = supply.price(record, self._header, self._today, needs_tax=False)
            if any_price.is_usable:
                price = supply.Price(BrokenCell(f"{any_price.amount} {any_price.currency}", _WITHOUT_TAX))
                self.has_price_without_tax = True
            elif not isinstance(any_price.amount, BrokenCell):
                any_price = price
        self._with_several_prices += any_price.is_one_of_several
        cells: dict[str, Cell] = {
            **product.description(record, self._header),
            "Price": price.amount,
            "Currency": price.currency,
            "Copies": copies,
            "Status": status,
        }
        if all(cell == "" for name, cell in cells.items() if name not in ("ISBN", "SKU", "Language")):
            name = str(cells["ISBN"]) or text(record, "RecordReference")
            cells["Title"] = BrokenCell(name, "is an ONIX record without a title, author, price or stock")
        return [*(cells[name] for name in COLUMNS), any_price.amount]

    def notes(self) -> list[str]:
        prices = f"consumer prices in {shop_currency().name}"
        counted = {
            "ONIX test records are left out": self._tests,
            "ONIX records without stock need a default, such as copies=0, to add a book": self._without_stock,
            f"Of several {prices}, the fixed price or else the first is used": self._with_several_prices,
        }
        return [f"{note} ({count:,} of {len(self.rows) - 1:,} records)." for note, count in counted.items() if count]
