"""Raft messages are unchanged by a round trip through protobuf."""

import pytest

from utils.pb import raft_pb2
from utils.raft.core.configuration import Configuration
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    Body,
    Doubt,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogEntry,
    LogEntryKind,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    ReadIndexRequest,
    ReadIndexResponse,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.io.codec import message_from_proto, message_to_proto

_CONFIGURATION = Configuration({"node_1": "host:1"}, {"node_2": "host:2"}).encoded()
# All fields of a message body have different values, so that swapped fields are detected.
_BODIES: list[Body] = [
    PreVoteRequest(1, 2, 3, 4),
    PreVoteResponse(1, True, Doubt.EMPTY, 3, 4),
    RequestVoteRequest(1, 2, 3, leadership_transfer=True, excused_recovery_id=4),
    RequestVoteResponse(1, True, Doubt.DAMAGED),
    AppendEntriesRequest(
        1,
        2,
        3,
        (
            LogEntry(4, 5, LogEntryKind.NO_OP, b""),
            LogEntry(6, 7, LogEntryKind.COMMAND, b"\x00data"),
            LogEntry(8, 9, LogEntryKind.CONFIGURATION, _CONFIGURATION),
        ),
        10,
        11,
        12,
    ),
    AppendEntriesRequest(1, 2, 3, (), 4, recovery_id=5, recovery_index=6),
    AppendEntriesResponse(1, True, 2, 3, 4, 5, 6, 7, Doubt.UNCONFIRMED, 8),
    InstallSnapshotRequest(1, 2, 3, _CONFIGURATION, 4, b"data", True, 5),
    InstallSnapshotResponse(1, 2, 3, True),
    TimeoutNowRequest(1),
    ReadIndexRequest(1, 2**63 - 1),
    ReadIndexResponse(1, 2, 3),
]


@pytest.mark.parametrize("body", _BODIES, ids=lambda body: type(body).__name__)
def test_a_message_arrives_as_it_was_sent(body: Body) -> None:
    message = RaftMessage("node_1", "node_2", body)
    wire = message_to_proto(message).SerializeToString()
    assert message_from_proto(raft_pb2.Message.FromString(wire)) == message


@pytest.mark.parametrize("founding_id", [None, 0, 2**63 - 1])
def test_the_founding_id_of_an_old_log_differs_from_no_id(founding_id: int | None) -> None:
    wire = message_to_proto(RaftMessage("node_1", "node_2", TimeoutNowRequest(1), founding_id)).SerializeToString()
    assert message_from_proto(raft_pb2.Message.FromString(wire)).founding_id == founding_id
