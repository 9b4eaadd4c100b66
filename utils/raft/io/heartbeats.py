"""Keeps a leader and its follower in contact while a large message is on its way.

A stream keeps its order, so the leader's ordinary heartbeats wait behind that message, on a slow link for seconds. The
transport therefore sends it in fragments (utils/rpc/fragments.py), and adds a heartbeat to each.
"""

from msgspec.structs import replace

from utils.raft.core.messages import AppendEntriesRequest, InstallSnapshotRequest, RaftMessage

# If two followers share a link of 2 Mbit/s, each gets a fragment about once per heartbeat interval.
FRAGMENT_BYTES = 16 * 1024
# A message of this size still arrives within an election timeout there. A busy queue's messages rarely exceed it.
WHOLE_BYTES_MAX = 2 * FRAGMENT_BYTES


def heartbeat_of(message: RaftMessage) -> RaftMessage | None:
    """Returns the heartbeat for each fragment of `message`, or None if that is not a leader's request."""
    if not isinstance(message.body, AppendEntriesRequest | InstallSnapshotRequest):
        return None
    heartbeat = AppendEntriesRequest(
        term=message.body.term, prev_log_index=0, prev_log_term=0, entries=(), leader_commit=0, is_keepalive=True
    )
    return replace(message, body=heartbeat)
