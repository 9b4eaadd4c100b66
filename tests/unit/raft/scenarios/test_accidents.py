"""Known bugs of other Raft implementations, each replayed as a scenario on real cores."""

from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS
from tests.unit.raft.scenarios.table import Table
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    InstallSnapshotRequest,
    PreVoteResponse,
    RequestVoteResponse,
)
from utils.raft.core.ready import RaftRole
from utils.raft.core.replication import CoreLimits


def _c_needs_a_snapshot() -> Table:
    """Returns a cluster in which node c needs a snapshot of four chunks.

    Node c has only the first of six entries, and the leader has compacted all six entries.
    """
    table = _three(limits=CoreLimits(bytes_per_chunk=4))
    table.isolate("c")
    for _ in range(5):
        table.propose("a")
        table.deliver()
    table["a"].take_snapshot()
    table.heal()
    return table


def _three(*, limits: CoreLimits | None = None) -> Table:
    """Returns a three-node cluster led by node a. Every node has the leader's no-op and knows that it is committed."""
    table = Table({"a": (), "b": (), "c": ()}, limits=limits)
    table.elect("a")
    table.heartbeat("a")
    table.heartbeat("a")
    assert [table[node_id].terms for node_id in "abc"] == [(1,)] * 3
    return table


def test_votes_of_an_older_term_that_arrive_late_elect_nobody_5_2() -> None:
    table = Table({"a": (), "b": (), "c": (), "d": (), "e": ()})
    table.time_out("a")
    while table["a"].core.role is not RaftRole.CANDIDATE:
        message = table.in_flight.pop(0)
        table.step(message.sender, message.recipient, message.body)
    table.deliver(lambda message: not isinstance(message.body, RequestVoteResponse))
    # Two votes for term 1 are delayed until node a campaigns in term 2.
    table.tick("a", ticks=2 * ELECTION_TICKS)
    for peer in "bc":
        table.step(peer, "a", PreVoteResponse(2, granted=True))
    assert (table["a"].core.role, table["a"].core.current_term) == (RaftRole.CANDIDATE, 2)
    table.step("b", "a", RequestVoteResponse(1, granted=True))
    table.step("c", "a", RequestVoteResponse(1, granted=True))
    table.step("d", "a", RequestVoteResponse(2, granted=True))
    assert not table["a"].leads()
    table.step("e", "a", RequestVoteResponse(2, granted=True))
    assert table["a"].leads()


def test_a_stale_append_entries_truncates_nothing_figure_2() -> None:
    table = _three()
    table.propose("a", b"first")
    early = next(message for message in table.in_flight if message.recipient == "b")
    table.propose("a", b"second")
    table.deliver(lambda message: message.recipient == "b")
    # Node b has acknowledged both entries without learning that they are committed. Redeliver the first request.
    acknowledged = list(table["b"].log)
    assert (len(acknowledged), table["b"].core.commit_index) == (3, 1)
    table.step("a", "b", early.body)
    assert table["b"].log == acknowledged


def test_a_follower_commits_no_further_than_the_leader_has_verified_figure_2_rule_5() -> None:
    table = _three()
    # Node a, the leader, sends an entry only to node c, then crashes and loses the entry. Node b is elected while node
    # c is down.
    table.propose("a", b"of a deposed leader")
    table.deliver(lambda message: message.recipient == "c")
    table.crash("a", "c")
    table["a"].log.pop()
    table.restart("a")
    table.elect("b")
    table.propose("b", b"of the next")
    table.heartbeat("b")
    table.heartbeat("b")
    assert table["b"].core.commit_index == 3
    # Node c restarts with a conflicting entry at index 2. The heartbeat from leader b checks the log only up to index
    # 1, but carries commit index 3.
    table.restart("c")
    table.step("b", "c", AppendEntriesRequest(2, 1, 1, (), 3))
    assert table["c"].core.commit_index == 1
    assert table["c"].terms == (1, 1)


def test_responses_from_an_older_term_are_ignored_5_1() -> None:
    table = Table({"a": (1,), "b": (1,), "c": (1,)}, term=1)
    table.elect("a")
    for peer in "bc":
        table.step(peer, "a", AppendEntriesResponse(1, success=True, match_index=2))
    assert table["a"].core.commit_index == 0


def test_a_delayed_response_does_not_lower_the_match_index_5_3() -> None:
    table = _three()
    table.propose("a", b"first")
    table.deliver(lambda message: not (message.sender == "b" and message.recipient == "a"))
    late = AppendEntriesResponse(1, success=True, match_index=1)
    table.step("b", "a", AppendEntriesResponse(1, success=True, match_index=2))
    table.step("b", "a", late)
    replication = table["a"].core.replication
    assert replication is not None
    assert replication.match_index("b") == 2
    table.in_flight.clear()
    table.crash("c")
    table.propose("a", b"second")
    sent = [message.body for message in table.in_flight if message.recipient == "b"]
    assert [body.prev_log_index for body in sent if isinstance(body, AppendEntriesRequest)] == [2]


