"""Reads a list in the encoding that the owner confirmed for an earlier file with the same header row."""

import contextlib
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists import encodings
from bookstore.shop.book_lists.cells import FileTables
from bookstore.shop.book_lists.choices import Choices
from bookstore.shop.book_lists.headers import locate_table
from bookstore.shop.book_lists.memory import Recall, memory_key
from bookstore.shop.book_lists.surroundings import context_of
from bookstore.shop.book_lists.tables import reread


def in_remembered_encoding(tables: FileTables, choices: Choices, recall: Recall) -> FileTables:
    """Returns the tables as they are if their encoding is certain, or if no remembered one fits."""
    guess = tables.guessed_encoding
    if guess is None:
        return tables
    try:
        table, row, headings = locate_table(tables.tables, None, choices.columns, choices.defaults)
    except InvalidInputError:
        # `read_rows` reports this.
        return tables
    context = context_of(table, row, tables.file_name)
    for key in dict.fromkeys(memory_key(each, context) for each in _spellings(headings, guess.name)):
        encoding = recall(key).choices.encoding if key else None
        # Two suppliers can have the same header row, so the answer for one may not suit the other.
        if encoding and encodings.is_plausible(guess.data, encoding):
            note = f"The file is read as {encoding}, like the earlier files with these headings."
            return replace(reread(tables, guess.data, encoding), notes=[note])
    return tables


def _spellings(headings: Sequence[str], guessed: str) -> Iterator[Sequence[str]]:
    """Yields the headings in each encoding, because a wrong guess garbles the header row too."""
    yield headings
    for encoding in encodings.LEGACY:
        with contextlib.suppress(UnicodeError):
            yield [heading.encode(guessed).decode(encoding) for heading in headings]
