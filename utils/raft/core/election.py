"""Leader election: pre-vote, candidacy and voting (paper, sections 5.2 and 5.4.1; dissertation, section 9.6).

Read `grants_vote`, `VoteTally` and the first section of `Campaign` for the paper's election. The later sections add
pre-vote, non-voters and our recovery rules. `doubt`, recovery ids and excuses belong to those rules, and have no effect
while every node has its data. A candidate *excuses* a node in doubt if no data is lost, or if the operator has accepted
the loss.
"""

from collections.abc import Collection

from utils.raft.core.log import RaftLog
from utils.raft.core.messages import (
    Doubt,
    PreVoteRequest,
    PreVoteResponse,
    RequestVoteRequest,
    RequestVoteResponse,
    TimeoutNowRequest,
)
from utils.raft.core.ready import HardState, RaftRole
from utils.raft.core.recovery import is_quorum
from utils.raft.core.state import NodeState


def grants_vote(hard_state: HardState, candidate: str, request: RequestVoteRequest, log: RaftLog) -> bool:
    """If the request has a higher term than `hard_state`, the caller must advance `hard_state` first."""
    return (
        request.term == hard_state.current_term
        and hard_state.voted_for in (None, candidate)
        and log.is_candidate_up_to_date(request.last_log_index, request.last_log_term)
    )


def grants_pre_vote(hard_state: HardState, request: PreVoteRequest, log: RaftLog) -> bool:
    """A pre-vote is not binding, so a node may grant one to several candidates."""
    is_up_to_date = log.is_candidate_up_to_date(request.last_log_index, request.last_log_term)
    return request.term > hard_state.current_term and is_up_to_date


class VoteTally:
    """Counts the votes or pre-votes for this node. Each voter counts once."""

    def __init__(self, voters: Collection[str]) -> None:
        self._voters = frozenset(voters)
        self._granted: dict[str, Doubt] = {}

    def add(self, node_id: str, doubt: Doubt = Doubt.NONE) -> None:
        if node_id in self._voters:
            self._granted[node_id] = doubt

    @property
    def is_won(self) -> bool:
        return is_quorum(self._voters, self._granted)

    @property
    def is_unanimous(self) -> bool:
        return len(self._granted) == len(self._voters)

    @property
    def has_damaged_voter(self) -> bool:
        return Doubt.DAMAGED in self._granted.values()

    @property
    def voters_with_data(self) -> set[str]:
        return {voter for voter, doubt in self._granted.items() if doubt <= Doubt.UNCONFIRMED}


