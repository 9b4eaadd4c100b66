"""Mutants of the recovery from a faulty disk. See mutation.py."""

from collections.abc import Collection, Mapping

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core import election, recovery
from utils.raft.core.configuration import majority_of
from utils.raft.core.election import Campaign, VoteTally
from utils.raft.core.follower import Follower
from utils.raft.core.leader import LeaderState
from utils.raft.core.messages import AppendEntriesResponse, Doubt
from utils.raft.core.ready import HardState
from utils.raft.core.recovery import Recoveries
from utils.raft.core.replication import Replication
from utils.raft.core.state import NodeState
from utils.raft.io import storage
from utils.raft.io.last_record import LastRecord
from utils.raft.io.log_file import LogFile
from utils.raft.io.storage import FileStorage

_CORE = "tests/unit/raft/core/test_recovery.py::test_"
_SALVAGE = "tests/unit/raft/io/test_salvage.py::test_"
_CUTS = "tests/faults/simulation/test_power_cuts.py::test_"
_VOTES = f"{_CORE}a_vote_in_doubt_counts_only_if_all_vote_and_a_majority_has_its_data"
_CONFIRMED = f"{_CORE}a_recovery_is_confirmed_once_every_voter_has_responded_to_a_later_request"
_RECOVERED = f"{_CORE}a_node_has_recovered_once_it_has_the_log_that_was_confirmed_to_it"
_ACKNOWLEDGED = f"{_CORE}an_acknowledgement_in_doubt_commits_nothing_and_confirms_no_read"
_UNCLEAN = f"{_SALVAGE}an_unclean_end_is_a_doubt_even_if_a_power_cut_has_undone_the_last_record_file"


def _any_majority(voters: Collection[str], doubts: Mapping[str, Doubt]) -> bool:
    return len(doubts) >= majority_of(voters)


# Elections


