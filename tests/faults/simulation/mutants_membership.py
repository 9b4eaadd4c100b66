"""Mutants of membership changes. See mutation.py."""

from collections.abc import Callable, Collection

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.configuration import Change, Configuration, Configurations, changed, majority_of
from utils.raft.core.core import RaftCore
from utils.raft.core.election import Campaign
from utils.raft.core.leader import LeaderState
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import LogEntryKind, RaftSnapshot, RequestVoteRequest, RequestVoteResponse
from utils.raft.core.replication import Replication
from utils.raft.core.state import NodeState
from utils.raft.errors import MembershipBusyError

_MEMBERSHIP = "tests/unit/raft/core/test_membership.py::test_"
_LEARNERS = "tests/unit/raft/core/test_learners.py::test_"
_REMOVAL = "tests/unit/raft/core/test_removal.py::test_"
_SCENARIOS = "tests/unit/raft/scenarios/test_membership.py::test_"


@mutant(killer=f"{_MEMBERSHIP}a_configuration_is_in_force_as_soon_as_a_leader_has_appended_it_4_1")
def obeys_a_configuration_only_once_it_is_committed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node waits for a new configuration to be committed before using it (dissertation, 4.1)."""

    def configuration(log: RaftLog) -> Configuration:
        first, *later = log._configurations._history
        return next((one for index, one in reversed(later) if index <= log.commit_index), first[1])

    patch.setattr(RaftLog, "configuration", property(configuration))


@mutant(killer=f"{_MEMBERSHIP}a_configuration_that_is_truncated_falls_back_to_the_one_before_4_1")
def keeps_a_configuration_that_was_truncated(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node keeps using a configuration that was never committed."""
    patch.setattr(Configurations, "truncated_from", lambda *_: None)


@mutant(killer=f"{_MEMBERSHIP}installing_a_snapshot_adopts_its_configuration")
def forgets_the_configuration_of_a_snapshot(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that installs a snapshot falls back to the initial configuration."""

    def first(log: RaftLog, snapshot: RaftSnapshot) -> Configurations:
        return Configurations(snapshot.last_included_index, log.bootstrap)

    patch.setattr(RaftLog, "_configurations_of", first)


@mutant(killer=f"{_SCENARIOS}two_leaders_with_uncommitted_changes_cannot_form_disjoint_majorities_4_1")
def changes_members_before_it_has_committed_in_its_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two leaders with different uncommitted changes can form disjoint majorities (Ongaro's 2015 erratum)."""
    patch.setattr(LeaderState, "has_committed", True)


@mutant(killer=f"{_MEMBERSHIP}a_leader_changes_nothing_while_another_change_is_not_committed_4_1")
def changes_members_while_another_change_is_in_flight(patch: pytest.MonkeyPatch) -> None:
    """Mutant: configurations that differ by two servers can have disjoint majorities (dissertation, 4.1)."""

    def change_membership(leader_state: LeaderState, change: Change) -> int:
        if not leader_state.has_committed:
            raise MembershipBusyError("the leader has not committed an entry of its term yet")
        after = changed(leader_state._log.configuration, change)
        leader_state.append(LogEntryKind.CONFIGURATION, (after.encoded(),))
        leader_state.replication.follow_configuration()
        return leader_state._log.configuration_index

    patch.setattr(LeaderState, "change_membership", change_membership)


def _let_count(patch: pytest.MonkeyPatch, counted: Callable[[Replication, Configuration], Collection[str]]) -> None:
    """Patches the commit rule, so that the leader looks for a majority among the nodes that `counted` returns."""

    def committed_index(replication: Replication) -> int:
        configuration = replication._log.configuration
        matches = sorted(map(replication.match_index, counted(replication, configuration)), reverse=True)
        return matches[majority_of(configuration.voters) - 1]

    patch.setattr(Replication, "committed_index", committed_index)


@mutant(killer=f"{_MEMBERSHIP}entries_are_committed_by_a_majority_of_the_newest_configuration_4_1[learner]")
def counts_what_learners_hold(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an entry is committed although only a minority of the voters has it (dissertation, 4.2.1)."""
    _let_count(patch, lambda _, configuration: configuration.members)


@mutant(killer=f"{_MEMBERSHIP}entries_are_committed_by_a_majority_of_the_newest_configuration_4_1[itself]")
def counts_a_leader_that_removes_itself(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader's removal is committed without a majority of the remaining voters (dissertation, 4.2.2)."""
    _let_count(patch, lambda replication, configuration: {*configuration.voters, replication._node_id})


@mutant(killer=f"{_REMOVAL}a_leader_steps_down_once_its_own_removal_is_committed_4_2_2")
def leads_on_after_its_own_removal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a removed leader never steps down (dissertation, 4.2.2)."""
    patch.setattr(RaftCore, "_step_down_if_removed", lambda *_: None)


@mutant(killer=f"{_LEARNERS}a_learner_is_not_promoted_before_it_has_the_log_4_2_1")
def promotes_learners_that_lag(patch: pytest.MonkeyPatch) -> None:
    """Mutant: commits can stall until the newly promoted voter has received the whole log (dissertation, 4.2.1)."""
    patch.setattr(Replication, "has_caught_up", lambda *_: True)


@mutant(killer=f"{_REMOVAL}a_server_starts_no_election_once_its_log_says_that_it_was_removed_4_2_2")
def campaigns_without_being_a_voter(patch: pytest.MonkeyPatch) -> None:
    """Mutant: learners and removed servers start elections and disrupt the cluster (dissertation, 4.2.3)."""
    patch.setattr(NodeState, "is_voter", True)


@mutant(killer=f"{_SCENARIOS}a_leader_that_crashes_with_the_only_copy_of_its_removal_is_elected_again_4_2_2")
def never_campaigns_after_its_removal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: no leader is ever elected if only the removed node has its removal (dissertation, figure 4.6)."""
    patch.setattr(Campaign, "_blocks_an_election", lambda *_: False)


@mutant(killer=f"{_SCENARIOS}a_learner_votes_when_it_is_a_voter_by_a_configuration_that_it_has_not_seen_4_2_2")
def gives_no_vote_while_it_is_a_learner(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an election fails because a promoted node refuses to vote.

    The node does not vote until it learns of its own promotion (dissertation, 4.2.2).
    """
    handle = Campaign.handle_request_vote

    def handle_request_vote(campaign: Campaign, sender: str, request: RequestVoteRequest) -> None:
        if campaign._state.is_voter:
            handle(campaign, sender, request)
        else:
            campaign._state.send(sender, RequestVoteResponse(campaign._state.current_term, granted=False))

    patch.setattr(Campaign, "handle_request_vote", handle_request_vote)


@mutant(killer=f"{_REMOVAL}a_removed_server_with_a_higher_term_deposes_nobody_4_2_3")
def accepts_responses_from_non_members(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a removed server deposes the leader by responding with a higher term (dissertation, 4.2.3)."""
    patch.setattr(RaftCore, "_accepts_responses_from", lambda *_: True)
