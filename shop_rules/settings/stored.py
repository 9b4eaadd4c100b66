"""The format of the shop's settings in the replicated database.

The settings are one JSON document. A database value is too short for it, so the document is split over the keys
`settings:part:<n>`, and `settings:shop` holds a header. A writer must write all the keys in one transaction.
"""

import zlib
from collections.abc import Mapping
from typing import Final

import msgspec

from shop_rules.settings.schema import SETTINGS_VERSION, ShopSettings
from utils.storage.formats import FormatTooNewError

VERSION: Final = SETTINGS_VERSION
PREFIX: Final = "settings:"
# Every import writes this key, so its version in the database is the version of the settings.
HEADER_KEY: Final = PREFIX + "shop"
# A document of this size fits in one transaction and in one page of a scan, so it is written and read atomically.
DOCUMENT_BYTES_MAX: Final = 980_000
_PART_LENGTH: Final = 16_000


class _Versioned(msgspec.Struct):
    version: int


class _Header(_Versioned):
    parts: int
    crc32: int


def encode(settings: ShopSettings) -> dict[str, str]:
    """Returns the values to write, by key. Raises ValueError if the settings are too large."""
    data = msgspec.json.encode(settings)
    if len(data) > DOCUMENT_BYTES_MAX:
        raise ValueError(f"the settings take {len(data):,} bytes, and the limit is {DOCUMENT_BYTES_MAX:,}")
    document = data.decode()
    parts = [document[start : start + _PART_LENGTH] for start in range(0, len(document), _PART_LENGTH)]
    header = msgspec.json.encode(_Header(settings.format_version, len(parts), zlib.crc32(data))).decode()
    return {HEADER_KEY: header} | {_part_key(number): part for number, part in enumerate(parts)}


def decode(entries: Mapping[str, int | str]) -> ShopSettings:
    """Takes the values of the keys that begin with PREFIX, by full key. Returns the defaults if there are none.

    Raises FormatTooNewError for a later format, and ValueError if the entries are damaged or belong to different
    imports. Never use the defaults instead: a live shop would then accept simulated payments.
    """
    if not any(key.startswith(PREFIX) for key in entries):
        return ShopSettings()
    try:
        text = str(entries[HEADER_KEY])
        if (version := msgspec.json.decode(text, type=_Versioned).version) > VERSION:
            raise FormatTooNewError("the shop's settings", version, VERSION, HEADER_KEY)
        header = msgspec.json.decode(text, type=_Header)
        data = "".join(str(entries[_part_key(number)]) for number in range(header.parts)).encode()
        if zlib.crc32(data) != header.crc32:
            raise ValueError("the stored settings are damaged: their checksum is wrong")
        return msgspec.json.decode(data, type=ShopSettings)
    except KeyError as error:
        raise ValueError(f"the stored settings are damaged: the key {error} is missing") from error
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(f"the stored settings are damaged: {error}") from error


def _part_key(number: int) -> str:
    return f"{PREFIX}part:{number}"
