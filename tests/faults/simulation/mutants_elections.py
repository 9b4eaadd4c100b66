"""Mutants of leader election, reads and leadership transfer. See mutation.py."""

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core import election, reads, recovery, replication
from utils.raft.core.core import RaftCore
from utils.raft.core.election import Campaign, VoteTally
from utils.raft.core.follower import Follower
from utils.raft.core.leader import LeaderState
from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    Doubt,
    PreVoteRequest,
    PreVoteResponse,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.reads import Reads
from utils.raft.core.ready import HardState, RaftRole
from utils.raft.core.replication import Replication
from utils.raft.core.state import ElectionTimer, NodeState

_ELECTION = "tests/unit/raft/core/test_election.py::test_"
_LOST_DISK = "tests/unit/raft/core/test_lost_disk.py::test_"
_MEMBERSHIP = "tests/unit/raft/core/test_membership.py::test_"
_READS = "tests/unit/raft/core/test_reads.py::test_"
_TRANSFER = "tests/unit/raft/core/test_transfer.py::test_"


@mutant(killer=f"{_ELECTION}a_node_votes_only_for_the_first_candidate_of_a_term_5_2")
def votes_twice_in_a_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two leaders can be elected in one term."""

    def grants_vote(hard_state: HardState, candidate: str, request: RequestVoteRequest, log: RaftLog) -> bool:
        up_to_date = log.is_candidate_up_to_date(request.last_log_index, request.last_log_term)
        return request.term == hard_state.current_term and up_to_date

    patch.setattr(election, "grants_vote", grants_vote)


@mutant(killer=f"{_ELECTION}a_vote_goes_only_to_a_log_at_least_as_up_to_date_5_4_1")
def votes_for_shorter_logs(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a candidate that lacks committed entries can become leader."""
    patch.setattr(RaftLog, "is_candidate_up_to_date", lambda *_: True)


