"""Converts Raft messages to and from protobuf (utils/pb/raft.proto), and validates them.

The core tolerates lost, delayed, duplicated and reordered messages, but it trusts their content. An inconsistent
message is corrupt or comes from another program, so it must not reach the core.
"""

from collections.abc import Iterable
from typing import Any

from msgspec.structs import asdict

from utils.pb import raft_pb2
from utils.raft.core import messages
from utils.raft.core.configuration import configuration_of

# The largest allowed term, index or offset. Other components store these numbers as signed 64-bit integers.
NUMBER_MAX = 2**63 - 1
# Snapshot chunks above this size are rejected. Leaders send much smaller chunks (core/replication.py).
CHUNK_BYTES_MAX = 4 * 1024 * 1024
# This limit is twice the maximum command size, so that a later version can raise that maximum.
ENTRY_BYTES_MAX = 2 * 1024 * 1024

# Maps each field name in the protobuf oneof `body`, such as "pre_vote_request", to the matching class in
# core/messages.py. Each class has the same name and fields as its protobuf message.
_BODIES: dict[str, type[Any]] = {
    field.name: getattr(messages, field.message_type.name)  # type: ignore[union-attr]
    for field in raft_pb2.Message.DESCRIPTOR.oneofs_by_name["body"].fields
}
_NAMES = {body_type: name for name, body_type in _BODIES.items()}
# A lookup is several times as fast as calling the enum.
_KINDS: dict[int, messages.LogEntryKind] = {kind.value: kind for kind in messages.LogEntryKind}
# About the size of a message and of an entry, without their data.
_OVERHEAD_BYTES = 128
_ENTRY_OVERHEAD_BYTES = 32


def message_to_proto(message: messages.RaftMessage) -> raft_pb2.Message:
    return add_message(raft_pb2.MessageBatch(), message)


def add_message(batch: raft_pb2.MessageBatch, message: messages.RaftMessage) -> raft_pb2.Message:
    """Builds the message inside the batch, because protobuf copies a part by serializing and parsing it."""
    fields = {field: value for field, value in asdict(message.body).items() if value}
    entries = fields.pop("entries", ())
    proto = batch.messages.add(
        sender=message.sender,
        recipient=message.recipient,
        founding_id=message.founding_id,
        **{_NAMES[type(message.body)]: fields},
    )
    if entries:
        add_entry = proto.append_entries_request.entries.add
        for entry in entries:
            add_entry(index=entry.index, term=entry.term, kind=entry.kind, data=entry.data)
    return proto


def approximate_bytes(message: messages.RaftMessage) -> int:
    body = message.body
    if isinstance(body, messages.AppendEntriesRequest):
        return _OVERHEAD_BYTES + sum(len(entry.data) + _ENTRY_OVERHEAD_BYTES for entry in body.entries)
    if isinstance(body, messages.InstallSnapshotRequest):
        return _OVERHEAD_BYTES + len(body.data) + len(body.configuration)
    return _OVERHEAD_BYTES


def message_from_proto(proto: raft_pb2.Message) -> messages.RaftMessage:
    """Raises ValueError for a missing body or an unknown enum value. `check_message` does all other validation."""
    name = proto.WhichOneof("body")
    if name is None:
        raise ValueError(f"a message from {proto.sender!r} has no body")
    body, body_type = getattr(proto, name), _BODIES[name]
    fields = {field: getattr(body, field) for field in body_type.__struct_fields__}
    if name == "append_entries_request":
        fields["entries"] = tuple(map(_entry_from_proto, body.entries))
    if "doubt" in fields:
        fields["doubt"] = messages.Doubt(body.doubt)
    founding_id = proto.founding_id if proto.HasField("founding_id") else None
    return messages.RaftMessage(proto.sender, proto.recipient, body_type(**fields), founding_id)


def _entry_from_proto(entry: raft_pb2.Entry) -> messages.LogEntry:
    if (kind := _KINDS.get(entry.kind)) is None:
        raise ValueError(f"{entry.kind} is not a valid LogEntryKind")
    return messages.LogEntry(entry.index, entry.term, kind, entry.data)


def check_message(message: messages.RaftMessage) -> None:
    """Raises ValueError if no correct node could have sent this message."""
    body = message.body
    name = type(body).__name__
    for field in body.__struct_fields__:
        value = getattr(body, field)
        if isinstance(value, int) and not 0 <= value <= NUMBER_MAX:
            raise ValueError(f"{name}.{field} is {value}; it must be from 0 to {NUMBER_MAX}")
    try:
        _check_body(body)
    except ValueError as error:
        raise ValueError(f"{name} of {message.sender!r}: {error}") from error


def _check_body(body: messages.Body) -> None:
    # The only valid message in term 0 is a pre-vote rejection from a node that has not seen an election yet.
    if body.term == 0 and (not isinstance(body, messages.PreVoteResponse) or body.granted):
        raise ValueError("it has term 0")
    match body:
        case messages.PreVoteRequest() | messages.RequestVoteRequest():
            _check_position("the last entry", body.last_log_index, body.last_log_term, term_max=body.term - 1)
        case messages.AppendEntriesRequest():
            _check_position("the previous entry", body.prev_log_index, body.prev_log_term, term_max=body.term)
            _check_entries(body.entries, body.prev_log_index, body.prev_log_term, term_max=body.term)
        case messages.AppendEntriesResponse() if body.conflict_term > body.term:
            raise ValueError(f"an entry of term {body.conflict_term} in term {body.term}")
        case messages.InstallSnapshotRequest():
            if body.last_included_index == 0:
                raise ValueError("the snapshot covers no entries")
            _check_position("the last included entry", body.last_included_index, body.last_included_term, body.term)
            if len(body.data) > CHUNK_BYTES_MAX:
                raise ValueError(f"a chunk of {len(body.data)} bytes; the limit is {CHUNK_BYTES_MAX}")
            if body.configuration:
                configuration_of(body.configuration)


def _check_position(what: str, index: int, term: int, term_max: int) -> None:
    if (index == 0) != (term == 0):
        raise ValueError(f"{what} has index {index} and term {term}; both must be 0, or neither")
    if term > term_max:
        raise ValueError(f"{what} is of term {term}, which is above {term_max}")


def _check_entries(entries: Iterable[messages.LogEntry], index: int, term: int, term_max: int) -> None:
    """`index` and `term` identify the entry just before `entries`."""
    for entry in entries:
        if entry.index != index + 1:
            raise ValueError(f"entry {entry.index} follows {index}")
        if not term <= entry.term <= term_max or entry.term == 0:
            raise ValueError(f"entry {entry.index} is of term {entry.term}, after {term} and in {term_max}")
        if len(entry.data) > ENTRY_BYTES_MAX:
            raise ValueError(f"entry {entry.index} has {len(entry.data)} bytes; the limit is {ENTRY_BYTES_MAX}")
        if entry.kind is messages.LogEntryKind.CONFIGURATION:
            configuration_of(entry.data)
        index, term = entry.index, entry.term