class Campaign:
    """Runs this node's elections and casts its votes. A True result means that this node has won the election."""

    def __init__(self, state: NodeState, *, may_be_new: bool) -> None:
        self._state = state
        self._may_be_new = may_be_new
        self._tally = VoteTally(state.voters)
        # The recovery id of each node that has granted this pre-vote.
        self._recovery_ids: dict[str, int] = {}
        # The last pre-vote that this node has ended as a non-voter.
        self._timed_out_request: PreVoteRequest | None = None
        # The voters that have asked this node for a pre-vote, and so count it as a voter too.
        self._asked_by: set[str] = set()

    # The election of the paper (section 5.2)

    def _start_election(self, why: str, *, leadership_transfer: bool = False, excuses: bool = False) -> bool:
        state = self._state
        state.set_term_and_vote(state.current_term + 1, state.node_id)
        state.become(RaftRole.CANDIDATE, None, why)
        state.timer.restart_with_new_timeout()
        state.timer.back_off(state.elections_started)
        state.elections_started += 1

        if excuses:
            self._excuse(state.recovery_id)
        self._vote_for_itself()
        for voter in state.other_voters:
            request = RequestVoteRequest(
                term=state.current_term,
                last_log_index=state.log.last_index,
                last_log_term=state.log.last_term,
                leadership_transfer=leadership_transfer,
                excused_recovery_id=self._recovery_ids.get(voter, 0) if excuses else 0,
            )
            state.send(voter, request)
        return self._has_won()

    def _vote_for_itself(self) -> None:
        """A non-voter's own vote does not count, because the tally counts only voters."""
        self._tally = VoteTally(self._state.voters)
        self._tally.add(self._state.node_id, self._state.doubt)

    def handle_request_vote(self, sender: str, request: RequestVoteRequest) -> None:
        """Responds even if this node is not a voter or the candidate is not a member, as `handle_pre_vote` does.

        The configuration that says so may be out of date (dissertation, section 4.2.2).
        """
        state = self._state
        granted = self._may_vote() and grants_vote(state.hard_state, sender, request, state.log)
        if granted:
            state.set_term_and_vote(state.current_term, sender)
            state.timer.restart()
            self._excuse(request.excused_recovery_id)
        state.send(sender, RequestVoteResponse(state.current_term, granted, state.doubt))

    def count_vote(self, sender: str, response: RequestVoteResponse) -> bool:
        state = self._state
        if state.role is not RaftRole.CANDIDATE or response.term != state.current_term or not response.granted:
            return False
        self._tally.add(sender, response.doubt)
        return self._has_won()

    def _has_won(self) -> bool:
        """A candidate in doubt needs every vote, because it may have voted for a rival that is still campaigning."""
        return self._tally.is_won and (not self._state.doubt or self._tally.is_unanimous)

    # Pre-vote and leadership transfer (dissertation, sections 9.6 and 3.10)

    def start(self) -> bool:
        """Handles an election timeout: a voter starts a pre-vote, and any other node ends its campaign.

        A lost pre-vote does not change the term (dissertation, section 9.6).
        """
        state = self._state
        if state.is_voter:
            return self._start_pre_vote("the election timeout elapsed")
        if state.role is RaftRole.PRE_CANDIDATE:
            self._timed_out_request = self._pre_vote_request()
        if state.role is not RaftRole.FOLLOWER:
            state.become_follower(state.current_term, None, "the election timeout elapsed")
        return False

    def _start_pre_vote(self, why: str) -> bool:
        state = self._state
        state.become(RaftRole.PRE_CANDIDATE, None, why)
        state.timer.restart_with_new_timeout()
        self._vote_for_itself()
        self._recovery_ids = {}
        state.send_to_voters(self._pre_vote_request())
        return self._continue_after_pre_vote()

    def _pre_vote_request(self) -> PreVoteRequest:
        state = self._state
        return PreVoteRequest(
            term=state.current_term + 1,
            last_log_index=state.log.last_index,
            last_log_term=state.log.last_term,
            recovery_id=state.recovery_id,
        )

    def handle_pre_vote(self, sender: str, request: PreVoteRequest) -> None:
        state = self._state
        granted = not state.hears_leader and grants_pre_vote(state.hard_state, request, state.log)
        response = PreVoteResponse(
            term=request.term if granted else state.current_term,
            granted=granted,
            doubt=state.doubt,
            recovery_id=state.recovery_id,
            candidate_recovery_id=request.recovery_id,
        )
        state.send(sender, response)
        if sender in state.voters:
            self._asked_by.add(sender)
        if self._blocks_an_election(request):
            self._start_pre_vote("it is not a voter, but its log blocks an election")

    def count_pre_vote(self, sender: str, response: PreVoteResponse) -> bool:
        state = self._state
        is_for_this_pre_vote = response.term == state.current_term + 1 and not self._is_from_before_restart(response)
        if not (is_for_this_pre_vote and self._counts_pre_votes()):
            return False
        self._tally.add(sender, response.doubt)
        self._recovery_ids[sender] = response.recovery_id
        return self._continue_after_pre_vote()

    def _continue_after_pre_vote(self) -> bool:
        if self._has_won() and not self._may_be_non_member():
            return self._start_election("won the pre-vote")
        return self._start_election_with_excuses()

    def handle_timeout_now(self, sender: str, request: TimeoutNowRequest) -> bool:
        """Handles TimeoutNow: starts an election without a pre-vote (dissertation, section 3.10)."""
        state = self._state
        is_from_leader = request.term == state.current_term and state.leader_id == sender
        may_campaign = state.role is RaftRole.FOLLOWER and state.is_voter and not state.doubt
        if not (is_from_leader and may_campaign):
            return False
        return self._start_election("the leader hands over to it", leadership_transfer=True)

    # Non-voters that must campaign (dissertation, section 4.2.2)

    def _blocks_an_election(self, request: PreVoteRequest) -> bool:
        """Returns True if this non-voter may be the only node that can win an election (dissertation, figure 4.6).

        A candidate that lacks the removal still counts this node as a voter. But this node must refuse its vote,
        because the candidate's log is behind. The dissertation lets a removed node campaign until it knows that its
        removal is committed. Here the node may never learn that, so it campaigns only after such a refusal.

        A learner is in the same position if the candidate has an uncommitted promotion that a later leader dropped.
        """
        state = self._state
        log = state.log
        is_being_removed = state.node_id not in log.configuration.members and log.configuration_index > log.commit_index
        is_learner = state.node_id in log.configuration.learners and not state.doubt
        is_ahead = not log.is_candidate_up_to_date(request.last_log_index, request.last_log_term)
        has_no_leader = state.role is RaftRole.FOLLOWER and not state.hears_leader
        return (is_being_removed or is_learner) and is_ahead and has_no_leader

    def _counts_pre_votes(self) -> bool:
        """A non-voter also counts them after its timeout, because a starved voter may always respond that late."""
        state = self._state
        if state.role is RaftRole.FOLLOWER and state.leader_id is None:
            return self._timed_out_request == self._pre_vote_request()
        return state.role is RaftRole.PRE_CANDIDATE

    # Our rules for nodes that may have lost data, or that started without any (recovery.py)

    def _may_vote(self) -> bool:
        """A node without a configuration may have voted in this term and then lost its disk.

        It votes only if it can tell the candidate so.
        """
        return bool(self._state.voters or self._state.doubt)

    def _is_from_before_restart(self, response: PreVoteResponse) -> bool:
        """A node in doubt may have led in the term that it now asks for. A fresh pre-vote rules that out."""
        return response.candidate_recovery_id != self._state.recovery_id

    def _may_be_non_member(self) -> bool:
        """Peers also vote for a non-member, which would then lead with a configuration that only it has.

        But a replaced initial voter may have the best log, and be the only node that can win. This node is one if a
        peer with data counts it as a voter and grants its pre-vote. If this node had been added later, that peer would
        have the committed entry that added it, and would refuse.
        """
        log = self._state.log
        is_unproven = self._may_be_new and log.configuration is log.bootstrap and self._state.doubt >= Doubt.EMPTY
        return is_unproven and self._asked_by.isdisjoint(self._tally.voters_with_data)

    def _start_election_with_excuses(self) -> bool:
        """A unanimous pre-vote shows that no voter has a better log than this node."""
        if self._tally.is_unanimous and self._is_new_cluster():
            return self._start_election("the cluster is new", excuses=True)
        if self._tally.is_unanimous and self._state.accepts_data_loss:
            return self._start_election("the operator has accepted a loss of data", excuses=True)
        return False

    def _is_new_cluster(self) -> bool:
        return self._state.log.last_index == 0 and not self._tally.has_damaged_voter

    def _excuse(self, recovery_id: int) -> None:
        """Stops counting this node's data as lost. The node still counts in no majority until it has the log."""
        if self._state.doubt and recovery_id == self._state.recovery_id:
            self._state.set_doubt(Doubt.UNCONFIRMED)
