"""Checks the text around a table, and asks if that text casts doubt on its prices or quantities."""

import re
from collections.abc import Collection, Iterator
from typing import Final, NamedTuple

from bookstore.shop.book_lists.cells import FileTable, is_empty
from bookstore.shop.book_lists.columns import Header, values_of
from bookstore.shop.book_lists.currencies import foreign_currency, shop_currency
from bookstore.shop.book_lists.headings import has_phrase, is_certain, words_of
from bookstore.shop.book_lists.layouts import DATA, is_listed, listed
from bookstore.shop.book_lists.questions import Ask, Question, refuse
from bookstore.shop.book_lists.texts import shown
from utils.domain.money import CURRENCY_CODE

# These currency codes usually mean something else in a shop's name or address, as in "RON'S BOOKS, Paris FR".
_WORD_LIKE: Final = re.compile(r"(?<![A-Z(])(?:BAM|COP|FR|FT|GEL|MAD|PEN|RON|RUB|TRY)(?![A-Z])")
_ABOUT_MONEY: Final = re.compile(r"price|currenc|preis|prix|\bin [A-Z]{3}\b", re.IGNORECASE)


class Context(NamedTuple):
    """What the names of the file and the sheet, and the text above the table, may say about the table."""

    is_document: bool
    has_net_prices: bool
    currency: str


def context_of(table: FileTable, row: int, file_name: str) -> Context:
    """`row` is the number of the header row."""
    above = " ".join(str(cell) for line in table.rows[: max(row - 1, 0)] for cell in line)
    names = f"{table.name} {file_name}"
    words = words_of(f"{names} {above}")
    is_document = has_phrase(words, DATA.documents.phrases) or has_phrase(words_of(names), DATA.documents.names)
    return Context(is_document, has_phrase(words, DATA.qualifiers["price"].above), foreign_currency(f"{names} {above}"))


def check_surroundings(
    table: FileTable, header: Header, file_name: str, chosen: Collection[str], ask: Ask = refuse
) -> None:
    """`chosen` holds the fields whose columns the user chose."""
    lines = table.rows[: header.row - 1 if any(header.headings) else header.row]
    above = [" ".join(map(str, row)).strip() for row in lines if not is_empty(row)]
    texts = {line: f"the table is headed “{shown(line, 80)}”" for line in (table.name, *above)}
    named = (("sheet", table.name), ("file", file_name))
    names = {name: f"the {kind} is called “{shown(name, 80)}”" for kind, name in named}
    document = next(_signs_of_document(header, texts, names), "")
    copies = header.columns.get("copies", ())
    if copies:
        # Without a doubt, this question is conditional: a caller may still want to know what the quantities mean.
        column = next((each for each in copies[:-1] if values_of(each, table.rows[header.row :])), copies[-1])
        is_doubtful = bool(document) and not is_certain(column.name) and not {"copies", "received"} & {*chosen}
        # Adding an export's copies would double the stock of every book.
        may_add = not header.columns.keys() & {"exported", "received"}
        reason = f"{document}, so “{column.name}” may not be the stock" if is_doubtful else ""
        ask(Question("copies", reason, [column], is_conditional=not is_doubtful, may_add=may_add))
    if "price" in header.columns and "price" not in chosen:
        price = header.columns["price"][:1]
        for doubt in _price_doubts(header, price[0].name, texts | names):
            ask(Question("price", doubt, price))
        if document and not is_certain(price[0].name):
            reason = f"{document}, so “{price[0].name}” may not be your selling price"
            ask(Question("price", reason, price, is_conditional=any(is_certain(each.name) for each in copies)))
        if header.columns.keys() & {"copies", "received"} and is_listed(price[0].name, DATA.qualifiers["price"].billed):
            reason = f"in a delivery, “{price[0].name}” may be the price that you paid"
            ask(Question("price", reason, price, is_conditional="received" not in header.columns))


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


def _price_doubts(header: Header, name: str, texts: dict[str, str]) -> Iterator[str]:
    may_be_foreign = "currency" not in header.columns and not shop_currency().pattern.search(name)
    if may_be_foreign and "exported" in header.columns and shop_currency().code != CURRENCY_CODE:
        # Exports in any other currency have a currency column.
        yield "the file looks like an export with prices in euros"
    for text, sign in texts.items():
        # A lower-case match is more likely to be a word, such as "pen", than a currency.
        searched = text if _ABOUT_MONEY.search(text) else _WORD_LIKE.sub("", text)
        currency = foreign_currency(searched) if may_be_foreign else ""
        is_foreign = currency and (currency == currency.upper() or "price" in text.casefold())
        if is_foreign or has_phrase(words_of(text), DATA.qualifiers["price"].above):
            yield f"{sign}, so “{name}” may not be your selling price in {shop_currency().name}"
