"""Log replication on the leader: what to send each follower, and what is committed (paper, 5.3, 5.4.2 and 7).

The leader sends new entries to all followers immediately, except under sustained load. Then only the fastest majority
gets them immediately, and each spare follower gets them in one batch in place of its next heartbeat. To Raft, a spare
follower is just a follower with a slow network.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from utils.raft.core.configuration import majority_of
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogEntry,
    RaftSnapshot,
)
from utils.raft.core.progress import CatchUp, Progress, ProgressState
from utils.raft.core.recovery import Recoveries

# The memory of an entry, apart from its command.
ENTRY_BYTES = 150


@dataclass(frozen=True, kw_only=True)
class CoreLimits:
    """The limits on batching and flow control."""

    # These limits apply to each AppendEntries. An entry above the byte limit is sent in a message of its own.
    entries_per_message: int = 1024
    bytes_per_message: int = 512 * 1024
    # The maximum number of unacknowledged AppendEntries or chunks per peer, not counting heartbeats.
    messages_in_flight: int = 16
    # The maximum number of entries to apply per Ready, so that replaying a long log does not delay heartbeats.
    committed_per_ready: int = 1024
    # The maximum size of the data in one InstallSnapshot.
    bytes_per_chunk: int = 256 * 1024
    # A heartbeat interval is busy if the log grows by this many entries. A whole group of orders may add only one.
    busy_entries: int = 1
    # The load counts as sustained once there have been this many more busy intervals than quiet ones.
    busy_intervals: int = 6
    # The most memory that a leader spends on entries which only a follower's restore from a snapshot still needs.
    bytes_kept: int = 64 * 1024 * 1024


class Replication:
    """Tracks every follower's progress for one leader term."""

    def __init__(self, node_id: str, term: int, log: RaftLog, limits: CoreLimits, election_ticks: int) -> None:
        self._node_id = node_id
        self._term = term
        self._log = log
        self._limits = limits
        self._election_ticks = election_ticks
        self._own_match_index = 0
        self._heartbeat_due = True
        # Counts up for each busy heartbeat interval, and down for each quiet one.
        self._busy_intervals = 0
        self._last_index_at_heartbeat = log.last_index
        self._peers: dict[str, Progress] = {}
        self._catch_ups: dict[str, CatchUp] = {}
        self.recoveries = Recoveries(node_id, log)
        # Maps each removed node to the index of the entry that removes it. The leader keeps replicating to the node
        # until it has that entry. Otherwise the node would not learn of its removal and would keep starting elections.
        self._departing: dict[str, int] = {}
        # The snapshot being sent to followers, supplied by `provide_snapshot`.
        self._snapshot: RaftSnapshot | None = None
        self._is_snapshot_requested = False
        self.follow_configuration()

    @property
    def _voters(self) -> dict[str, str]:
        return self._log.configuration.voters

    def follow_configuration(self) -> None:
        """Starts replicating to new members, and marks removed members as departing."""
        configuration = self._log.configuration
        members = configuration.members
        self.stop_batching()
        for node_id in members:
            # A removed node that is added again may have lost its log, so its progress is reset.
            is_new = node_id not in self._peers or self._departing.pop(node_id, None) is not None
            if is_new and node_id != self._node_id:
                self._peers[node_id] = Progress(self._log.last_index + 1)
        for node_id in self._peers:
            if node_id not in members:
                self._departing.setdefault(node_id, self._log.configuration_index)
        self._catch_ups = {
            learner: self._catch_ups.get(learner) or self._new_catch_up() for learner in configuration.learners
        }

    def tick(self) -> None:
        for catch_up in self._catch_ups.values():
            catch_up.tick()

    def make_heartbeat_due(self) -> None:
        self._heartbeat_due = True
        was_busy = self._log.last_index - self._last_index_at_heartbeat >= self._limits.busy_entries
        counted = self._busy_intervals + (1 if was_busy else -1)
        self._busy_intervals = max(0, min(counted, 2 * self._limits.busy_intervals))
        self._last_index_at_heartbeat = self._log.last_index

    def stop_batching(self) -> None:
        """Sends entries to all followers immediately, until the load counts as sustained again."""
        self._busy_intervals = 0

    def flush(self, peer: str) -> None:
        """Sends `peer` its entries and the commit index now, even if it is spare, because a read waits for them."""
        self._peers[peer].is_reading = True

    def advance_commit_index(self) -> None:
        """Commits what a majority has stored, and notes which voters were not part of that majority.

        A heartbeat sends every follower all its entries. If a member of the majority fails, a spare follower therefore
        takes its place within one heartbeat interval.
        """
        index = self.committed_index()
        if index > self._log.commit_index:
            self._log.commit_to(index)
            for peer, progress in self._peers.items():
                progress.is_spare = progress.match_index < index and peer in self._voters

    def persisted(self, index: int) -> None:
        """Records that the leader's log is durable up to `index`. That entry must be from the current term."""
        self._own_match_index = max(self._own_match_index, index)

    def handle_response(self, peer: str, response: AppendEntriesResponse | InstallSnapshotResponse) -> bool:
        """Handles a response from the current term. Returns False if the peer has lost acknowledged entries."""
        progress = self._peers.get(peer)
        if progress is None:
            return True
        has_lost_entries = False
        progress.is_active = True
        progress.response_count += isinstance(response, AppendEntriesResponse)
        match response:
            case AppendEntriesResponse(is_keepalive=True):
                pass
            case AppendEntriesResponse(success=True):
                progress.accepted_probe(response.probe_id)
                progress.accepted(response.match_index, self._log.base.index)
            case AppendEntriesResponse():
                has_lost_entries = progress.has_lost_entries(response)
                if has_lost_entries:
                    progress.reset(response.rejected_index)
                    if peer in self._catch_ups:
                        self._catch_ups[peer] = self._new_catch_up()
                progress.rejected(response, self._log)
            case InstallSnapshotResponse(done=True):
                progress.accepted(response.last_included_index, self._log.base.index)
            case InstallSnapshotResponse():
                if response.last_included_index == progress.snapshot_index:
                    progress.received_chunks(response.offset)
        if (catch_up := self._catch_ups.get(peer)) is not None:
            catch_up.matched(progress.match_index, self._log.last_index)
        if progress.match_index >= self._departing.get(peer, self._log.last_index + 1):
            self._dismiss(peer)
        return not has_lost_entries

    def take_majority_activity(self) -> bool:
        """Returns whether a quorum, this node included, was active since the last call (dissertation, 6.2)."""
        active = {peer for peer, progress in self._peers.items() if progress.take_activity()} | {self._node_id}
        for peer in self._departing.keys() - active:
            self._dismiss(peer)
        return self.recoveries.are_quorum(active)

    def committed_index(self) -> int:
        """Returns the highest index stored on a majority, or 0 if that entry is from an older term.

        Only entries of the leader's term are committed by counting replicas. Committing such an entry also commits all
        earlier entries (paper, 5.4.2).
        """
        voters = self._voters
        match_indexes = sorted((self._counted_index(voter) for voter in voters), reverse=True)
        index = match_indexes[majority_of(voters) - 1]
        return index if self._log.term_at(index) == self._term else 0

    def sends_to(self, node_id: str) -> bool:
        return node_id in self._peers

    def match_index(self, member: str) -> int:
        """Returns the highest index known to be durable on `member`."""
        return self._own_match_index if member == self._node_id else self._peers[member].match_index

    def is_active(self, member: str) -> bool:
        """Returns True if `member` has responded within the last one or two election timeouts."""
        return member == self._node_id or self._peers[member].was_recently_active

    @property
    def response_counts(self) -> dict[str, int]:
        return {peer: progress.response_count for peer, progress in self._peers.items()}

    def has_caught_up(self, learner: str) -> bool:
        if learner not in self._catch_ups or not self._catch_ups[learner].is_done:
            return False
        # A response to a snapshot does not say whether the learner is in doubt.
        return self._peers[learner].response_count > 0 and not self.recoveries.doubt_of(learner)

    def most_caught_up(self) -> str | None:
        """Returns the active voter, other than this node, with the highest match index. None if there is none."""
        active = [voter for voter in self._voters if voter != self._node_id and self.is_active(voter)]
        certain = [voter for voter in active if not self.recoveries.doubt_of(voter)]
        return max(certain, key=lambda peer: self._peers[peer].match_index, default=None)

    def compactable_index(self, index: int) -> int:
        """Returns the highest index, no greater than `index`, up to which the log may be compacted.

        While an active follower restores from a snapshot, the entries after that snapshot are kept. Otherwise a slow
        follower might never catch up: by the time it had installed one snapshot, it would need the next. Beyond
        `bytes_kept`, the follower is marked as overtaken, and must start again.

        The entries of a spare follower's next batch are kept too, so that batching never makes a snapshot necessary.
        """
        compactable = index
        for progress in self._peers.values():
            kept_after = self._kept_after(progress)
            if kept_after is None or not progress.was_recently_active:
                continue
            if progress.is_restoring and self._memory_bytes(kept_after + 1, index) > self._limits.bytes_kept:
                progress.is_overtaken = True
            else:
                compactable = min(compactable, kept_after)
        return compactable

    @property
    def overtaken(self) -> list[str]:
        """The active followers that receive the log more slowly than it grows."""
        return [peer for peer, progress in self._peers.items() if progress.is_overtaken and self.is_active(peer)]

    def needs_snapshot(self) -> bool:
        """Returns True if the owner must call `provide_snapshot`. Does not ask again until the owner has done so."""
        has_one = self._snapshot is not None and self._snapshot.last_included_index >= self._log.base.index
        if has_one or self._is_snapshot_requested or not self._is_sending_snapshot():
            return False
        self._is_snapshot_requested = True
        return True

    def provide_snapshot(self, snapshot: RaftSnapshot) -> None:
        self._is_snapshot_requested = False
        self._snapshot = snapshot

    def requests(self, read_id: int) -> Iterator[tuple[str, AppendEntriesRequest | InstallSnapshotRequest]]:
        """Yields the (recipient, request) pairs to send now: due heartbeats, and whatever flow control allows.

        A new commit index triggers no request. The commit index is piggybacked on the next entries or heartbeat.
        """
        base_index, last_index = self._log.base.index, self._log.last_index
        for peer, progress in self._peers.items():
            if progress.next_index <= base_index and progress.state is not ProgressState.SNAPSHOT:
                progress.begin_snapshot()
            if self._waits_for_batch(progress) and not self._heartbeat_due and not progress.is_reading:
                continue
            progress.is_reading = False
            are_entries_sent = False
            while progress.wants_entries(last_index, self._limits.messages_in_flight):
                entries = self._next_entries(progress.next_index)
                yield peer, self._append_entries(peer, entries, read_id)
                progress.sent_entries(entries[-1].index)
                are_entries_sent = True
            progress.sent_requests(last_index)
            while chunk := self._next_chunk(progress):
                yield peer, chunk
            if are_entries_sent:
                continue
            if self._heartbeat_due or progress.wants_probe() or progress.newest_read_sent < read_id:
                yield peer, self._append_entries(peer, (), read_id)
        self._heartbeat_due = False
        if not self._is_sending_snapshot():
            self._snapshot = None

    def _counted_index(self, voter: str) -> int:
        """A voter in doubt may have promised a later leader to acknowledge nothing more to this one."""
        return 0 if self.recoveries.doubt_of(voter) else self.match_index(voter)

    def _waits_for_batch(self, progress: Progress) -> bool:
        """Returns True if the follower gets entries and reads only with heartbeats.

        A follower that has used up its flow control window is catching up, and is sent more as soon as it responds.
        """
        is_loaded = self._busy_intervals >= self._limits.busy_intervals
        return is_loaded and progress.is_spare and progress.state is ProgressState.REPLICATE and not progress.is_behind

    def _kept_after(self, progress: Progress) -> int | None:
        """Returns the index after which the follower still needs the log, or None if compaction may overtake it."""
        if progress.state is ProgressState.SNAPSHOT:
            return self._snapshot.last_included_index if self._snapshot is not None else None
        return progress.next_index - 1 if progress.is_restoring or self._waits_for_batch(progress) else None

    def _memory_bytes(self, first_index: int, last_index: int) -> int:
        entries = self._log.entries_between(max(first_index, self._log.base.index + 1), last_index)
        return sum(len(entry.data) + ENTRY_BYTES for entry in entries)

    def _is_sending_snapshot(self) -> bool:
        return any(progress.state is ProgressState.SNAPSHOT for progress in self._peers.values())

    def _new_catch_up(self) -> CatchUp:
        return CatchUp(self._log.last_index, self._election_ticks)

    def _dismiss(self, peer: str) -> None:
        del self._departing[peer], self._peers[peer]

    def _next_entries(self, first_index: int) -> tuple[LogEntry, ...]:
        entries = self._log.entries_between(first_index, first_index + self._limits.entries_per_message - 1)
        size = 0
        for count, entry in enumerate(entries):
            size += len(entry.data)
            if size > self._limits.bytes_per_message and count:
                return tuple(entries[:count])
        return tuple(entries)

    def _next_chunk(self, progress: Progress) -> InstallSnapshotRequest | None:
        snapshot = self._snapshot
        if progress.state is not ProgressState.SNAPSHOT or snapshot is None:
            return None
        limits = self._limits
        if progress.snapshot_index != snapshot.last_included_index:
            progress.begin_chunks(
                snapshot.last_included_index, len(snapshot.data), limits.bytes_per_chunk, limits.messages_in_flight
            )
        if not progress.wants_chunk():
            return None
        start, end = progress.next_offset, progress.next_offset + limits.bytes_per_chunk
        progress.sent_chunk()
        return InstallSnapshotRequest(
            term=self._term,
            last_included_index=snapshot.last_included_index,
            last_included_term=snapshot.last_included_term,
            configuration=snapshot.configuration,
            offset=start,
            data=snapshot.data[start:end],
            done=end >= len(snapshot.data),
            founding_id=snapshot.founding_id,
        )

    def _append_entries(self, peer: str, entries: tuple[LogEntry, ...], read_id: int) -> AppendEntriesRequest:
        progress = self._peers[peer]
        recovery_id, recovery_index = self.recoveries.confirmation(peer)
        # Heartbeats to a follower that is receiving a snapshot use index 0, where the consistency check always passes.
        prev_log_index = 0 if progress.state is ProgressState.SNAPSHOT else progress.next_index - 1
        prev_log_term = self._log.term_at(prev_log_index) if prev_log_index else 0
        assert prev_log_term is not None
        progress.newest_read_sent = read_id
        return AppendEntriesRequest(
            term=self._term,
            prev_log_index=prev_log_index,
            prev_log_term=prev_log_term,
            entries=entries,
            leader_commit=self._log.commit_index,
            read_id=read_id,
            probe_id=0 if entries else progress.send_probe(),
            recovery_id=recovery_id,
            recovery_index=recovery_index,
        )
