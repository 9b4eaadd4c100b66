"""The stored formats that a shop may write at each format level (docs/reference/formats.md).

A shop has one active level, which only rises. A program reads the formats of every level here, but writes none above
the active one, so the previous release can return until the upgrade is finished.
"""

import enum
from typing import Final

FINISH_COMMAND: Final = "bookstore upgrade finish"


class Stored(enum.Enum):
    """The versioned formats, apart from the queue's: the version of its commands and snapshots is the level itself."""

    RAFT_LOG = enum.auto()
    RAFT_SNAPSHOT = enum.auto()
    ETCD_LAYOUT = enum.auto()
    DATABASE_COMMANDS = enum.auto()
    DATABASE_SNAPSHOT = enum.auto()
    DECISION_LOG = enum.auto()
    PAYMENT_JOURNAL = enum.auto()
    PAYMENT_COMMANDS = enum.auto()
    PAYMENT_SNAPSHOT = enum.auto()
    ORDER_RECORDS = enum.auto()
    BOOKS = enum.auto()
    COVERS = enum.auto()
    BOOK_DETAILS = enum.auto()
    SETTINGS = enum.auto()
    BACKUP = enum.auto()
    BACK_OFFICE = enum.auto()
    INVOICE_EDITION = enum.auto()


# Each level lists the versions that it raises. To change a format, add a level. Never edit a released one.
LEVELS: Final[dict[int, dict[Stored, int]]] = {
    # Release 1.0. Older data opens at this level too.
    15: {
        Stored.RAFT_LOG: 2,
        Stored.RAFT_SNAPSHOT: 1,
        Stored.ETCD_LAYOUT: 1,
        Stored.DATABASE_COMMANDS: 7,
        Stored.DATABASE_SNAPSHOT: 6,
        Stored.DECISION_LOG: 3,
        Stored.PAYMENT_JOURNAL: 5,
        Stored.PAYMENT_COMMANDS: 2,
        Stored.PAYMENT_SNAPSHOT: 2,
        Stored.ORDER_RECORDS: 11,
        Stored.BOOKS: 2,
        Stored.COVERS: 1,
        Stored.BOOK_DETAILS: 2,
        Stored.SETTINGS: 5,
        Stored.BACKUP: 1,
        Stored.BACK_OFFICE: 1,
        Stored.INVOICE_EDITION: 2,
    },
    # Release 1.1.
    16: {Stored.RAFT_SNAPSHOT: 2, Stored.PAYMENT_JOURNAL: 6, Stored.PAYMENT_COMMANDS: 3},
    # Release 1.2. The queue encrypts texts with its own key (order_queue/texts.py).
    17: {Stored.INVOICE_EDITION: 3},
    # Release 3.1. The watermarks can pass an order that is stuck.
    18: {
        Stored.DATABASE_COMMANDS: 8,
        Stored.DATABASE_SNAPSHOT: 7,
        Stored.DECISION_LOG: 4,
        Stored.PAYMENT_COMMANDS: 4,
        Stored.PAYMENT_SNAPSHOT: 3,
    },
}
FIRST_LEVEL: Final = min(LEVELS)
NEWEST_LEVEL: Final = max(LEVELS)
# The queue writes no lower level, and raises an older shop to this one by itself. The previous release must read it.
FLOOR_LEVEL: Final = 17


def version_at(level: int, stored: Stored) -> int:
    """Returns the newest version of the format that may be written at `level`."""
    return max(versions.get(stored, 0) for number, versions in LEVELS.items() if number <= level)


def level_of(stored: Stored, version: int) -> int:
    """Returns the lowest level at which this version may be written."""
    levels = [number for number, versions in LEVELS.items() if versions.get(stored, 0) >= version]
    assert levels, f"LEVELS lacks version {version} of {stored.name}"
    return min(levels)
