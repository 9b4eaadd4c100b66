"""Mutants of the Raft runtime: when messages are sent, and which results callers get. See mutation.py."""

import asyncio
import contextlib
import itertools
from collections.abc import Sequence
from typing import Any

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.core import RaftCore
from utils.raft.core.follower_reads import FollowerReads
from utils.raft.core.leader import LeaderState
from utils.raft.core.messages import LogEntry, RaftSnapshot
from utils.raft.core.reads import Reads
from utils.raft.core.ready import Ready
from utils.raft.errors import NotLeaderError, ProposalDroppedError, TransferFailedError
from utils.raft.io import writer as writer_module
from utils.raft.io.applier import Applier
from utils.raft.io.node import RaftNode
from utils.raft.io.owner import Owner
from utils.raft.io.proposals import Proposals
from utils.raft.io.writer import LogWriter

_PROMISES = "tests/unit/raft/io/test_promises.py::test_"
_PROPOSALS = "tests/unit/raft/io/test_proposals.py::test_"
_WRITER = "tests/unit/raft/io/test_writer.py::test_"
_NODE = "tests/unit/raft/io/test_node.py::test_"
_APPLIER = "tests/unit/raft/io/test_applier.py::test_"
_READS = "tests/unit/raft/core/test_reads.py::test_"
_FOLLOWER_READS = "tests/unit/raft/core/test_follower_reads.py::test_"
_SIMULATION = "tests/faults/simulation/test_simulation.py::test_the_invariants_hold_under_random_faults"
_CALLERS = "tests/unit/raft/scenarios/test_callers.py::test_"


@mutant(killer=f"{_PROMISES}a_vote_is_sent_only_when_it_is_durable")
def responds_before_the_write_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a vote or acknowledgement is sent before it is durable, so a power cut can lose it."""
    write = LogWriter._write

    async def hasty(self: LogWriter, group: Sequence[Ready]) -> None:
        self._written(group)
        await write(self, group)

    patch.setattr(LogWriter, "_write", hasty)


@mutant(killer=f"{_PROMISES}a_vote_is_sent_only_when_it_is_durable")
def overtakes_a_write_in_progress(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a response that writes nothing itself is sent before the earlier write that it depends on is durable."""
    patch.setattr(LogWriter, "is_idle", property(lambda _: True))


@mutant(killer=f"{_WRITER}readies_that_arrive_during_a_write_share_the_next_one")
def writes_only_the_first_of_a_group(patch: pytest.MonkeyPatch) -> None:
    """Mutant: group commit acknowledges every Ready in a group, but writes only the first Ready."""
    write = LogWriter._write

    async def lazy(self: LogWriter, group: Sequence[Ready]) -> None:
        await write(self, group[:1])

    patch.setattr(LogWriter, "_write", lazy)