@mutant(killer=_VOTES)
def counts_votes_in_doubt(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a lagging node and an emptied one elect a leader, which overwrites the only copy of an entry."""
    patch.setattr(election, "is_quorum", _any_majority)


@mutant(killer=_VOTES)
def trusts_any_unanimous_election(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after two disks are lost, the cluster silently continues from a node that may have lagged."""
    is_won = vars(VoteTally)["is_won"].fget
    patch.setattr(VoteTally, "is_won", property(lambda tally: tally.is_unanimous or is_won(tally)))


@mutant(killer=f"{_CORE}a_node_says_with_each_vote_that_it_is_in_doubt_and_a_new_term_does_not_end_that")
def ends_its_doubt_in_a_new_term(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an emptied node votes like any other as soon as a candidate asks it."""
    patch.setattr(NodeState, "set_term_and_vote", lambda state, *vote: setattr(state, "hard_state", HardState(*vote)))


@mutant(killer=f"{_CORE}a_candidate_in_doubt_needs_every_vote")
def leads_in_doubt_with_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node commits entries although its forgotten vote can still elect a rival."""
    patch.setattr(Campaign, "_has_won", lambda campaign: campaign._tally.is_won)


@mutant(killer=f"{_CORE}a_candidate_in_doubt_ignores_pre_votes_from_before_its_restart")
def counts_pre_votes_of_a_forgotten_campaign(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node can lead twice in one term, with different logs."""
    patch.setattr(Campaign, "_is_from_before_restart", lambda *_: False)


@mutant(killer=f"{_CORE}a_new_cluster_needs_all_its_voters")
def founds_a_cluster_with_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two emptied nodes found a new cluster, and erase the third node's log."""
    patch.setattr(VoteTally, "is_unanimous", property(lambda tally: _any_majority(tally._voters, tally._granted)))


@mutant(killer=f"{_CORE}empty_logs_found_no_cluster_if_one_of_them_was_damaged")
def founds_a_cluster_on_damaged_disks(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a single node whose log is unreadable starts again from nothing."""
    patch.setattr(VoteTally, "has_damaged_voter", False)


@mutant(killer=f"{_CORE}only_the_process_that_granted_the_pre_vote_is_excused")
def takes_any_excuse(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a delayed request from the cluster's first election hides a later loss of data."""
    patch.setattr(Campaign, "_excuse", lambda campaign, _: campaign._state.set_doubt(Doubt.UNCONFIRMED))


@mutant(killer=f"{_CORE}an_accepted_loss_does_not_cover_a_later_one")
def accepts_every_later_loss(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after one accepted loss, the cluster hides the next."""
    recognize = Follower._recognize_leader

    def keeping(follower: Follower, leader: str, term: int) -> None:
        accepts = follower._state.accepts_data_loss
        recognize(follower, leader, term)
        follower._state.accepts_data_loss = accepts

    patch.setattr(Follower, "_recognize_leader", keeping)


# The leader and its follower


@mutant(killer=_ACKNOWLEDGED)
def commits_with_acknowledgements_in_doubt(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader commits with a node that has forgotten the later term."""
    patch.setattr(Replication, "_counted_index", Replication.match_index)


@mutant(killer=_ACKNOWLEDGED)
def confirms_reads_with_nodes_in_doubt(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader serves stale reads."""
    handle = LeaderState.handle_response

    def credulous(leader: LeaderState, peer: str, response: AppendEntriesResponse) -> bool:
        leader.reads.acknowledged(peer, response.read_id)
        return handle(leader, peer, response)

    patch.setattr(LeaderState, "handle_response", credulous)


@mutant(killer=f"{_CORE}a_follower_counts_again_after_a_response_that_is_newer_than_its_doubt")
def takes_old_responses_for_new_ones(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a response from before the loss of the disk ends or confirms a recovery."""
    begin = Recoveries.begin
    patch.setattr(Recoveries, "begin", lambda recoveries, peer, response, _: begin(recoveries, peer, response, 0))


@mutant(killer=_CONFIRMED)
def confirms_a_recovery_with_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: with five nodes, a recovered node's forgotten vote can still elect the candidate that was not asked."""
    patch.setattr(Recoveries, "_has_asked_every_rival", lambda *_: True)


@mutant(killer=_CONFIRMED)
def recovers_only_committed_entries(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a recovered node lacks an entry that then commits with its earlier acknowledgement."""
    begin = Recoveries.begin

    def short(recoveries: Recoveries, peer: str, response: AppendEntriesResponse, read_id: int) -> None:
        begin(recoveries, peer, response, read_id)
        recoveries._recoveries[peer].index = recoveries._log.commit_index

    patch.setattr(Recoveries, "begin", short)


@mutant(killer=f"{_CORE}a_leader_whose_majority_has_lost_its_data_repairs_nobody_and_steps_down")
def repairs_a_majority(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed leader hides that its two followers have lost the entries of a later term."""
    patch.setattr(recovery, "is_quorum", _any_majority)


@mutant(killer=f"{_CORE}no_recovery_is_confirmed_while_a_removal_is_uncommitted")
def confirms_a_recovery_during_a_removal(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the node that is being removed can win an election with a forgotten vote."""
    patch.setattr(Recoveries, "_awaits_configuration", lambda _: False)


@mutant(killer=_RECOVERED)
def recovers_before_it_has_the_log(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node votes again while it still lacks entries that it had acknowledged."""
    has_recovered = Follower._has_recovered
    patch.setattr(Follower, "_has_recovered", lambda follower, request, _: has_recovered(follower, request, 2**62))


@mutant(killer=_RECOVERED)
def takes_the_confirmation_of_an_earlier_process(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a delayed message from an earlier recovery ends the present one."""
    patch.setattr(Follower, "_has_recovered", lambda _, request, index: index >= request.recovery_index)


# The storage


@mutant(killer=f"{_SALVAGE}a_node_without_records_is_in_doubt_at_every_start")
def takes_no_data_for_a_first_start(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an emptied node votes as if it had never promised anything."""
    patch.setattr(FileStorage, "_check_end", lambda *_, **__: None)


@mutant(killer=f"{_SALVAGE}a_damaged_log_is_kept_and_its_intact_beginning_is_used_in_doubt[zeroed]")
def does_not_count_its_records(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a log whose last records are gone passes for a whole one."""
    patch.setattr(LastRecord, "write", lambda *_: None)


@mutant(killer=f"{_CUTS}a_log_file_that_is_deleted_after_a_power_cut_is_noticed")
def never_syncs_the_last_record_file(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a power cut, the loss of the newest log file is not noticed."""
    write = LastRecord.write

    def lazy(last_record: LastRecord, log_file: LogFile) -> None:
        last_record._synced_for = log_file
        write(last_record, log_file)

    patch.setattr(LastRecord, "write", lazy)


@mutant(killer=f"{_UNCLEAN}[truncated]")
def trusts_a_file_without_padding(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a power cut, a log that was truncated between two records passes for a whole one."""
    patch.setattr(LogFile, "has_padding", True)


@mutant(killer=f"{_UNCLEAN}[torn]")
def takes_a_corrupt_last_record_for_a_torn_one(patch: pytest.MonkeyPatch) -> None:
    """Mutant: after a power cut, a node silently forgets the last entries that it acknowledged."""
    check = FileStorage._check_end
    patch.setattr(FileStorage, "_check_end", lambda *arguments, **_: check(*arguments, is_torn=False))


@mutant(killer=f"{_SALVAGE}a_damaged_log_is_kept_and_its_intact_beginning_is_used_in_doubt")
def forgets_its_doubt_at_a_restart(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that restarts during its recovery votes with half of its log."""
    record = storage._record
    patch.setattr(storage, "_record", lambda state, entries: record(HardState(state.current_term), entries))
