"""The outcomes of proposals. The core is real, and the test simulates the rest of the cluster."""

import asyncio
from typing import Any

import pytest

from tests.support.waiting import TIMEOUT_S
from tests.unit.raft.core.support import Bench
from utils.raft.core.core import RaftCore
from utils.raft.errors import (
    CommandFailedError,
    NotLeaderError,
    OutcomeUnknownError,
    ProposalDroppedError,
    ProposalRefusedError,
)
from utils.raft.io import proposals as module
from utils.raft.io.proposals import Proposal, Proposals, Trial


def _leader() -> RaftCore:
    """Returns the leader of a one-node cluster in term 1. Entry 1 is its no-op."""
    bench = Bench(voters=("a",))
    bench.campaign()
    return bench.core


async def test_a_follower_rejects_proposals_and_names_the_leader() -> None:
    proposals = Proposals()
    proposal = proposals.add(b"one", None)
    bench = Bench()
    bench.follow("b", term=1)
    proposals.propose(bench.core, "address")
    with pytest.raises(NotLeaderError) as caught:
        await proposal.future
    assert (caught.value.leader_id, caught.value.leader_address) == ("b", "address")
    assert bench.core.last_index == 0


async def _outcome(proposal: Proposal) -> Any:
    try:
        return await asyncio.wait_for(proposal.future, TIMEOUT_S)
    except Exception as error:  # noqa: BLE001 the error is the outcome under test
        return type(error)


async def test_a_committed_command_ends_with_its_result() -> None:
    proposals = Proposals()
    first, second = proposals.add(b"one", None), proposals.add(b"two", 1)
    proposals.propose(_leader(), None)
    proposals.committed(2, 1, "result of one")
    proposals.committed(3, 1, None)
    assert [await _outcome(first), await _outcome(second)] == ["result of one", None]


async def test_a_command_is_dropped_when_another_entry_is_committed_in_its_place() -> None:
    proposals = Proposals()
    proposal = proposals.add(b"one", None)
    proposals.propose(_leader(), None)
    proposals.committed(1, 1, None)
    proposals.committed(2, 2, "of another leader")
    assert await _outcome(proposal) is ProposalDroppedError


async def test_a_command_for_another_term_is_not_proposed() -> None:
    proposals = Proposals()
    core = _leader()
    proposal, right = proposals.add(b"one", 2), proposals.add(b"two", 1)
    before = core.last_index
    proposals.propose(core, "address")
    assert await _outcome(proposal) is NotLeaderError
    assert core.last_index == before + 1
    proposals.committed(core.last_index, 1, "two")
    assert await _outcome(right) == "two"


async def test_a_command_whose_caller_has_cancelled_is_not_proposed() -> None:
    proposals = Proposals()
    core = _leader()
    proposals.add(b"one", None).future.cancel()
    proposals.propose(core, None)
    assert core.last_index == 1


async def test_commands_of_earlier_terms_have_an_unknown_outcome() -> None:
    proposals = Proposals()
    proposal = proposals.add(b"one", None)
    proposals.propose(_leader(), None)
    proposals.give_up_before(1)
    assert not proposal.future.done()
    proposals.give_up_before(2)
    assert await _outcome(proposal) is OutcomeUnknownError
    assert not proposals.is_any_in_log


async def test_a_command_that_a_snapshot_covers_has_an_unknown_outcome() -> None:
    proposals = Proposals()
    first, second = proposals.add(b"one", None), proposals.add(b"two", None)
    proposals.propose(_leader(), None)
    proposals.skipped_to(2)
    assert await _outcome(first) is OutcomeUnknownError
    proposals.committed(3, 1, "two")
    assert await _outcome(second) == "two"


async def test_closing_fails_all_proposals() -> None:
    proposals = Proposals()
    in_log = proposals.add(b"one", None)
    proposals.propose(_leader(), None)
    waiting = proposals.add(b"two", None)
    proposals.close(NotLeaderError(None, None))
    assert [await _outcome(in_log), await _outcome(waiting)] == [OutcomeUnknownError, NotLeaderError]


async def test_proposals_in_flight_are_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PROPOSALS_MAX", 2)
    monkeypatch.setattr(module, "PROPOSALS_BYTES_MAX", 100)
    proposals = Proposals()
    with pytest.raises(ProposalRefusedError, match="a command has at most"):
        proposals.add(bytes(module.COMMAND_BYTES_MAX + 1), None)
    proposals.add(bytes(60), None)
    with pytest.raises(ProposalRefusedError, match="100 bytes"):
        proposals.add(bytes(60), None)
    proposals.add(bytes(40), None)
    with pytest.raises(ProposalRefusedError, match="2 proposals"):
        proposals.add(b"", None)
    proposals.propose(_leader(), None)
    proposals.committed(2, 1, None)
    # A resolved proposal no longer counts against the limits.
    proposals.add(bytes(60), None)


async def test_a_batch_is_bounded_in_bytes_but_holds_one_command_at_least() -> None:
    proposals = Proposals()
    added = [proposals.add(bytes(size), None) for size in (60, 10, 20, 100, 1)]
    added[1].future.cancel()
    assert [len(proposal.command) for proposal in proposals.take(80)] == [60, 20]
    assert [len(proposal.command) for proposal in proposals.take(80)] == [100]
    assert proposals.take(80) == [added[-1]]
    assert proposals.take(80) == []


@pytest.mark.parametrize(
    ("commands", "passing"),
    [([b"one", b"bad", b"two"], [b"one", b"two"]), ([b"last copy", b"last copy"], [b"last copy"])],
    ids=["alone", "only together"],
)
async def test_a_command_that_fails_its_dry_run_stays_out_of_the_log_and_the_others_enter_it(
    commands: list[bytes], passing: list[bytes]
) -> None:
    def dry_run(batch: list[bytes]) -> None:
        if b"bad" in batch or batch.count(b"last copy") > 1:
            raise KeyError

    core, proposals = _leader(), Proposals(Trial(dry_run, "counter"))
    added = [proposals.add(command, None) for command in commands]
    proposals.propose(core, None)
    with pytest.raises(CommandFailedError, match="counter raised KeyError"):
        await added[1].future
    assert [entry.data for entry in core.entries_between(2, core.last_index)] == passing


async def test_a_new_leader_tries_no_command_until_it_has_applied_its_log() -> None:
    bench = Bench()
    bench.lead()
    tried: list[bytes] = []
    proposals = Proposals(Trial(tried.extend, "counter"))
    proposals.add(b"one", None)
    proposals.propose(bench.core, None)
    assert (tried, bench.core.last_index) == ([], 1)
    bench.accept("b", 1)
    proposals.propose(bench.core, None)
    assert (tried, bench.core.last_index) == ([b"one"], 2)
