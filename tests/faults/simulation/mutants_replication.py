"""Mutants of replication, commitment, compaction and snapshots. See mutation.py."""

from collections.abc import Sequence
from typing import Any

import msgspec
import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.core import RaftCore
from utils.raft.core.follower import Follower, SnapshotAssembly
from utils.raft.core.leader import LeaderState
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogBase,
    LogEntry,
    LogEntryKind,
    RaftSnapshot,
)
from utils.raft.core.progress import Progress
from utils.raft.core.ready import RaftRole, Ready
from utils.raft.core.replication import Replication

_LEADER = "tests/unit/raft/core/test_leader.py::test_"
_FOLLOWER = "tests/unit/raft/core/test_follower.py::test_"
_RECEIVER = "tests/unit/raft/core/test_snapshot_receiver.py::test_"
_SENDER = "tests/unit/raft/core/test_snapshot_sender.py::test_"
_ACCIDENTS = "tests/unit/raft/scenarios/test_accidents.py::test_"
_COMPACTION = "tests/unit/raft/core/test_compaction.py::test_"


@mutant(killer=f"{_FOLLOWER}a_follower_responds_only_after_entries_and_term_are_durable_figure_2")
def acknowledges_before_it_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a power failure can lose entries that a majority has acknowledged."""
    take_ready = RaftCore.ready
    acknowledgements = (AppendEntriesResponse, InstallSnapshotResponse)

    def ready(core: RaftCore) -> Ready | None:
        taken = take_ready(core)
        if taken is None:
            return None
        early = tuple(message for message in taken.messages if isinstance(message.body, acknowledgements))
        late = tuple(message for message in taken.messages if not isinstance(message.body, acknowledgements))
        return msgspec.structs.replace(taken, early_messages=taken.early_messages + early, messages=late)

    patch.setattr(RaftCore, "ready", ready)


@mutant(killer=f"{_LEADER}the_leaders_own_disk_counts_only_once_it_has_the_entry_d_10_2_1")
def counts_its_own_entries_before_they_are_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an entry can be committed before it is durable on a majority."""
    append = LeaderState.append

    def append_and_count(leader_state: LeaderState, kind: LogEntryKind, data: Sequence[bytes]) -> range:
        indexes = append(leader_state, kind, data)
        leader_state.persisted(indexes[-1])
        return indexes

    patch.setattr(LeaderState, "append", append_and_count)


