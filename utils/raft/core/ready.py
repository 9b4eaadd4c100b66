"""Ready: the core's output, which tells its owner what to write, send, apply and log.

The owner handles each Ready in these steps. Readies may be pipelined, as long as each step sees them in order.

1. Send `early_messages` immediately: a leader replicates in parallel with its own disk write (dissertation, 10.2.1).
   Its term is already durable. ReadIndex messages are early too, because they promise nothing about the disk.
2. Persist `snapshot`, `compaction`, `hard_state` and `entries`, in this order. `entries` are consecutive, and
   overwrite the stored log from their first index on.
3. Only then send `messages`, because they acknowledge what was persisted. If there were entries, then call
   `core.persisted(last.index, last.term)`. One call may cover several Readies.
4. Restore the state machine from `snapshot` and apply `committed`. This step need not wait for the local disk, because
   these entries are durable on a majority.
5. Then serve the reads in `confirmed_reads`, and fail those in `expired_reads`. The core drops unconfirmed reads when
   the leader steps down, so the owner must fail them too.
6. If `needs_snapshot`, call `core.provide_snapshot(snapshot)` soon, with the latest durable snapshot.

Between Readies the owner may snapshot the state machine. Once the snapshot is durable, the owner calls
`core.compact(index)` to discard the log up to `index`, which must not be past the snapshot's last entry. The owner may
choose a lower index, to keep some entries for lagging followers.
"""

import enum

import msgspec

from utils.raft.core.configuration import Configuration
from utils.raft.core.messages import Doubt, LogBase, LogEntry, RaftMessage, RaftSnapshot


class RaftRole(enum.StrEnum):
    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class HardState(msgspec.Struct, frozen=True):
    """The term and the vote, which a node must persist along with its log (paper, figure 2)."""

    current_term: int = 0
    voted_for: str | None = None
    # A restart does not end a doubt, so it is stored too.
    doubt: Doubt = Doubt.NONE
    # The commit index is not stored, but a restarted node must know whether its founding id is final (founding.py).
    is_founding_committed: bool = False


class Compaction(msgspec.Struct, frozen=True):
    """Tells the owner to replace the whole stored log with `entries`, which start right after `base`."""

    base: LogBase
    entries: tuple[LogEntry, ...] = ()


class RoleChanged(msgspec.Struct, frozen=True, tag=True):
    """Reports a change of role, term or known leader. `why` is a fixed phrase for the log message."""

    role: RaftRole
    term: int
    leader_id: str | None
    why: str


class LogTruncated(msgspec.Struct, frozen=True, tag=True):
    """This node removed entries `first_index` to `last_index`, because they conflicted with the leader's log.

    The entries came from a deposed leader.
    """

    first_index: int
    last_index: int
    term: int


class SnapshotInstalled(msgspec.Struct, frozen=True, tag=True):
    """This node installed a snapshot from the leader, replacing its log and its state machine's state."""

    last_included_index: int
    last_included_term: int


class TransferTimedOut(msgspec.Struct, frozen=True, tag=True):
    """The leadership transfer to `target` timed out, so this node remains the leader."""

    target: str


class PeerLostLog(msgspec.Struct, frozen=True, tag=True):
    """A follower no longer has entries that it acknowledged, which means that it has lost its disk.

    The leader resends the whole log.
    """

    peer: str


class ConfigurationChanged(msgspec.Struct, frozen=True, tag=True):
    """The configuration at `index` took effect.

    Either it was just appended, or a newer configuration was truncated from the log.
    """

    configuration: Configuration
    index: int


class DoubtChanged(msgspec.Struct, frozen=True, tag=True):
    """This node has recovered, or has learned more about what it lacks. Only a node that starts in doubt reports it."""

    before: Doubt
    after: Doubt


CoreEvent = (
    ConfigurationChanged
    | RoleChanged
    | LogTruncated
    | SnapshotInstalled
    | TransferTimedOut
    | PeerLostLog
    | DoubtChanged
)


class Ready(msgspec.Struct, frozen=True):
    """One batch of work for the core's owner, who must do it in the order that is described above."""

    # The term and vote to persist, or None if both are unchanged.
    hard_state: HardState | None = None
    # A snapshot received from the leader. If it is set, `compaction` is set too, and the owner must restore the state
    # machine from the snapshot.
    snapshot: RaftSnapshot | None = None
    compaction: Compaction | None = None
    entries: tuple[LogEntry, ...] = ()
    early_messages: tuple[RaftMessage, ...] = ()
    messages: tuple[RaftMessage, ...] = ()
    # These consecutive entries are newly committed. Only COMMAND entries are applied to the state machine.
    committed: tuple[LogEntry, ...] = ()
    confirmed_reads: tuple[int, ...] = ()
    # True if a follower needs entries that this leader has compacted.
    needs_snapshot: bool = False
    events: tuple[CoreEvent, ...] = ()
    # A follower's reads that got no read index, or did not reach it, within the minimum election timeout.
    expired_reads: tuple[int, ...] = ()

    @property
    def needs_disk(self) -> bool:
        return self.hard_state is not None or bool(self.entries) or self.compaction is not None
