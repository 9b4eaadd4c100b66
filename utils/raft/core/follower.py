"""How a follower handles AppendEntries and InstallSnapshot (paper, sections 5.3 and 7)."""

from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    Doubt,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogEntry,
    RaftSnapshot,
)
from utils.raft.core.ready import LogTruncated, RaftRole, SnapshotInstalled
from utils.raft.core.state import NodeState


class SnapshotAssembly:
    """Reassembles a snapshot from its chunks.

    Chunks from different leaders are never mixed, because their snapshots may not be byte-for-byte identical.
    """

    def __init__(self) -> None:
        self._identity = (0, 0, 0)
        self._data = bytearray()

    @property
    def offset(self) -> int:
        """The number of bytes received so far."""
        return len(self._data)

    def clear(self) -> None:
        self._data.clear()

    def take(self, chunk: InstallSnapshotRequest) -> RaftSnapshot | None:
        """Returns the snapshot once it is complete. Ignores a chunk that is out of order or from an older snapshot."""
        identity = (chunk.term, chunk.last_included_index, chunk.last_included_term)
        if identity > self._identity:
            self._identity = identity
            self.clear()
        if identity != self._identity or chunk.offset != self.offset:
            return None
        self._data += chunk.data
        if not chunk.done:
            return None
        snapshot = RaftSnapshot(
            chunk.last_included_index,
            chunk.last_included_term,
            chunk.configuration,
            bytes(self._data),
            chunk.founding_id,
        )
        self.clear()
        return snapshot


class Follower:
    """The receiving side of replication: makes this node's log match the leader's.

    A node has one in every role, because a request from a current leader turns a candidate into a follower.
    """

    def __init__(self, state: NodeState) -> None:
        self._state = state
        self._assembly = SnapshotAssembly()
        self._installed: RaftSnapshot | None = None

    def append_entries(self, sender: str, request: AppendEntriesRequest) -> None:
        state = self._state
        if request.term < state.current_term:
            # The higher term in the response makes the deposed leader step down.
            state.send(sender, AppendEntriesResponse(state.current_term, success=False))
            return
        self._recognize_leader(sender, request.term)
        state.send(sender, self.keepalive() if request.is_keepalive else self._append(request))

    def keepalive(self) -> AppendEntriesResponse:
        """Returns a response that says nothing about the log, and so leaves the leader's flow control as it is."""
        state = self._state
        return AppendEntriesResponse(
            state.current_term, success=False, doubt=state.doubt, recovery_id=state.recovery_id, is_keepalive=True
        )

    def install_snapshot(self, sender: str, request: InstallSnapshotRequest) -> None:
        state = self._state
        if request.term < state.current_term:
            state.send(sender, InstallSnapshotResponse(state.current_term, 0, 0, done=False))
            return
        self._recognize_leader(sender, request.term)
        state.send(sender, self._install(request))

    def take_snapshot(self) -> RaftSnapshot | None:
        """Returns the snapshot installed since the last call, if any."""
        snapshot, self._installed = self._installed, None
        return snapshot

    def _recognize_leader(self, leader: str, term: int) -> None:
        state = self._state
        assert state.role is not RaftRole.LEADER, f"{leader} also leads in term {term}"
        if state.role is not RaftRole.FOLLOWER or state.leader_id != leader:
            state.become_follower(term, leader, "heard from the leader")
        if state.hard_state.voted_for is None:
            # Record a vote for the leader, so that a node that lost its disk cannot vote twice in this term.
            state.set_term_and_vote(term, leader)
        if state.doubt is Doubt.EMPTY:
            # The cluster was founded without this process, so its data is missing, and it must found no new cluster.
            state.set_doubt(Doubt.DAMAGED)
        state.accepts_data_loss = False
        state.timer.restart()

    def _append(self, request: AppendEntriesRequest) -> AppendEntriesResponse:
        state = self._state
        log = state.log
        prev_log_index = request.prev_log_index
        prev_log_term = request.prev_log_term
        entries = request.entries
        last_index = prev_log_index + len(entries)
        if prev_log_index < log.commit_index:
            # This request is late or a duplicate. Start the consistency check at the commit index: by Leader
            # Completeness, the leader has every entry that this node has committed.
            entries = entries[log.commit_index - prev_log_index :]
            prev_log_index = log.commit_index
            prev_log_term = log.commit_term
            last_index = max(last_index, log.commit_index)
        if log.term_at(prev_log_index) != prev_log_term:
            return self._rejection(request, prev_log_index)
        self._merge(entries)
        # Commit only up to `last_index`, because any later entries in this log may have come from a different leader
        # (paper, figure 2, rule 5).
        log.commit_to(min(request.leader_commit, last_index))
        # A node that knows no voters could take part in no election, so it must not count as a working one.
        if state.doubt and state.voters and self._has_recovered(request, last_index):
            state.set_doubt(Doubt.NONE)
        return AppendEntriesResponse(
            term=request.term,
            success=True,
            match_index=last_index,
            read_id=request.read_id,
            probe_id=request.probe_id,
            doubt=state.doubt,
            recovery_id=state.recovery_id,
        )

    def _rejection(self, request: AppendEntriesRequest, rejected_index: int) -> AppendEntriesResponse:
        """Reports a failed consistency check, with a hint that lets the leader skip a whole term."""
        conflict_index, conflict_term = self._state.log.conflict_hint(rejected_index)
        return AppendEntriesResponse(
            term=request.term,
            success=False,
            conflict_index=conflict_index,
            conflict_term=conflict_term,
            read_id=request.read_id,
            rejected_index=rejected_index,
            probe_id=request.probe_id,
            doubt=self._state.doubt,
            recovery_id=self._state.recovery_id,
        )

    def _has_recovered(self, request: AppendEntriesRequest, match_index: int) -> bool:
        return request.recovery_id == self._state.recovery_id and match_index >= request.recovery_index

    def _merge(self, entries: tuple[LogEntry, ...]) -> None:
        """Appends new entries.

        Truncates only on a conflict, so a delayed request cannot remove acknowledged entries.
        """
        log = self._state.log
        new_index = log.first_conflict(entries)
        if new_index is None:
            return
        if new_index <= log.last_index:
            self._state.events.append(LogTruncated(new_index, log.last_index, self._state.current_term))
            log.truncate_from(new_index)
        log.append(entries[new_index - entries[0].index :])

    def _install(self, request: InstallSnapshotRequest) -> InstallSnapshotResponse:
        log = self._state.log
        index = request.last_included_index
        term = request.last_included_term
        is_done = index <= log.commit_index or log.term_at(index) == term
        if is_done:
            # The log already has every entry that the snapshot covers. Keep any entries after the snapshot, because
            # this node may have acknowledged them (paper, figure 13, rule 6).
            self._assembly.clear()
            log.commit_to(index)
        elif (snapshot := self._assembly.take(request)) is not None:
            is_done = True
            log.replace_by(snapshot)
            self._installed = snapshot
            self._state.events.append(SnapshotInstalled(index, term))
        offset = request.offset + len(request.data) if is_done else self._assembly.offset
        return InstallSnapshotResponse(request.term, index, offset, done=is_done)
