"""Decodes the entries of a cluster's Raft log for an operator. It decrypts nothing, and hides what is secret."""

import contextlib
from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from bookstore.operation import extension
from db_node import database_machine
from payment import payment_machine
from utils.db_client.keys import IDENTITY_KEY, OFFICE_PREFIX, SETTINGS_PREFIX
from utils.domain.redaction import HIDDEN, redacted
from utils.raft.core.configuration import configuration_of
from utils.raft.core.messages import LogEntry, LogEntryKind
from utils.storage.formats import Format
from utils.two_phase_commit import decision_log

# These keys hold the back office's login, the fingerprints of the shop's keys, and its discount codes.
_SECRET_KEYS: Final = (OFFICE_PREFIX, IDENTITY_KEY, SETTINGS_PREFIX)
_UNTYPED: Final[Format[Any]] = Format("a command", Any, version=0x7F)


class DecodedEntry(msgspec.Struct, frozen=True):
    index: int
    term: int
    # "command", "no-op" or "configuration".
    kind: str
    size_bytes: int
    # None if the log does not show whether the entry is committed.
    is_committed: bool | None
    content: Any = None
    # Why the entry cannot be decoded, or empty.
    error: str = ""


def decode_entry(cluster_id: str, entry: LogEntry, *, is_committed: bool | None) -> DecodedEntry:
    """Never raises, because the entry that a node cannot decode is the one that its operator wants to see."""
    kind = entry.kind.name.lower().replace("_", "-")
    decoded = DecodedEntry(entry.index, entry.term, kind, len(entry.data), is_committed)
    try:
        return replace(decoded, content=redacted(_content(cluster_id, entry)))
    except Exception as error:  # noqa: BLE001 - a command's own validation may be the bug
        return replace(decoded, error=f"{type(error).__name__}: {error}")


def _content(cluster_id: str, entry: LogEntry) -> object:
    if entry.kind is LogEntryKind.NO_OP:
        return None
    if entry.kind is LogEntryKind.CONFIGURATION:
        return configuration_of(entry.data)
    return _DECODERS.get(cluster_id, _own_command)(entry.data)


def _database_command(data: bytes) -> database_machine.Command:
    command = database_machine.COMMAND.decode(data)
    match command:
        case database_machine.Write(key, value):
            return replace(command, value=_shown_value(key, value))
        case database_machine.WriteAll(values):
            return replace(command, values={key: _shown_value(key, value) for key, value in values.items()})
        case database_machine.Transact(operations):
            shown = tuple(replace(it, put=_shown_value(it.key, it.put)) for it in operations)
            return replace(command, operations=shown)
    return command


def _shown_value(key: str, value: object) -> object:
    return HIDDEN if value and key.startswith(_SECRET_KEYS) else value


def _own_command(data: bytes) -> object:
    """A service of the user's own may use any encoding. This reads JSON, a `Format`, and plain text."""
    with contextlib.suppress(ValueError):
        return msgspec.json.decode(data)
    with contextlib.suppress(ValueError):
        if isinstance(content := _UNTYPED.decode(data), dict | list):
            return content
    with contextlib.suppress(ValueError):
        if (text := data.decode()).isprintable():
            return text
    return data


_DECODERS: Final[Mapping[str, Callable[[bytes], object]]] = {
    "order_queue": extension.installed().queue_command.decode,
    "order_executor": decision_log.COMMANDS.decode,
    "db_node": _database_command,
    "payment": payment_machine.COMMAND.decode,
}
