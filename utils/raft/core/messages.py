"""Raft messages and log entries.

The types are immutable and mirror utils/pb/raft.proto. A LogEntry is stored as an array: add new fields only at the
end.
"""

import enum

import msgspec


class LogEntryKind(enum.IntEnum):
    COMMAND = 1
    # A new leader starts its term with this entry. Committing it also commits all earlier entries (dissertation,
    # section 6.4). It has no data, unless it is the log's first entry (founding.py).
    NO_OP = 2
    # This entry changes the membership, and holds the new configuration (dissertation, chapter 4).
    CONFIGURATION = 3


class Doubt(enum.IntEnum):
    """Why a node may have forgotten its votes and acknowledgements (recovery.py). Higher values are worse."""

    NONE = 0
    # Nothing is known to be lost, but the node cannot rule it out. For example, its last record is torn.
    UNCONFIRMED = 1
    # The node started without data. It is new, or has lost its disk.
    EMPTY = 2
    # The node's files were corrupt or too short, or it started without data in an existing cluster.
    DAMAGED = 3


class LogEntry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Indexes start at 1. Index 0 and term 0 denote the empty log."""

    index: int
    term: int
    kind: LogEntryKind
    data: bytes


class LogBase(msgspec.Struct, frozen=True):
    """The last entry that compaction removed. The default, index 0, means that the log was never compacted."""

    index: int = 0
    term: int = 0


class RaftSnapshot(msgspec.Struct, frozen=True):
    """A snapshot of the state up to and including `last_included_index`. The defaults represent an empty log.

    `configuration` is the encoded cluster membership as of that index, or empty if there is no CONFIGURATION entry up
    to that index.
    """

    last_included_index: int = 0
    last_included_term: int = 0
    configuration: bytes = b""
    data: bytes = b""
    # The id in the log's first entry (founding.py).
    founding_id: int = 0


class PreVoteRequest(msgspec.Struct, frozen=True, tag=True):
    """Asks whether the recipient would grant a vote, without starting an election (dissertation, section 9.6)."""

    # The term in which the sender would campaign: its current term plus one.
    term: int
    last_log_index: int
    last_log_term: int
    # Set by a sender in doubt, which could otherwise count responses to a campaign that it has forgotten.
    recovery_id: int = 0


class PreVoteResponse(msgspec.Struct, frozen=True, tag=True):
    # The request's term if the pre-vote is granted, otherwise the responder's current term.
    term: int
    granted: bool
    doubt: Doubt = Doubt.NONE
    # The responder's own recovery id, and the one in the request.
    recovery_id: int = 0
    candidate_recovery_id: int = 0


class RequestVoteRequest(msgspec.Struct, frozen=True, tag=True):
    term: int
    last_log_index: int
    last_log_term: int
    # A leadership transfer sets this flag. Nodes then vote even if they have a leader (dissertation, section 3.10).
    leadership_transfer: bool = False
    # If this is the recipient's recovery id, its missing data is accounted for: the cluster is new, or the operator has
    # accepted the loss.
    excused_recovery_id: int = 0


class RequestVoteResponse(msgspec.Struct, frozen=True, tag=True):
    term: int
    granted: bool
    doubt: Doubt = Doubt.NONE


class AppendEntriesRequest(msgspec.Struct, frozen=True, tag=True):
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple[LogEntry, ...]
    leader_commit: int
    # By responding, a follower confirms the sender's leadership for reads up to this id (dissertation, 6.4).
    read_id: int = 0
    # A per-peer sequence number for empty requests (probes), which lets the leader recognize stale responses.
    probe_id: int = 0
    # The follower with this recovery id has recovered once its log matches up to `recovery_index`.
    recovery_id: int = 0
    recovery_index: int = 0
    # True if this only shows that the leader is alive, while a large request is on its way (io/heartbeats.py).
    is_keepalive: bool = False


class AppendEntriesResponse(msgspec.Struct, frozen=True, tag=True):
    term: int
    success: bool
    # On success, the follower's log matches the leader's up to this index.
    match_index: int = 0
    # On rejection, the leader should retry from this index, which is the first index of the conflicting term, or the
    # follower's last index plus one if its log is too short.
    conflict_index: int = 0
    # The term of the follower's conflicting entry, or 0 if the follower's log is too short to have one.
    conflict_term: int = 0
    read_id: int = 0
    # Echoes the rejected request's `prev_log_index`, so that the leader can recognize a stale rejection.
    rejected_index: int = 0
    probe_id: int = 0
    doubt: Doubt = Doubt.NONE
    recovery_id: int = 0
    # True if this only shows that the follower is alive, while its real responses wait for a slow disk or link.
    is_keepalive: bool = False


class InstallSnapshotRequest(msgspec.Struct, frozen=True, tag=True):
    """One chunk of a snapshot (paper, section 7)."""

    term: int
    last_included_index: int
    last_included_term: int
    configuration: bytes
    # The position of `data` in the snapshot's data, in bytes.
    offset: int
    data: bytes
    done: bool
    founding_id: int = 0


class InstallSnapshotResponse(msgspec.Struct, frozen=True, tag=True):
    term: int
    last_included_index: int
    # The number of bytes that the follower has received so far.
    offset: int
    # The follower's log matches the leader's up to `last_included_index`, so it needs no more chunks.
    done: bool


class TimeoutNowRequest(msgspec.Struct, frozen=True, tag=True):
    """Tells a follower to start an election immediately (dissertation, section 3.10)."""

    term: int


class ReadIndexRequest(msgspec.Struct, frozen=True, tag=True):
    """Asks the leader how much of the log a follower must apply before it serves a read (dissertation, section 6.4)."""

    term: int
    request_id: int


class ReadIndexResponse(msgspec.Struct, frozen=True, tag=True):
    term: int
    request_id: int
    # Everything that was committed before the request arrived is at or below this index.
    read_index: int


Request = (
    PreVoteRequest
    | RequestVoteRequest
    | AppendEntriesRequest
    | InstallSnapshotRequest
    | TimeoutNowRequest
    | ReadIndexRequest
)
Response = PreVoteResponse | RequestVoteResponse | AppendEntriesResponse | InstallSnapshotResponse | ReadIndexResponse
Body = Request | Response
# A peer that is in touch responds to these as soon as its disk allows.
NEEDS_RESPONSE = (AppendEntriesRequest, InstallSnapshotRequest, PreVoteRequest, RequestVoteRequest)


class RaftMessage(msgspec.Struct, frozen=True):
    """A request or a response, addressed from one node to another."""

    sender: str
    recipient: str
    body: Body
    # None if the sender belongs to no founding yet, or runs a release without founding ids (founding.py).
    founding_id: int | None = None
