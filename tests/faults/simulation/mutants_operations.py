"""Mutants that do harm only in small clusters, or after an operator's command. See mutation.py."""

import asyncio
from typing import Any

import pytest

from tests.faults.simulation.mutation import mutant
from utils.pb import raft_pb2
from utils.raft.core.configuration import Remove
from utils.raft.core.core import RaftCore
from utils.raft.core.leader import LeaderState
from utils.raft.core.messages import Doubt
from utils.raft.io.admin_servicer import RaftAdminServicer
from utils.raft.io.owner import Owner
from utils.raft.io.storage import StoredState

_ELECTION = "tests/unit/raft/core/test_election.py::test_"
_REMOVALS = "tests/unit/raft/scenarios/test_removals.py::test_"


@mutant(killer=f"{_ELECTION}a_lone_voter_sends_nothing_before_its_new_term_is_durable")
def leads_before_its_term_is_durable(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a lone voter leads one term twice, and its learner keeps an entry that was never committed."""
    patch.setattr(LeaderState, "_is_term_durable", True)


@mutant(killer=f"{_REMOVALS}a_node_that_returns_empty_does_not_lead_by_a_configuration_that_it_has_only_replayed[off]")
def joins_without_doubt(patch: pytest.MonkeyPatch) -> None:
    """Mutant: without RAFT_RECOVERY, a node that returns empty leads or votes by an old configuration."""
    restored_core = Owner._restored_core

    def trusting(owner: Owner, stored: StoredState, **options: bool) -> RaftCore:
        core = restored_core(owner, stored, **options)
        if not stored.hard_state.doubt:
            core._state.set_doubt(Doubt.NONE)
        return core

    patch.setattr(Owner, "_restored_core", trusting)


@mutant(killer=f"{_REMOVALS}a_removal_that_would_leave_no_working_majority_is_refused")
def removes_a_voter_that_the_majority_needs(patch: pytest.MonkeyPatch) -> None:
    """Mutant: naming the wrong node stops the cluster."""
    patch.setattr(RaftAdminServicer, "_check_removal", lambda *_: asyncio.sleep(0))


@mutant(killer=f"{_REMOVALS}a_new_leader_does_not_count_on_the_dead_one")
def counts_on_peers_that_have_not_responded(patch: pytest.MonkeyPatch) -> None:
    """Mutant: just after an election, a removal leaves a majority that needs a dead node."""
    missing = RaftAdminServicer._missing_for_majority

    def credulous(servicer: RaftAdminServicer, removed: str, _: object) -> list[str]:
        before = {member.node_id: -1 if member.is_active else 2**63 for member in servicer._node.members}
        return missing(servicer, removed, before)

    patch.setattr(RaftAdminServicer, "_missing_for_majority", credulous)


@mutant(killer=f"{_REMOVALS}removals_that_wait_behind_another_change_are_checked_when_their_turn_comes")
def checks_a_removal_before_it_waits(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two removals that are harmless alone together leave a majority that needs a dead node."""

    async def remove_node(servicer: RaftAdminServicer, request: raft_pb2.RemoveNodeRequest, context: Any) -> None:
        await servicer._check_removal(request.node_id)
        await servicer._change(Remove(request.node_id), context)

    patch.setattr(RaftAdminServicer, "RemoveNode", remove_node)


@mutant(killer=f"{_REMOVALS}a_deposed_leader_does_not_report_a_node_as_removed_that_its_successor_has_added")
def trusts_its_configuration_without_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader reports that a voter is removed, and the operator deletes that voter's disk."""
    patch.setattr(Owner, "read", lambda *_, **__: asyncio.sleep(0))
