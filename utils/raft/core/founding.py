"""Keeps apart two clusters that have the same name and members, but were founded separately.

Nodes that all start without their disks found a new cluster. If the old disks then return, terms and indexes cannot
tell the two logs apart, and the log with the higher term would overwrite the other one.

So a cluster's first leader puts a random *founding id* into the first log entry, and every snapshot carries it on. Once
a node knows that this entry is committed, it ignores all messages with another id. Until then, a later leader may still
replace the entry.

Logs from release 1.0 and earlier have the id 0, which no new cluster gets.
"""

from typing import Final

from utils.raft.core.messages import LogEntry, LogEntryKind

FOUNDING_ID_MAX: Final = 2**63 - 1
_ID_BYTES: Final = 8


def first_entry_data(founding_id: int) -> bytes:
    return founding_id.to_bytes(_ID_BYTES)


def founding_id_in(first_entry: LogEntry) -> int:
    has_id = first_entry.kind is LogEntryKind.NO_OP and len(first_entry.data) == _ID_BYTES
    return int.from_bytes(first_entry.data) if has_id else 0