@mutant(killer=f"{_WRITER}a_compaction_is_written_in_order_and_after_its_snapshot")
def groups_a_compaction_with_earlier_writes(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the writer groups a compaction with earlier Ready batches, and so skips the compaction."""
    patch.setattr(writer_module, "_groups", lambda readies: [list(readies)])


@mutant(killer=f"{_WRITER}a_compaction_is_written_in_order_and_after_its_snapshot")
def begins_a_log_before_its_snapshot_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the compacted log is written before its snapshot, so a power cut in between leaves no snapshot."""

    async def write(self: LogWriter, group: Sequence[Ready]) -> None:
        first = group[0]
        hard_state = next((ready.hard_state for ready in reversed(group) if ready.hard_state), None)
        entries = [entry for ready in group for entry in ready.entries]
        if first.compaction is None:
            await original(self, group)
            return
        kept = (*first.compaction.entries, *entries)
        await self._do(self._storage.begin_log, first.compaction.base, hard_state, kept)
        if first.snapshot is not None:
            await self._do(self._storage.save_snapshot, first.snapshot)

    original = LogWriter._write
    patch.setattr(LogWriter, "_write", write)


@mutant(killer=f"{_PROPOSALS}a_command_is_dropped_when_another_entry_is_committed_in_its_place")
def resolves_a_proposal_without_checking_its_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a client gets the result of another leader's command, although its own command was never applied."""

    def committed(self: Proposals, index: int, term: int, result: Any) -> None:
        del term
        if (proposal := self._by_index.pop(index, None)) is not None:
            self._end(proposal, result)

    patch.setattr(Proposals, "committed", committed)


@mutant(killer=f"{_PROPOSALS}commands_of_earlier_terms_have_an_unknown_outcome")
def reports_an_unknown_outcome_as_dropped(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the client retries a command that may still commit, so the command is applied twice."""

    def give_up_before(self: Proposals, term: int) -> None:
        for index, proposal in list(self._by_index.items()):
            if proposal.term < term:
                del self._by_index[index]
                self._end(proposal, error=ProposalDroppedError("the outcome is unknown"))

    patch.setattr(Proposals, "give_up_before", give_up_before)


@mutant(killer=f"{_PROPOSALS}a_command_that_a_snapshot_covers_has_an_unknown_outcome")
def reports_a_proposal_that_a_snapshot_covers_as_committed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a client is told that its command succeeded, although another leader may have overwritten the entry."""

    def skipped_to(self: Proposals, index: int) -> None:
        for skipped in [skipped for skipped in self._by_index if skipped <= index]:
            self._end(self._by_index.pop(skipped), None)

    patch.setattr(Proposals, "skipped_to", skipped_to)


@mutant(killer=f"{_PROPOSALS}closing_fails_all_proposals")
def reports_proposals_in_flight_at_a_stop_as_not_proposed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the client retries a command that may still commit, so the command is applied twice."""
    close = Proposals.close

    def close_all(self: Proposals, error_of_waiting: Exception) -> None:
        for proposal in self._by_index.values():
            self._end(proposal, error=NotLeaderError(None, None))
        close(self, error_of_waiting)

    patch.setattr(Proposals, "close", close_all)


@mutant(killer=f"{_PROPOSALS}a_command_for_another_term_is_not_proposed")
def ignores_the_required_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a command that is valid only in the term in which it was proposed is committed in a later term."""
    propose = Proposals.propose

    def careless(self: Proposals, core: RaftCore, leader_address: str | None) -> None:
        for proposal in self.waiting:
            proposal.required_term = None
        propose(self, core, leader_address)

    patch.setattr(Proposals, "propose", careless)


@mutant(killer=f"{_PROPOSALS}a_command_whose_caller_has_cancelled_is_not_proposed")
def proposes_cancelled_commands(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a command is still proposed after its caller has timed out, so a retry applies the command twice."""
    add = Proposals.add

    def shielded(self: Proposals, command: bytes, required_term: int | None) -> Any:
        proposal = add(self, command, required_term)
        caller = proposal.future
        proposal.future = asyncio.get_running_loop().create_future()
        proposal.future.add_done_callback(lambda _: None)
        waiting = type(proposal)(command, required_term)
        waiting.future = caller
        return waiting

    patch.setattr(Proposals, "add", shielded)


@mutant(killer=f"{_PROPOSALS}commands_of_earlier_terms_have_an_unknown_outcome")
def acknowledges_at_the_leaders_append(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a command is acknowledged before it is replicated, so it is lost if the leader crashes."""
    propose = Proposals.propose

    def eager(self: Proposals, core: RaftCore, leader_address: str | None) -> None:
        propose(self, core, leader_address)
        for index in list(self._by_index):
            self.committed(index, core.current_term, None)

    patch.setattr(Proposals, "propose", eager)


@mutant(killer=f"{_READS}a_read_waits_for_what_was_committed_before_it_to_be_applied_and_for_nothing_else")
def serves_a_read_before_its_index_is_applied(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a client's read misses the write that the client has just made."""
    take_confirmed = Reads.take_confirmed
    patch.setattr(Reads, "take_confirmed", lambda reads, _, voters: take_confirmed(reads, 2**62, voters))


@mutant(killer=f"{_CALLERS}a_partitioned_leader_serves_no_read")
def serves_reads_on_a_deposed_leader(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a read is stale, because it misses what a newer leader has committed."""

    def serve_reads(self: Owner) -> None:
        for future in self.reads.values():
            if not future.done():
                future.set_result(None)
        self.reads.clear()

    patch.setattr(Owner, "_fail_reads", serve_reads)


@mutant(killer=_SIMULATION)
def serves_a_follower_read_before_its_index_is_applied(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a lagging follower gets the right read index, but responds from its old state."""
    take_confirmed = FollowerReads.take_confirmed
    patch.setattr(FollowerReads, "take_confirmed", lambda reads, _: take_confirmed(reads, 2**62))


@mutant(killer=f"{_CALLERS}a_partitioned_follower_soon_refuses_a_read_and_keeps_nothing_of_it")
def serves_a_follower_read_that_has_expired(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a partitioned follower returns an old value when its leader does not respond."""
    patch.setattr(FollowerReads, "take_confirmed", lambda reads, _: reads.take_expired())


@mutant(killer=f"{_FOLLOWER_READS}a_response_to_a_request_from_before_a_restart_confirms_nothing")
def numbers_read_index_requests_from_one(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a restarted follower takes a response to an earlier request for a new one, and serves a stale read."""
    init = FollowerReads.__init__

    def counting(self: FollowerReads, timeout_ticks: int, _: object) -> None:
        numbers = itertools.count(1)
        init(self, timeout_ticks, lambda *_: next(numbers))

    patch.setattr(FollowerReads, "__init__", counting)


@mutant(killer=f"{_FOLLOWER_READS}the_leader_responds_with_its_commit_index_once_a_majority_has_confirmed_it")
def gives_a_read_index_without_asking_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower of a deposed leader serves stale reads."""

    def take_confirmed_reads(self: LeaderState) -> Any:
        responses, self._read_responses = list(self._read_responses.values()), {}
        return original(self)[0], responses

    original = LeaderState.take_confirmed_reads
    patch.setattr(LeaderState, "take_confirmed_reads", take_confirmed_reads)


@mutant(killer=f"{_NODE}a_leadership_transfer_to_a_partitioned_node_fails")
def reports_a_failed_transfer_as_successful(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a failed leadership transfer is reported as successful, so an operator shuts down the current leader."""
    taken_over = RaftNode._taken_over

    async def hopeful(self: RaftNode, core: RaftCore, term: int, target: str) -> None:
        with contextlib.suppress(TransferFailedError):
            await taken_over(self, core, term, target)

    patch.setattr(RaftNode, "_taken_over", hopeful)


@mutant(killer=f"{_NODE}a_long_log_is_compacted_and_a_restart_resumes_from_the_snapshot")
def applies_again_what_a_snapshot_covers(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a restarted node applies a command twice, for example selling a copy twice."""

    def restore(self: Applier, snapshot: RaftSnapshot) -> None:
        original(self, snapshot)
        if snapshot.last_included_index:
            self._machine.apply(snapshot.last_included_index, b"applied again")

    original = Applier.restore
    patch.setattr(Applier, "restore", restore)


@mutant(killer=f"{_NODE}a_long_log_is_compacted_and_a_restart_resumes_from_the_snapshot")
def applies_no_op_entries(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the state machine receives a leader's no-op entry as a command."""

    def apply(self: Applier, entries: Sequence[LogEntry]) -> None:
        for entry in entries:
            if not entry.data:
                self._machine.apply(entry.index, entry.data)
        original(self, entries)

    original = Applier.apply
    patch.setattr(Applier, "apply", apply)


@mutant(killer=f"{_APPLIER}a_full_disk_keeps_the_log_and_the_snapshot_is_retried")
def compacts_the_log_before_the_snapshot_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the log is compacted before the snapshot is durable, so a power cut can lose entries."""

    async def save(self: Applier, snapshot: RaftSnapshot, compactable_index: int) -> None:
        self._tell(lambda core: core.compact(compactable_index))
        await original(self, snapshot, compactable_index)

    original = Applier._save
    patch.setattr(Applier, "_save", save)


@mutant(killer=f"{_CALLERS}a_leader_whose_disk_is_full_steps_down")
def stays_leader_with_a_full_disk(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a leader that cannot commit keeps sending heartbeats, until it mistakes the disk for a hung one."""
    patch.setattr(Owner, "_on_full", lambda *_: None)


@mutant(killer=f"{_CALLERS}a_deposed_leader_soon_reports_an_unknown_outcome")
def leaves_proposals_of_a_deposed_leader_waiting(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader does not fail its pending proposals, so callers wait until they time out."""
    patch.setattr(Proposals, "give_up_before", lambda *_: None)
