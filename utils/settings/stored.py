"""The format of the shop's settings in the replicated database.

The settings are one JSON document. A database value is too short for it, so the document is split over the keys
`settings:part:<n>`, and `settings:shop` holds a header. A writer must write all the keys in one transaction.

What the shop itself notes about its settings is in *flags*, which are keys of their own. So they can be set without a
document, and need no format version. A flag is set if its value is not empty.
"""

import zlib
from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import asdict, replace

from utils.db_client.keys import SETTINGS_PREFIX
from utils.settings.schema import SETTINGS_VERSION, ShopSettings
from utils.storage.formats import FormatTooNewError

VERSION: Final = SETTINGS_VERSION
PREFIX: Final = SETTINGS_PREFIX
# Every import writes this key, so its version in the database is the version of the settings.
HEADER_KEY: Final = PREFIX + "shop"
# A document of this size fits in one transaction and in one page of a scan, so it is written and read atomically.
DOCUMENT_BYTES_MAX: Final = 980_000
_PART_LENGTH: Final = 16_000
_STAYS_LIVE: Final = PREFIX + "stays_live"
CATCHING_UP_KEY: Final = PREFIX + "catching_up"
# The document has a rate of 0 also if the owner has stated none.
_ZERO_TAX_STATED: Final = PREFIX + "zero_tax_stated"
_SET: Final = "yes"


class _Versioned(msgspec.Struct):
    version: int


class _Header(_Versioned):
    parts: int
    crc32: int


def encode(settings: ShopSettings) -> dict[str, str]:
    """Returns the values to write, by key. Raises ValueError if the settings are too large."""
    fields = asdict(replace(settings, tax=replace(settings.tax, percent=settings.tax.standard_percent)))
    flags = {
        _STAYS_LIVE: fields.pop("stays_live"),
        CATCHING_UP_KEY: fields.pop("is_catching_up"),
        _ZERO_TAX_STATED: settings.tax.percent == "0",
    }
    data = msgspec.json.encode(fields)
    if len(data) > DOCUMENT_BYTES_MAX:
        raise ValueError(f"the settings take {len(data):,} bytes, and the limit is {DOCUMENT_BYTES_MAX:,}")
    document = data.decode()
    parts = [document[start : start + _PART_LENGTH] for start in range(0, len(document), _PART_LENGTH)]
    header = msgspec.json.encode(_Header(settings.format_version, len(parts), zlib.crc32(data))).decode()
    return {
        HEADER_KEY: header,
        **{_part_key(number): part for number, part in enumerate(parts)},
        **{key: _SET for key, is_set in flags.items() if is_set},
    }


def made_live(header: int | str | None) -> dict[str, int | str]:
    """Returns the values to write so that any settings are live. `header` is HEADER_KEY's value.

    The header is written again, because readers cache the settings by its version.
    """
    return {_STAYS_LIVE: _SET, **({} if header is None else {HEADER_KEY: header})}


def after_loss(header: int | str | None) -> dict[str, int | str]:
    """Like `made_live`, for a live shop whose latest changes are lost. Its settings may be from before it went live."""
    return {**made_live(header), CATCHING_UP_KEY: _SET}


def decode(entries: Mapping[str, int | str]) -> ShopSettings:
    """Takes the values of the keys that begin with PREFIX, by full key. Returns the defaults if there are none.

    Raises FormatTooNewError for a later format, and ValueError if the entries are damaged or belong to different
    imports. Never use the defaults instead: a live shop would then accept simulated payments.
    """
    flags = (_STAYS_LIVE, CATCHING_UP_KEY, _ZERO_TAX_STATED)
    has_document = any(key.startswith(PREFIX) and key not in flags for key in entries)
    settings = _decode_document(entries) if has_document else ShopSettings()
    if settings.tax.percent == "0" and not entries.get(_ZERO_TAX_STATED):
        settings = replace(settings, tax=replace(settings.tax, percent=""))
    return with_flags(settings, entries)


def may_be_live(entries: Mapping[str, int | str]) -> bool:
    """Takes what `decode` takes. Settings that cannot be read count as live."""
    try:
        return decode(entries).is_live
    except (FormatTooNewError, ValueError):
        return True


def with_flags(settings: ShopSettings, entries: Mapping[str, int | str]) -> ShopSettings:
    """Returns `settings` with the state that the stored flags give the shop."""
    flagged = replace(settings, is_catching_up=bool(entries.get(CATCHING_UP_KEY)))
    return flagged.kept_live() if entries.get(_STAYS_LIVE) else flagged


def _decode_document(entries: Mapping[str, int | str]) -> ShopSettings:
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
