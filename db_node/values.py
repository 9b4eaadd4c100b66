"""The types of the key-value store: its values, the operations on them, and their results."""

import enum

import msgspec

# The Python objects of one key, and their places in the dictionary and in its copy for a snapshot.
_KEY_OVERHEAD_BYTES = 260

Value = int | str
# The number of copies, by book key.
Quantities = dict[str, int]


class KeyEntry(msgspec.Struct, frozen=True):
    """The result of reading a key. For a stock key, `value` includes the `reserved` copies."""

    key: str
    value: Value
    version: int
    reserved: int = 0
    # The copies that orders have reserved or taken, but that a count did not find.
    missing: int = 0


class StoredValue(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    # A count can take a book's stock below its reserved copies, and below 0. The difference is missing, so copies that
    # arrive or are restocked replace the missing ones before any can be sold.
    value: Value
    # The version is 1 after the key's first write, and grows by one with each further write.
    version: int
    history: bytes = b""


class LoggedOperation(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One step of a transaction. It writes `put`, or adds `add` to an integer, or only checks the key's version."""

    key: str
    put: Value | None = None
    add: int | None = None
    # An expected version of 0 means that the key must not exist yet.
    expected_version: int | None = None


class Written(msgspec.Struct, frozen=True, tag="Written"):
    version: int


class StockLeft(msgspec.Struct, frozen=True, tag="StockLeft"):
    stock: int
    version: int


class RefusalReason(enum.StrEnum):
    KEY_UNKNOWN = "key_unknown"
    VERSION_CONFLICT = "version_conflict"
    WRONG_VALUE = "wrong_value"
    TOO_FEW_COPIES = "too_few_copies"
    FULL = "full"
    REQUEST_FORGOTTEN = "request_forgotten"
    TOO_MANY_COPIES = "too_many_copies"
    NOT_COMMITTED = "not_committed"


class Refusal(msgspec.Struct, frozen=True, tag="Refusal", omit_defaults=True):
    """The result of a write that was refused and changed nothing."""

    reason: RefusalReason
    message: str
    # The key that made a transaction fail.
    key: str = ""


WriteResult = Written | StockLeft | Refusal


def footprint(key: str, stored: StoredValue) -> int:
    """Estimates the bytes that a key adds to its node's peak memory, which includes a snapshot and the log."""
    text = stored.value if isinstance(stored.value, str) else ""
    # With one character beyond ASCII, Python may use two bytes for each, and keeps a copy in UTF-8.
    bytes_per_character = 2 if text.isascii() else 4
    return _KEY_OVERHEAD_BYTES + 2 * (len(key) + len(stored.history)) + bytes_per_character * len(text)
