"""Refuses the writes that would take the database beyond its nodes' memory.

The primary checks a write before it proposes it. So a log or a snapshot of any size still loads, and the nodes may have
different limits. A full database keeps selling, because two-phase commit is never checked.
"""

from collections.abc import Iterator
from typing import Final

from db_node.database_machine import ClientWrite, Transact, Write, WriteAll
from db_node.keyspace import Keyspace
from db_node.values import StoredValue, Value, footprint
from utils.db_client.keys import OFFICE_PREFIX, SETTINGS_PREFIX
from utils.rpc.errors import ResourceExhausted

MEMORY_MIB: Final = 1_024
# What a busy node needs without any keys.
_PROCESS_MIB: Final = 100
# Stands for the entry that a change of stock adds to the book's history.
_MOVEMENT: Final = bytes(32)
# In a full database, the owner can still log in, change the settings, and count or remove a book.
_EXEMPT_PREFIXES: Final = (OFFICE_PREFIX, SETTINGS_PREFIX)
_SMALL_WRITE_BYTES: Final = 1_024


def require_room(keyspace: Keyspace, write: ClientWrite, memory_mib: int) -> None:
    """Raises ResourceExhausted if the write would leave a node less than a third of `memory_mib` to spare."""
    growth = sum(_growth(keyspace, key, value) for key, value in _new_values(write))
    room = (memory_mib * 2 // 3 - _PROCESS_MIB) * 2**20 - keyspace.footprint
    if growth > max(room, _SMALL_WRITE_BYTES):
        raise ResourceExhausted(
            f"the database is full for nodes with {memory_mib:,} MiB: shorten the books' descriptions,"
            " or give the nodes more memory and raise DB_MEMORY_MIB"
        )


def _new_values(write: ClientWrite) -> Iterator[tuple[str, Value]]:
    match write:
        case Write():
            yield write.key, write.value
        case WriteAll():
            yield from write.values.items()
        case Transact():
            for operation in write.operations:
                # All integers have the same footprint, so the sum does not matter.
                value = operation.put if operation.add is None else operation.add
                if value is not None:
                    yield operation.key, value


def _growth(keyspace: Keyspace, key: str, value: Value) -> int:
    if key.startswith(_EXEMPT_PREFIXES):
        return 0
    before = keyspace.stored.get(key)
    if before is None:
        return footprint(key, StoredValue(value, version=1))
    history = before.history + _MOVEMENT if before.history else b""
    return footprint(key, StoredValue(value, before.version, history)) - footprint(key, before)
