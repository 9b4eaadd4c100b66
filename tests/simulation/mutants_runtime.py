"""Small wrong changes to the runtime: what is said when, and what callers are told. See mutation.py."""

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Any

import pytest

from tests.simulation.mutation import mutant
from utils.raft.core.core import RaftCore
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
_CALLERS = "tests/scenarios/test_callers.py::test_"


@mutant(killer=f"{_PROMISES}a_vote_is_told_when_it_is_durable")
def answers_before_it_is_durable(patch: pytest.MonkeyPatch) -> None:
    """A vote or an acknowledgement leaves, and the power fails before the disk has it."""
    write = LogWriter._write

    async def hasty(self: LogWriter, group: Sequence[Ready]) -> None:
        self._written(group)
        await write(self, group)

    patch.setattr(LogWriter, "_write", hasty)


@mutant(killer=f"{_PROMISES}a_vote_is_told_when_it_is_durable")
def overtakes_a_write_that_is_under_way(patch: pytest.MonkeyPatch) -> None:
    """An answer that itself needs no disk speaks of something that is still on its way there."""
    patch.setattr(LogWriter, "is_idle", property(lambda _: True))


@mutant(killer=f"{_WRITER}what_comes_during_a_write_shares_the_next_one")
def writes_only_the_first_of_a_group(patch: pytest.MonkeyPatch) -> None:
    """Group commit: what gathered meanwhile is acknowledged, and was not written."""
    write = LogWriter._write

    async def lazy(self: LogWriter, group: Sequence[Ready]) -> None:
        await write(self, group[:1])

    patch.setattr(LogWriter, "_write", lazy)


@mutant(killer=f"{_WRITER}a_log_begins_anew_in_its_turn_and_after_its_snapshot")
def writes_a_new_log_before_its_turn(patch: pytest.MonkeyPatch) -> None:
    """A log that begins anew shares a write with what came before it, and loses it."""
    patch.setattr(writer_module, "_groups", lambda readies: [list(readies)])


@mutant(killer=f"{_WRITER}a_log_begins_anew_in_its_turn_and_after_its_snapshot")
def begins_a_log_before_its_snapshot_is_durable(patch: pytest.MonkeyPatch) -> None:
    """The power fails in between: a log in the middle of history, and no state."""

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
def answers_a_waiter_by_index_whatever_the_term(patch: pytest.MonkeyPatch) -> None:
    """A client is told another leader's result as its own, and its command was never applied."""

    def committed(self: Proposals, index: int, term: int, result: Any) -> None:
        del term
        if (proposal := self._by_index.pop(index, None)) is not None:
            self._end(proposal, result)

    patch.setattr(Proposals, "committed", committed)


@mutant(killer=f"{_PROPOSALS}commands_of_earlier_terms_end_unknown")
def tells_a_deposed_leaders_unknown_as_dropped(patch: pytest.MonkeyPatch) -> None:
    """The client sends it again, and both are applied."""

    def give_up_before(self: Proposals, term: int) -> None:
        for index, proposal in list(self._by_index.items()):
            if proposal.term < term:
                del self._by_index[index]
                self._end(proposal, error=ProposalDroppedError("nobody tells"))

    patch.setattr(Proposals, "give_up_before", give_up_before)


@mutant(killer=f"{_PROPOSALS}a_command_that_a_snapshot_may_hold_ends_unknown")
def tells_a_proposal_that_a_snapshot_covers_as_done(patch: pytest.MonkeyPatch) -> None:
    """It may have been another leader's entry: the client believes in what never was."""

    def skipped_to(self: Proposals, index: int) -> None:
        for skipped in [skipped for skipped in self._by_index if skipped <= index]:
            self._end(self._by_index.pop(skipped), None)

    patch.setattr(Proposals, "skipped_to", skipped_to)


@mutant(killer=f"{_PROPOSALS}closing_ends_all_of_them")
def tells_what_a_stopped_node_had_in_flight_as_not_proposed(patch: pytest.MonkeyPatch) -> None:
    """The client sends it again, and both are applied."""
    close = Proposals.close

    def close_all(self: Proposals, error_of_waiting: Exception) -> None:
        for proposal in self._by_index.values():
            self._end(proposal, error=NotLeaderError(None, None))
        close(self, error_of_waiting)

    patch.setattr(Proposals, "close", close_all)


@mutant(killer=f"{_PROPOSALS}a_command_for_another_term_is_not_proposed")
def proposes_in_whatever_term(patch: pytest.MonkeyPatch) -> None:
    """What was decided as leader of one epoch is done in another."""
    propose = Proposals.propose

    def careless(self: Proposals, core: RaftCore, leader_address: str | None) -> None:
        for proposal in self.waiting:
            proposal.required_term = None
        propose(self, core, leader_address)

    patch.setattr(Proposals, "propose", careless)