def test_a_new_leader_serves_no_read_before_its_first_own_commit_8() -> None:
    table = _three()
    table.propose("a", b"written")
    # The entry is committed, but node b does not learn of the commit.
    table.deliver(lambda message: message.recipient != "c")
    assert table["a"].core.commit_index == 2
    assert table["b"].core.commit_index == 1
    table.crash("a")
    table.elect("b")
    read_id = table["b"].core.request_read()
    table._work("b")
    # Node c confirms that node b is the leader, but does not have the leader's no-op yet.
    confirmation = AppendEntriesResponse(2, success=False, rejected_index=2, conflict_index=2, read_id=read_id)
    table.step("c", "b", confirmation)
    assert table["b"].confirmed_reads == []
    table.heartbeat("b")
    table.heartbeat("b")
    assert table["b"].confirmed_reads == [read_id]
    assert table["b"].core.commit_index >= 2


def test_a_delayed_snapshot_does_not_discard_acknowledged_entries_7() -> None:
    table = _three()
    for number in range(7):
        table.propose("a", b"%d" % number)
    table.deliver(lambda message: message.recipient == "c")
    # Node c has acknowledged all entries, but does not know that all are committed. Node c now receives a snapshot that
    # ends beyond its commit index.
    log, base = list(table["c"].log), table["c"].base
    assert (len(log), table["c"].core.commit_index) == (8, 1)
    table.step("a", "c", InstallSnapshotRequest(1, 6, 1, b"", 0, b"state after 6", done=True))
    assert (table["c"].log, table["c"].base) == (log, base)
    assert table["c"].core.commit_index == 6


def test_entries_are_appended_while_a_snapshot_is_sent_and_all_of_them_arrive_7() -> None:
    table = _c_needs_a_snapshot()
    table.tick("a", ticks=HEARTBEAT_TICKS)
    for number in range(20):
        # Alternate between delivering one message and proposing one command.
        if table.in_flight:
            message = table.in_flight.pop(0)
            table.step(message.sender, message.recipient, message.body)
        table.propose("a", b"%d" % number)
    table.deliver()
    table.heartbeat("a")
    table.heartbeat("a")
    assert table["c"].core.commit_index == table["a"].core.commit_index == 26
    assert table["c"].log[-1].data == b"19"


def test_lost_entries_are_resent_5_3() -> None:
    table = _three()
    for number in range(5):
        table.propose("a", b"%d" % number)
        table.deliver(lambda message: message.recipient != "c")
    assert table["c"].terms == (1,)
    for _ in range(4):
        table.heartbeat("a")
    assert table["c"].log == table["a"].log


def test_a_lost_snapshot_chunk_is_resent_7() -> None:
    table = _c_needs_a_snapshot()
    table.tick("a", ticks=HEARTBEAT_TICKS)
    table.deliver(lambda m: not (isinstance(m.body, InstallSnapshotRequest) and m.body.offset == 4))
    assert table["c"].snapshot.last_included_index == 0
    for _ in range(4):
        table.heartbeat("a")
    assert table["c"].snapshot.last_included_index == 6


def test_a_follower_slower_than_compaction_eventually_catches_up_7() -> None:
    table = _c_needs_a_snapshot()
    # The leader keeps outrunning node c. In each round, only three messages to or from node c are delivered. Meanwhile,
    # the leader commits another entry with node b and compacts its log.
    for _ in range(200):
        table.tick("a")
        to_c = [message for message in table.in_flight if "c" in (message.sender, message.recipient)]
        for message in to_c[:3]:
            table.in_flight.remove(message)
            table.step(message.sender, message.recipient, message.body)
        table.propose("a")
        held = [message for message in table.in_flight if "c" in (message.sender, message.recipient)]
        table.in_flight = [message for message in table.in_flight if message not in held]
        table.deliver()
        table.in_flight = held
        table["a"].take_snapshot()
        if table["c"].core.commit_index > 6:
            break
    assert table["c"].core.commit_index > 6


def test_a_node_that_returns_from_a_partition_does_not_depose_the_leader_d_9_6() -> None:
    table = _three()
    table.isolate("c")
    for _ in range(5):
        table.tick("c", ticks=2 * ELECTION_TICKS)
        table.heartbeat("a")
    assert table["c"].core.current_term == 1
    table.heal()
    table.tick("c", ticks=2 * ELECTION_TICKS)
    table.deliver()
    table.heartbeat("a")
    assert (table["a"].leads(), table["a"].core.current_term) == (True, 1)
    assert table["c"].core.leader_id == "a"


def test_a_node_that_returns_with_a_higher_term_and_a_stale_log_is_not_elected_5_4_1() -> None:
    """A node that raised its term without a pre-vote deposes the leader once.

    That node cannot win the election, because its log is too short.
    """
    table = _three()
    table.isolate("c")
    table.propose("a", b"missed by c")
    table.deliver()
    table.heal()
    table["c"].hard_state = type(table["c"].hard_state)(7, "c")
    table.restart("c")
    table.tick("a", ticks=HEARTBEAT_TICKS)
    table.deliver()
    assert not table["a"].leads()
    assert table["a"].core.current_term == 7
    table.time_out("c")
    table.deliver()
    assert not table["c"].leads()
    table.elect("a")
    table.heartbeat("a")
    table.heartbeat("a")
    assert table["c"].log == table["a"].log
