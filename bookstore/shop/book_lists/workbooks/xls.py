"""Finds the cells of an Excel 97-2003 workbook that hold an error or are formatted with a unit (see marks.py).

Such a workbook holds records ([MS-XLS]) in a compound file ([MS-CFB]).
"""

import struct
from collections.abc import Iterator, Sequence
from typing import Final

from bookstore.shop.book_lists.workbooks.marks import PasswordError, SheetMarks, Unit, error_cell, unit_of_format

_EOF, _FILE_PASS, _BOUND_SHEET, _FORMAT, _XF = 0x000A, 0x002F, 0x0085, 0x041E, 0x00E0
_NUMBER, _RK, _MUL_RK, _FORMULA, _BOOL_ERR = 0x0203, 0x027E, 0x00BD, 0x0006, 0x0205
_STRING_TOKEN: Final = b"\x17"
_ERRORS: Final = {0: "#NULL!", 7: "#DIV/0!", 15: "#VALUE!", 23: "#REF!", 29: "#NAME?", 36: "#NUM!", 42: "#N/A"}
# A compound file stores any stream below this size in mini sectors, which are inside the root entry's stream.
_MINI_STREAM_BYTES, _MINI_SECTOR_BYTES = 4096, 64
_ENTRY_BYTES: Final = 128


def scan(data: bytes) -> dict[str, SheetMarks]:
    """Returns the marks by sheet name. The result is empty if the workbook is malformed or predates Excel 97."""
    try:
        stream = _workbook_stream(data)
        return {} if stream is None else _sheets(stream)
    except (struct.error, IndexError):
        return {}


def _sheets(stream: bytes) -> dict[str, SheetMarks]:
    codes, format_ids, offsets = {}, [], {}
    for kind, body in _records(stream, 0):
        if kind == _FILE_PASS:
            raise PasswordError
        if kind == _FORMAT:
            codes[_short(body, 0)] = _text(body[4:], _short(body, 2))
        elif kind == _XF:
            format_ids.append(_short(body, 2))
        elif kind == _BOUND_SHEET:
            offsets[_text(body[7:], body[6])] = _long(body, 0)
    units = [unit_of_format(format_id, codes) for format_id in format_ids]
    return {name: _sheet(_records(stream, offset), units) for name, offset in offsets.items()}


def _sheet(records: Iterator[tuple[int, bytes]], units: Sequence[Unit | None]) -> SheetMarks:
    marks = SheetMarks()
    for kind, body in records:
        if kind not in (_NUMBER, _RK, _MUL_RK, _FORMULA, _BOOL_ERR):
            continue
        row, column, style = struct.unpack_from("<3H", body)
        if kind == _MUL_RK:
            for index, (style,) in enumerate(struct.iter_unpack("<H4x", body[4:-2])):
                marks.add(row, column + index, units[style])
        elif kind == _BOOL_ERR and body[7]:
            marks.add(row, column, error_cell(_ERRORS.get(body[6], "")))
        # A formula result that ends in two 0xFF bytes is not a number. If its first byte is 2, the result is an error.
        elif kind == _FORMULA and body[12:14] == b"\xff\xff" and body[6] == 2:
            marks.add(row, column, error_cell(_ERRORS.get(body[8], "")))
        elif kind == _FORMULA and (text := _constant_text(body[22:])):
            # When LibreOffice reads a formula such as ="00123" from a CSV file, it stores 0 as the formula's result.
            marks.add(row, column, text)
        else:
            marks.add(row, column, units[style])
    return marks


def _constant_text(tokens: bytes) -> str:
    """Returns the text of a formula that consists of one string, or "" for any other formula."""
    is_one_string = tokens.startswith(_STRING_TOKEN) and len(tokens) == 3 + tokens[1] * (1 + (tokens[2] & 1))
    return _text(tokens[2:], tokens[1]) if is_one_string else ""


def _records(stream: bytes, offset: int) -> Iterator[tuple[int, bytes]]:
    while (kind := _short(stream, offset)) != _EOF:
        start = offset + 4
        offset = start + _short(stream, offset + 2)
        yield kind, stream[start:offset]


def _text(flagged: bytes, length: int) -> str:
    """Decodes a string whose first byte says whether each character has one byte or two."""
    if flagged[0] & 1:
        return flagged[1 : 1 + 2 * length].decode("utf-16-le", "replace")
    return flagged[1 : 1 + length].decode("latin-1")


def _workbook_stream(data: bytes) -> bytes | None:
    size = 4096 if _short(data, 30) == 12 else 512
    sectors = _split(data, size)[1:]
    # The header lists the first sectors of the allocation table. The other sector numbers are in a linked list.
    listed, following = list(_longs(data[76:512])), _long(data, 68)
    while following < len(sectors) and len(listed) < len(sectors):
        *more, following = _longs(sectors[following])
        listed += more
    table = _longs(b"".join(sectors[number] for number in listed if number < len(sectors)))
    entries = _split(_chain(sectors, table, _long(data, 48)), _ENTRY_BYTES)
    for entry in entries:
        name = bytes(entry[:64]).decode("utf-16-le", "replace").partition("\0")[0].lower()
        # An encrypted .xlsx file is a compound file too.
        if name == "encryptedpackage":
            raise PasswordError
        if name == "workbook":
            if _long(entry, 120) < _MINI_STREAM_BYTES:
                mini_stream = _chain(sectors, table, _long(entries[0], 116))
                table = _longs(_chain(sectors, table, _long(data, 60)))
                sectors = _split(mini_stream, _MINI_SECTOR_BYTES)
            return _chain(sectors, table, _long(entry, 116))
    return None


def _chain(sectors: Sequence[memoryview], table: Sequence[int], number: int) -> bytes:
    parts: list[memoryview] = []
    # The second condition ends a chain that a damaged file has linked into a cycle.
    while number < len(sectors) and len(parts) < len(sectors):
        parts.append(sectors[number])
        number = table[number]
    return b"".join(parts)


def _split(data: bytes, size: int) -> list[memoryview]:
    view = memoryview(data)
    return [view[start : start + size] for start in range(0, len(data), size)]


def _short(data: bytes, offset: int) -> int:
    return int(struct.unpack_from("<H", data, offset)[0])


def _long(data: bytes | memoryview, offset: int) -> int:
    return int(struct.unpack_from("<I", data, offset)[0])


def _longs(data: bytes | memoryview) -> tuple[int, ...]:
    return struct.unpack_from(f"<{len(data) // 4}I", data)