@mutant(killer=f"{_LEADER}an_entry_is_committed_once_a_majority_holds_it_5_3")
def commits_all_that_its_log_holds(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader commits its whole log without a majority. Thousands of random simulations missed this bug."""
    patch.setattr(Replication, "committed_index", lambda self: self._log.last_index)


@mutant(killer=f"{_LEADER}an_entry_of_an_older_term_is_not_committed_by_counting_5_4_2_figure_8")
def commits_entries_of_older_terms_by_counting(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a committed entry can be overwritten, as in figure 8 of the paper."""

    def committed_index(self: Replication) -> int:
        matches = sorted((self.match_index(voter) for voter in self._voters), reverse=True)
        return matches[len(matches) // 2]

    patch.setattr(Replication, "committed_index", committed_index)


@mutant(killer=f"{_LEADER}an_entry_is_committed_once_a_majority_holds_it_5_3")
def commits_what_the_fastest_follower_has(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an entry is committed when only two of five nodes have it."""

    def committed_index(self: Replication) -> int:
        index = sorted((self.match_index(voter) for voter in self._voters), reverse=True)[1]
        return index if self._log.term_at(index) == self._term else 0

    patch.setattr(Replication, "committed_index", committed_index)


@mutant(killer=f"{_ACCIDENTS}a_follower_commits_no_further_than_the_leader_has_verified_figure_2_rule_5")
def commits_beyond_what_the_leader_verified(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower commits entries beyond those that AppendEntries verified, even a deposed leader's entries."""
    append = Follower._append

    def eager(follower: Follower, request: AppendEntriesRequest) -> AppendEntriesResponse:
        response, log = append(follower, request), follower._state.log
        if response.success:
            log.commit_to(min(request.leader_commit, log.last_index))
        return response

    patch.setattr(Follower, "_append", eager)


@mutant(killer=f"{_FOLLOWER}only_what_the_request_verified_is_acknowledged_figure_2")
def acknowledges_beyond_what_the_leader_verified(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower acknowledges entries left by another leader, so the leader counts its own as replicated."""
    append = Follower._append

    def boastful(follower: Follower, request: AppendEntriesRequest) -> AppendEntriesResponse:
        response = append(follower, request)
        if response.success:
            response = msgspec.structs.replace(response, match_index=follower._state.log.last_index)
        return response

    patch.setattr(Follower, "_append", boastful)


@mutant(killer=f"{_ACCIDENTS}a_stale_append_entries_truncates_nothing_figure_2")
def truncates_without_a_conflict(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a delayed AppendEntries deletes acknowledged entries."""

    def first_conflict(_: RaftLog, entries: tuple[LogEntry, ...]) -> int | None:
        return entries[0].index if entries else None

    patch.setattr(RaftLog, "first_conflict", first_conflict)


@mutant(killer=f"{_FOLLOWER}a_follower_without_the_previous_entry_rejects_with_a_conflict_hint_5_3")
def accepts_entries_without_looking_at_the_one_before(patch: pytest.MonkeyPatch) -> None:
    """Mutant: Log Matching is violated: two logs share an entry but differ before that entry."""
    append = Follower._append

    def credulous(follower: Follower, request: AppendEntriesRequest) -> AppendEntriesResponse:
        term = follower._state.log.term_at(request.prev_log_index)
        if term is not None:
            request = msgspec.structs.replace(request, prev_log_term=term)
        return append(follower, request)

    patch.setattr(Follower, "_append", credulous)


@mutant(killer=f"{_LEADER}an_entry_is_committed_once_a_majority_holds_it_5_3")
def takes_what_was_sent_for_what_matches(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader counts sent entries as replicated, although they may never arrive."""
    sent_entries = Progress.sent_entries

    def optimistic(progress: Progress, last_index: int) -> None:
        sent_entries(progress, last_index)
        progress.match_index = last_index

    patch.setattr(Progress, "sent_entries", optimistic)


@mutant(killer=f"{_ACCIDENTS}a_delayed_response_does_not_lower_the_match_index_5_3")
def lets_match_indexes_go_back(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a delayed response lowers the match index, which can stall a commit or cause endless resends."""
    accepted = Progress.accepted

    def forgetful(progress: Progress, match_index: int, base_index: int) -> None:
        accepted(progress, match_index, base_index)
        progress.match_index = match_index

    patch.setattr(Progress, "accepted", forgetful)


@mutant(killer=f"{_FOLLOWER}a_follower_refuses_a_leader_of_an_older_term_and_tells_it_the_current_one_5_1")
def obeys_leaders_of_older_terms(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader can still append to followers' logs."""
    handle = Follower.append_entries

    def obedient(self: Follower, sender: str, request: AppendEntriesRequest) -> None:
        state = self._state
        if request.term < state.current_term and state.role is RaftRole.FOLLOWER:
            self._append(request)
            state.send(sender, AppendEntriesResponse(request.term, success=True, match_index=state.log.last_index))
            return
        handle(self, sender, request)

    patch.setattr(Follower, "append_entries", obedient)


@mutant(killer=f"{_ACCIDENTS}responses_from_an_older_term_are_ignored_5_1")
def counts_responses_of_older_terms(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader mistakes an acknowledgement from an earlier term for an acknowledgement of a current entry."""
    step = RaftCore._step_in_its_term

    def credulous(core: RaftCore, sender: str, body: Any) -> None:
        leader_state = core._state.leader_state
        if isinstance(body, AppendEntriesResponse) and leader_state is not None:
            body = msgspec.structs.replace(body, term=leader_state.term)
        step(core, sender, body)

    patch.setattr(RaftCore, "_step_in_its_term", credulous)


@mutant(killer=f"{_ACCIDENTS}lost_entries_are_resent_5_3")
def never_sends_again_what_was_lost(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower that missed one message never catches up."""
    patch.setattr(Progress, "rejected", lambda *_: None)


@mutant(killer=f"{_LEADER}an_unresponsive_follower_is_not_flooded")
def sends_without_bound(patch: pytest.MonkeyPatch) -> None:
    """Mutant: without flow control, messages to an unavailable follower fill the leader's memory."""
    patch.setattr(Progress, "wants_entries", lambda progress, last_index, _: progress.next_index <= last_index)


@mutant(killer=f"{_LEADER}a_new_leader_appends_a_no_op_8")
def forgets_to_append_a_no_op(patch: pytest.MonkeyPatch) -> None:
    """Mutant: entries of earlier terms stay uncommitted, and reads block, until the next proposal."""
    original = LeaderState.append

    def append(leader_state: LeaderState, kind: LogEntryKind, data: Sequence[bytes]) -> range:
        return range(0) if kind is LogEntryKind.NO_OP else original(leader_state, kind, data)

    patch.setattr(LeaderState, "append", append)


@mutant(killer=f"{_ACCIDENTS}a_delayed_snapshot_does_not_discard_acknowledged_entries_7")
def restarts_its_log_at_every_snapshot(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower loses acknowledged entries by discarding a log that matches the snapshot (fig. 13, rule 6)."""

    def install(follower: Follower, request: InstallSnapshotRequest) -> InstallSnapshotResponse:
        log, assembly, index = follower._state.log, follower._assembly, request.last_included_index
        snapshot = assembly.take(request) if index > log.commit_index else None
        if snapshot is not None:
            log.replace_by(snapshot)
            follower._installed = snapshot
        done = snapshot is not None or index <= log.commit_index
        return InstallSnapshotResponse(request.term, index, assembly.offset, done=done)

    patch.setattr(Follower, "_install", install)


@mutant(killer=f"{_RECEIVER}a_snapshot_replaces_conflicting_entries_figure_13")
def keeps_entries_that_contradict_a_snapshot(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader's entries remain in the log after a conflicting snapshot is installed."""

    def replace_by(log: RaftLog, snapshot: RaftSnapshot) -> None:
        index = snapshot.last_included_index
        following = log.entries_between(index + 1, log.last_index) if index < log.last_index else []
        replace(log, snapshot)
        log.append(following)

    replace = RaftLog.replace_by
    patch.setattr(RaftLog, "replace_by", replace_by)


@mutant(killer=f"{_RECEIVER}an_older_snapshot_does_not_roll_the_state_back_figure_13")
def goes_back_to_an_older_snapshot(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a delayed snapshot rolls the state machine back."""

    def install(follower: Follower, request: InstallSnapshotRequest) -> InstallSnapshotResponse:
        log, assembly, index = follower._state.log, follower._assembly, request.last_included_index
        snapshot = assembly.take(request)
        if snapshot is not None:
            log.commit_index = min(log.commit_index, index - 1)
            log.replace_by(snapshot)
            follower._installed = snapshot
        return InstallSnapshotResponse(request.term, index, assembly.offset, done=snapshot is not None)

    patch.setattr(Follower, "_install", install)


@mutant(killer=f"{_RECEIVER}the_chunks_of_two_leaders_are_not_mixed_figure_13")
def puts_chunks_of_two_snapshots_together(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower installs a corrupt snapshot that mixes chunks from two leaders."""

    def take(assembly: SnapshotAssembly, chunk: InstallSnapshotRequest) -> RaftSnapshot | None:
        assembly._identity = (chunk.term, chunk.last_included_index, chunk.last_included_term)
        return original(assembly, chunk)

    original = SnapshotAssembly.take
    patch.setattr(SnapshotAssembly, "take", take)


@mutant(killer=f"{_RECEIVER}chunks_are_assembled_in_order_figure_13")
def takes_chunks_in_any_order(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower installs a corrupt snapshot, with duplicated or reordered chunks."""

    def take(assembly: SnapshotAssembly, chunk: InstallSnapshotRequest) -> RaftSnapshot | None:
        return original(assembly, msgspec.structs.replace(chunk, offset=len(assembly._data)))

    original = SnapshotAssembly.take
    patch.setattr(SnapshotAssembly, "take", take)


@mutant(killer=f"{_SENDER}a_sent_snapshot_does_not_count_as_installed_5_3")
def takes_a_sent_snapshot_for_an_installed_one(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader counts a snapshot's entries as replicated before the follower has installed the snapshot."""

    def sent_chunk(progress: Progress) -> None:
        original(progress)
        progress.match_index = max(progress.match_index, progress.snapshot_index)

    original = Progress.sent_chunk
    patch.setattr(Progress, "sent_chunk", sent_chunk)


@mutant(killer=f"{_COMPACTION}a_log_is_kept_only_if_it_continues_from_the_snapshot_figure_13[deposed]")
def keeps_the_log_that_a_snapshot_made_obsolete(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node keeps a deposed leader's entries if the power fails during a snapshot installation."""

    def continues_from(snapshot: RaftSnapshot, base: LogBase, entries: Sequence[LogEntry]) -> bool:
        return base.index + len(entries) >= snapshot.last_included_index

    patch.setattr("utils.raft.io.storage.continues_from", continues_from)
    patch.setattr("utils.raft.core.log.continues_from", continues_from)


@mutant(killer=f"{_ACCIDENTS}a_lost_snapshot_chunk_is_resent_7")
def never_repeats_a_lost_chunk(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after one lost chunk, a follower never receives the rest of its snapshot."""
    patch.setattr(Progress, "repeat_chunk", lambda _: None)


@mutant(killer=f"{_COMPACTION}a_compacted_log_continues_from_its_base_7")
def forgets_the_term_of_the_last_entry_it_compacted(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after compaction a node reports the wrong last log term, so the wrong candidate can win an election."""

    def compact(log: RaftLog, index: int) -> None:
        original(log, index)
        log.base = LogBase(log.base.index, 0)

    original = RaftLog.compact
    patch.setattr(RaftLog, "compact", compact)


@mutant(killer=f"{_SENDER}compaction_waits_for_a_follower_receiving_a_snapshot")
def compacts_away_what_a_follower_waits_for(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a slow follower keeps falling behind compaction, so it needs one snapshot after another."""
    patch.setattr(Replication, "compactable_index", lambda _, index: index)
