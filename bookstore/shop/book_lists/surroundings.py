"""Checks the text around a table, and refuses the table if that text casts doubt on its prices or quantities."""

import re
from collections.abc import Collection, Iterator
from typing import Final

from bookstore.shop.book_lists.cells import FileTable, is_empty
from bookstore.shop.book_lists.columns import Header
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.headings import has_phrase, words_of
from bookstore.shop.book_lists.layouts import DATA, is_listed, listed
from bookstore.shop.errors import InvalidInputError
from utils.domain.money import CURRENCY_CODE

# These currency codes usually mean something else in a shop's name or address, as in "RON'S BOOKS, Paris FR".
_WORD_LIKE: Final = re.compile(r"(?<![A-Z(])(?:BAM|COP|FR|FT|GEL|MAD|PEN|RON|RUB|TRY)(?![A-Z])")
_ABOUT_MONEY: Final = re.compile(r"price|currenc|preis|prix|\bin [A-Z]{3}\b", re.IGNORECASE)


def check_surroundings(table: FileTable, header: Header, file_name: str, chosen: Collection[str]) -> None:
    """`chosen` holds the fields whose columns the user chose. Raises InvalidInputError."""
    above = [" ".join(map(str, row)).strip() for row in table.rows[: header.row - 1] if not is_empty(row)]
    texts = {line: f"the table is headed “{line[:80]}”" for line in (table.name, *above)}
    names = {table.name: f"the sheet is called “{table.name}”", file_name: f"the file is called “{file_name}”"}
    document = "" if header.layout.name else next(_signs_of_document(header, texts, names), "")
    if "copies" in header.columns and "copies" not in chosen and "received" not in chosen:
        name = header.columns["copies"][0].name
        if document and not has_phrase(words_of(name), DATA.documents.certain):
            choices = f'received="{name}" to add the copies, copies="{name}" to replace the stock, or copies=""'
            raise InvalidInputError(f"{document}: choose {choices} to keep the stock", argument="column")
    if "price" in header.columns and "price" not in chosen:
        name = header.columns["price"][0].name
        if doubt := next(_price_doubts(header, name, texts | names, document), ""):
            raise InvalidInputError(
                f'{doubt}: choose price="{name}" if the column holds your selling prices in {shop_currency().name}, or '
                'price="" to ignore the column',
                argument="column",
            )


def _signs_of_document(header: Header, texts: dict[str, str], names: dict[str, str]) -> Iterator[str]:
    """Describes each sign that the table is a delivery note, an invoice or a similar document."""
    phrases = DATA.documents.phrases
    yield from (sign for text, sign in texts.items() if has_phrase(words_of(text), phrases))
    yield from (
        sign for name, sign in names.items() if has_phrase(words_of(name), f"{phrases}, {DATA.documents.names}")
    )
    starts = tuple(f"{phrase} " for phrase in listed(phrases))
    for name in header.headings:
        words = words_of(shop_currency().pattern.sub(" ", name))
        if f"{words} ".startswith(starts) or words == "sales" or has_phrase(words, DATA.documents.figures):
            yield f"the table has a column “{name}”"


def _price_doubts(header: Header, name: str, texts: dict[str, str], document: str) -> Iterator[str]:
    qualifiers = DATA.qualifiers["price"]
    may_be_foreign = "currency" not in header.columns and not shop_currency().pattern.search(name)
    if may_be_foreign and "exported" in header.columns and shop_currency().code != CURRENCY_CODE:
        # Exports in any other currency have a currency column.
        yield "the file looks like an export with prices in euros"
    for text, sign in texts.items():
        # A lower-case match is more likely to be a word, such as "pen", than a currency.
        searched = text if _ABOUT_MONEY.search(text) else _WORD_LIKE.sub("", text)
        currency = foreign_currency(searched) if may_be_foreign else ""
        is_foreign = currency and (currency == currency.upper() or "price" in text.casefold())
        if is_foreign or has_phrase(words_of(text), qualifiers.above):
            yield sign
    is_stock = any(has_phrase(words_of(each.name), DATA.documents.certain) for each in header.columns.get("copies", ()))
    if document and not is_stock and not has_phrase(words_of(name), DATA.documents.certain):
        yield document
    if "received" in header.columns and is_listed(name, qualifiers.billed):
        yield f"in a delivery, “{name}” may be the price that you paid"