@mutant(killer=f"{_ELECTION}a_vote_goes_only_to_a_log_at_least_as_up_to_date_5_4_1")
def compares_logs_by_their_length_alone(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader with a longer log can win and overwrite committed entries of later terms."""
    patch.setattr(RaftLog, "is_candidate_up_to_date", lambda log, index, _: index >= log.last_index)


@mutant(killer=f"{_ELECTION}a_vote_that_does_not_count_elects_nobody_5_2[older]")
def counts_late_votes_of_older_terms(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a candidate can win without a majority in its term."""

    def count_vote(campaign: Campaign, sender: str, response: RequestVoteResponse) -> bool:
        if campaign._state.role is not RaftRole.CANDIDATE or not response.granted:
            return False
        campaign._tally.add(sender, response.doubt)
        return campaign._tally.is_won

    patch.setattr(Campaign, "count_vote", count_vote)


@mutant(killer=f"{_ELECTION}a_vote_that_does_not_count_elects_nobody_5_2[again]")
def counts_a_repeated_vote_twice(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a candidate can win without a majority if the network duplicates a vote."""

    def add(tally: VoteTally, voter: str, doubt: Doubt) -> None:
        tally._granted[f"{voter} {len(tally._granted)}"] = doubt

    patch.setattr(VoteTally, "add", add)


@mutant(killer=f"{_MEMBERSHIP}elections_are_won_by_a_majority_of_the_newest_configuration_4_1[learner]")
def counts_votes_of_non_voters(patch: pytest.MonkeyPatch) -> None:
    """Mutant: votes of learners and non-members count towards a majority."""
    patch.setattr(VoteTally, "add", lambda tally, node_id, doubt: tally._granted.update({node_id: doubt}))


@mutant(killer=f"{_ELECTION}a_candidate_with_votes_of_a_majority_becomes_leader_5_2")
def takes_half_for_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two disjoint halves of the cluster can each act as a majority."""
    for module in (recovery, replication, reads):
        patch.setattr(module, "majority_of", lambda voters: len(voters) // 2)


@mutant(killer=f"{_ELECTION}a_failed_election_does_not_clear_the_vote_5_2")
def gives_its_vote_back_after_a_lost_election(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node can vote twice in one term."""
    start = Campaign.start

    def forgetful(campaign: Campaign) -> bool:
        campaign._state.hard_state = HardState(campaign._state.current_term)
        return start(campaign)

    patch.setattr(Campaign, "start", forgetful)


@mutant(killer=f"{_ELECTION}a_pre_candidate_changes_neither_term_nor_vote_d_9_6")
def skips_the_pre_vote(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that returns from a partition deposes a healthy leader (dissertation, 9.6)."""
    patch.setattr(Campaign, "start", lambda campaign: campaign._start_election("skipped the pre-vote"))


@mutant(killer=f"{_ELECTION}a_node_that_hears_a_leader_grants_no_pre_vote_d_9_6")
def grants_pre_votes_while_it_hears_a_leader(patch: pytest.MonkeyPatch) -> None:
    """Mutant: pre-vote no longer protects a healthy leader, because every node grants every request."""

    def handle(campaign: Campaign, sender: str, request: PreVoteRequest) -> None:
        granted = election.grants_pre_vote(campaign._state.hard_state, request, campaign._state.log)
        term = request.term if granted else campaign._state.current_term
        campaign._state.send(sender, PreVoteResponse(term, granted))

    patch.setattr(Campaign, "handle_pre_vote", handle)


@mutant(killer=f"{_LOST_DISK}a_node_that_joins_with_an_empty_disk_gives_no_vote_before_it_has_a_configuration")
def votes_before_it_has_a_configuration(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that rejoins after losing its disk can vote twice in one term."""

    def handle(campaign: Campaign, sender: str, request: RequestVoteRequest) -> None:
        state = campaign._state
        granted = election.grants_vote(state.hard_state, sender, request, state.log)
        if granted:
            state.hard_state = HardState(state.current_term, sender)
        state.send(sender, RequestVoteResponse(state.current_term, granted))

    patch.setattr(Campaign, "handle_request_vote", handle)


@mutant(killer=f"{_LOST_DISK}a_rejoined_node_votes_for_no_other_candidate_in_its_leaders_term")
def keeps_its_vote_in_the_term_of_a_leader(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that voted for the leader and then lost its disk can vote for another node in the same term."""
    hear = Follower._recognize_leader

    def undecided(follower: Follower, leader: str, term: int) -> None:
        state, hard_state = follower._state, follower._state.hard_state
        hear(follower, leader, term)
        if hard_state.voted_for is None or hard_state.current_term < term:
            state.hard_state = HardState(term)

    patch.setattr(Follower, "_recognize_leader", undecided)


@mutant(killer=f"{_ELECTION}a_node_that_hears_a_leader_ignores_candidates_and_their_terms_d_4_2_3")
def listens_to_candidates_while_it_hears_a_leader(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a removed or returning server disrupts the cluster with its higher term (dissertation, 4.2.3)."""
    patch.setattr(NodeState, "hears_leader", property(lambda _: False))


@mutant(killer=f"{_ELECTION}a_leader_steps_down_after_an_election_timeout_without_a_majority_d_6_2")
def leads_on_without_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a partitioned leader never steps down, so its clients keep waiting (dissertation, 6.2)."""
    patch.setattr(Replication, "take_majority_activity", lambda _: True)


@mutant(killer=f"{_ELECTION}each_election_draws_a_new_timeout_from_a_fixed_interval_5_2")
def draws_the_same_timeout_every_time(patch: pytest.MonkeyPatch) -> None:
    """Mutant: split votes can repeat indefinitely (paper, 5.2)."""
    patch.setattr(ElectionTimer, "restart_with_new_timeout", ElectionTimer.restart, raising=True)
    patch.setattr(ElectionTimer, "_timeout", 10, raising=False)


@mutant(killer=f"{_READS}a_read_is_confirmed_once_a_majority_acknowledges_its_id")
def reads_without_asking_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader serves stale reads."""
    request = Reads.request

    def self_assured(self: Reads, read_id: int, commit_index: int) -> None:
        request(self, read_id, commit_index)
        for peer in "bcde":
            self.acknowledged(peer, read_id)

    patch.setattr(Reads, "request", self_assured)


@mutant(
    killer="tests/unit/raft/scenarios/test_accidents.py::test_a_new_leader_serves_no_read_before_its_first_own_commit_8"
)
def reads_before_its_first_own_commit(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a new leader serves stale reads, because its commit index is not up to date yet."""

    def request(self: Reads, read_id: int, commit_index: int) -> None:
        self._waiting.append((read_id, commit_index))
        self.newest_id = read_id

    patch.setattr(Reads, "request", request)


@mutant(killer=f"{_READS}responses_to_requests_from_before_the_read_do_not_confirm_it")
def takes_old_confirmations_for_new_reads(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a read may be stale, because the leader confirms it with a response to an earlier request."""

    def acknowledged(self: Reads, peer: str, read_id: int) -> None:
        del read_id
        self._acknowledged[peer] = self.newest_id

    patch.setattr(Reads, "acknowledged", acknowledged)


@mutant(killer=f"{_TRANSFER}proposals_are_refused_during_a_transfer_3_10")
def takes_proposals_while_it_hands_over(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the leader accepts proposals during a transfer, so the target may never catch up or a command is lost."""
    patch.setattr(LeaderState, "is_handing_over", property(lambda _: False))


@mutant(killer=f"{_TRANSFER}a_target_with_the_whole_log_gets_timeout_now_immediately_3_10")
def never_hands_over(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a leadership transfer never starts."""
    patch.setattr(LeaderState, "start_transfer", lambda *_: "b")


@mutant(killer=f"{_TRANSFER}the_target_starts_an_election_immediately_without_a_pre_vote_3_10")
def hands_over_without_a_new_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the target of a leadership transfer becomes a second leader in the same term."""

    def handle_timeout_now(campaign: Campaign, sender: str, request: TimeoutNowRequest) -> bool:
        del sender
        return request.term == campaign._state.current_term

    patch.setattr(Campaign, "handle_timeout_now", handle_timeout_now)


@mutant(killer=f"{_TRANSFER}a_transfer_is_aborted_after_the_maximum_election_timeout_3_10")
def never_aborts_a_transfer(patch: pytest.MonkeyPatch) -> None:
    """Mutant: if the target of a leadership transfer is down, the leader refuses proposals indefinitely."""
    patch.setattr("utils.raft.core.leader.Transfer.tick", lambda _: False)


@mutant(killer="tests/unit/raft/core/test_follower.py::test_two_leaders_of_one_term_stop_the_process_5_2")
def obeys_two_leaders_of_one_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a leader steps down instead of stopping the process when it finds another leader in its own term."""
    become_follower = NodeState.become_follower

    def step(core: RaftCore, message: RaftMessage) -> None:
        if core.role is RaftRole.LEADER:
            become_follower(core._state, core.current_term, None, "another leads")
        original(core, message)

    original = RaftCore.step
    patch.setattr(RaftCore, "step", step)