@mutant(killer=f"{_PROPOSALS}a_command_whose_caller_is_gone_is_not_proposed")
def proposes_for_callers_that_are_gone(patch: pytest.MonkeyPatch) -> None:
    """Whoever was told that the time is over tries again, and both are applied."""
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


@mutant(killer=f"{_PROPOSALS}commands_of_earlier_terms_end_unknown")
def tells_a_result_at_the_leaders_append(patch: pytest.MonkeyPatch) -> None:
    """Before anybody else has it: the leader dies, and what was told as done is gone."""
    propose = Proposals.propose

    def eager(self: Proposals, core: RaftCore, leader_address: str | None) -> None:
        propose(self, core, leader_address)
        for index in list(self._by_index):
            self.committed(index, core.current_term, None)

    patch.setattr(Proposals, "propose", eager)


@mutant(killer=f"{_READS}a_read_waits_for_what_was_committed_before_it_to_be_applied_and_for_nothing_else")
def answers_a_read_before_it_is_applied(patch: pytest.MonkeyPatch) -> None:
    """A client does not read what it has just written."""
    take_confirmed = Reads.take_confirmed
    patch.setattr(Reads, "take_confirmed", lambda reads, _, voters: take_confirmed(reads, 2**62, voters))


@mutant(killer=f"{_CALLERS}a_read_at_a_leader_that_was_cut_off_is_never_answered")
def answers_reads_of_a_deposed_leader(patch: pytest.MonkeyPatch) -> None:
    """What another leader has committed since is not in them."""

    def answer_reads(self: Owner) -> None:
        for future in self.reads.values():
            if not future.done():
                future.set_result(None)
        self.reads.clear()

    patch.setattr(Owner, "_fail_reads", answer_reads)


@mutant(killer=f"{_NODE}leadership_stays_when_the_target_is_away")
def says_that_a_transfer_is_done_when_it_was_given_up(patch: pytest.MonkeyPatch) -> None:
    """An operator takes a machine away that still leads."""
    taken_over = RaftNode._taken_over

    async def hopeful(self: RaftNode, core: RaftCore, term: int, target: str) -> None:
        with contextlib.suppress(TransferFailedError):
            await taken_over(self, core, term, target)

    patch.setattr(RaftNode, "_taken_over", hopeful)


@mutant(killer=f"{_NODE}a_long_log_is_replaced_by_a_snapshot_and_a_restart_goes_on_from_there")
def applies_again_what_a_snapshot_covers(patch: pytest.MonkeyPatch) -> None:
    """A copy is sold twice on the node that was restarted."""

    def restore(self: Applier, snapshot: RaftSnapshot) -> None:
        original(self, snapshot)
        if snapshot.last_included_index:
            self._machine.apply(snapshot.last_included_index, b"applied again")

    original = Applier.restore
    patch.setattr(Applier, "restore", restore)


@mutant(killer=f"{_NODE}a_long_log_is_replaced_by_a_snapshot_and_a_restart_goes_on_from_there")
def applies_what_is_no_command(patch: pytest.MonkeyPatch) -> None:
    """The state machine is given a leader's no-op."""

    def apply(self: Applier, entries: Sequence[LogEntry]) -> None:
        for entry in entries:
            if not entry.data:
                self._machine.apply(entry.index, entry.data)
        original(self, entries)

    original = Applier.apply
    patch.setattr(Applier, "apply", apply)


@mutant(killer=f"{_APPLIER}without_space_the_log_is_kept_and_it_is_tried_again_later")
def forgets_the_log_before_the_snapshot_is_durable(patch: pytest.MonkeyPatch) -> None:
    """The power fails in between: the entries are nowhere."""

    async def save(self: Applier, snapshot: RaftSnapshot, compactable_index: int) -> bool:
        self._tell(lambda core: core.compact(compactable_index))
        return await original(self, snapshot, compactable_index)

    original = Applier._save
    patch.setattr(Applier, "_save", save)


@mutant(killer=f"{_CALLERS}a_leader_whose_disk_is_full_gives_way")
def leads_on_with_a_full_disk(patch: pytest.MonkeyPatch) -> None:
    """Its heartbeats keep others from taking over, and nothing is committed."""
    patch.setattr(Owner, "_on_full", lambda *_: None)


@mutant(killer=f"{_CALLERS}a_deposed_leader_tells_its_callers_soon_that_nobody_knows")
def leaves_proposals_of_a_deposed_leader_waiting(patch: pytest.MonkeyPatch) -> None:
    """A caller hears nothing until its own time is over, however long that is."""
    patch.setattr(Proposals, "give_up_before", lambda *_: None)
