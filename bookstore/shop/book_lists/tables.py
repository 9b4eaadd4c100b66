"""Recognises the format of a file, and reads the file into tables of cells."""

import io
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Final

from msgspec.structs import replace

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import ROWS_MAX, BrokenCell, Cell, FileTable, FileTables, Row, is_empty
from bookstore.shop.book_lists.delimited import DelimitedRows, separators_of
from bookstore.shop.book_lists.encodings import decoded_chunks, encoding_of, unicode_encoding
from bookstore.shop.book_lists.json_rows import json_rows
from bookstore.shop.book_lists.onix.message import declared_encoding, is_xml, read_onix
from bookstore.shop.book_lists.workbooks.sheets import SIGNATURES, read_workbook

__all__ = ["BYTES_MAX", "ROWS_MAX", "BrokenCell", "Cell", "FileTable", "FileTables", "Row", "is_empty", "read_tables"]

# This limit allows an export of 200,000 books at 5 KB each. A typical book takes an eighth of that size.
BYTES_MAX: Final = 1024 * 1024 * 1024
# ONIX files may be larger, because they take several kilobytes per book and are streamed rather than loaded.
ONIX_BYTES_MAX: Final = 4 * BYTES_MAX
_CHUNK_BYTES: Final = 64 * 1024


def read_tables(file: IO[bytes] | Path, encoding: str | None = None) -> FileTables:
    """Reads CSV, TSV, a workbook, JSON or ONIX 3. Raises InvalidInputError, or OSError if the file cannot be read."""
    if isinstance(file, Path):
        with file.open("rb") as opened:
            return read_tables(opened, encoding)
    name = getattr(file, "name", "")
    return replace(_read(file, encoding), file_name=Path(name).name if isinstance(name, str) else "")


def reread(tables: FileTables, data: bytes, encoding: str) -> FileTables:
    """Returns the tables of the same file in another encoding. Raises InvalidInputError."""
    return replace(_read(io.BytesIO(data), encoding), file_name=tables.file_name)


def _read(file: IO[bytes], encoding: str | None) -> FileTables:
    head = file.read(_CHUNK_BYTES)
    if is_xml(head):
        encoding = encoding or declared_encoding(head) or unicode_encoding(head)
        return read_onix(_chunks(file, head, ONIX_BYTES_MAX), encoding)
    content = io.BytesIO()
    content.writelines(_chunks(file, head, BYTES_MAX))
    data = content.getvalue()
    if data.startswith(SIGNATURES):
        return read_workbook(data)
    encoding, guessed = encoding_of(data, encoding)
    start = head.decode(encoding, "replace").removeprefix("\ufeff").lstrip()
    if start.startswith(("[", "{")):
        text = "".join(decoded_chunks([data], encoding)).removeprefix("\ufeff")
        del content, data
        return FileTables([FileTable(json_rows(text))], guessed)
    tables = [FileTable(DelimitedRows(data, encoding, separator)) for separator in separators_of(start)]
    return FileTables(tables, guessed)


def _chunks(file: IO[bytes], head: bytes, bytes_max: int) -> Iterator[bytes]:
    """Yields `head` and then the rest of the file. A seekable file that is too large is refused before it is read."""
    too_large = InvalidInputError(f"the file exceeds the limit of {bytes_max >> 20:,} MB: import it in parts")
    if file.seekable():
        position = file.tell()
        if len(head) + file.seek(0, io.SEEK_END) - position > bytes_max:
            raise too_large
        file.seek(position)
    size, chunk = 0, head
    while chunk:
        size += len(chunk)
        if size > bytes_max:
            raise too_large
        yield chunk
        chunk = file.read(_CHUNK_BYTES)
