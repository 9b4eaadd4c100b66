"""The advice that follows from the state of a whole cluster."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from bookstore.operation import clusters, replicas, servers, witnesses
from bookstore.operation.advice import _about_cluster, _about_witnesses
from bookstore.operation.probes import confirmed
from bookstore.shop.checks import health
from tests.support.wording import Containing
from utils.cluster.witnesses import POSTGRES
from utils.pb.raft_pb2 import DOUBT_DAMAGED, DOUBT_EMPTY, DOUBT_UNCONFIRMED, GetRaftStatusResponse, Member
from utils.pb.witness_pb2 import Verdict
from utils.rpc.errors import DeadlineExceeded, Unreachable

RECOVER = "`bookstore cluster recover db_node`"
LEADER = {"role": "leader", "leader_id": "a"}
FOLLOWER = {"leader_id": "a"}
INTACT = {"last_log_term": 2, "last_log_index": 9}
EMPTY = {"doubt": DOUBT_EMPTY}
DAMAGED = {"doubt": DOUBT_DAMAGED}


def cluster(voters: str = "abc", size: int = 3, **nodes: dict[str, Any]) -> clusters.ClusterState:
    members = [Member(node_id=node, address=f"{node}:1", voter=True) for node in voters]
    described = {
        node: clusters.Description(status=GetRaftStatusResponse(node_id=node, **status), members=members)
        for node, status in nodes.items()
    }
    return clusters.ClusterState("db_node", size, described, {node: f"{node}:2" for node in nodes})


@pytest.mark.parametrize(
    ("state", "parts"),
    [
        (cluster(a=LEADER, b=FOLLOWER), ["only 2 of 3 voters", "c is down", "another failure"]),
        (cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | DAMAGED), ["only 2 of 3 voters", "c is recovering"]),
        (cluster("ab", a=LEADER, b=FOLLOWER, c={}), ["only 2 of 3 voters", "`bookstore cluster add db_node c c:2`"]),
        (cluster("ab", a=LEADER, b=FOLLOWER), ["only 2 of 3 voters", "A node was removed"]),
        (cluster(a=LEADER, b=FOLLOWER, c={"disk_fault": "It was bad."}), ["c has recovered", "It was bad."]),
        (
            cluster(a=LEADER | {"founding_id": 7}, b=FOLLOWER | {"founding_id": 7}, c=INTACT | {"founding_id": 0}),
            ["different clusters", "a and b (log entries: 0); c (log entries: 9).", "original disks"],
        ),
        (cluster(a=LEADER | {"founding_id": 7}, b=FOLLOWER | {"founding_id": 7}, c=EMPTY), ["c is recovering"]),
        (cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | {"disk_problem": "is full"}), ["The disk of c is full."]),
        # The followers of a new leader have not yet copied its log.
        (cluster(a=LEADER, b=EMPTY, c=EMPTY), ["only 1 of 3 voters"]),
        (cluster(a=LEADER), ["only 1 of 3 voters, so orders may wait.", "b is down", "c is down"]),
        (cluster(a=INTACT, b=EMPTY, c=DAMAGED), ["the data of b and c is lost", RECOVER]),
        (cluster(a=DAMAGED, b=EMPTY, c=EMPTY), ["the data of a, b and c is lost", RECOVER]),
        (cluster("a", 1, a=DAMAGED), ["the data of a is lost", RECOVER]),
        (cluster("abcd", 4, a=INTACT, b=INTACT, c=EMPTY, d=EMPTY), [RECOVER]),
        (cluster(b=DAMAGED, c=DAMAGED), ["the data of b and c is lost", "It waits for a,"]),
        (cluster(b=EMPTY, c=EMPTY), ["has no leader", "It waits for a,"]),
        (cluster(a=INTACT, b=DAMAGED), ["has no leader", "It waits for c,"]),
        (cluster(a=EMPTY, b=EMPTY, c=EMPTY), ["has no leader", "within seconds"]),
        (cluster(a=INTACT, b=DAMAGED, c={"doubt": DOUBT_UNCONFIRMED}), ["has no leader", "within seconds"]),
    ],
)
def test_advice_names_the_cause_and_offers_a_recovery_only_if_it_can_work(
    state: clusters.ClusterState, parts: list[str]
) -> None:
    (text,) = clusters.advice(state)
    assert [part for part in parts if part not in text] == []
    assert (RECOVER in text) == (RECOVER in parts)


def test_a_complete_cluster_needs_no_advice_even_if_a_removed_node_still_runs() -> None:
    assert clusters.advice(cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER, d={})) == []


def test_a_voter_that_only_we_can_reach_does_not_count() -> None:
    state = cluster(a=LEADER, b=FOLLOWER, c={})
    state.nodes["a"].members[2].active = False
    assert "c does not respond to the leader" in clusters.advice(state)[0]


@pytest.mark.parametrize("port", [1, 2], ids=["the members' addresses", "other addresses"])
@pytest.mark.parametrize("responding", [LEADER, {"leader_id": "b"}], ids=["the leader", "a follower"])
async def test_late_voters_are_not_down_and_still_count(
    monkeypatch: pytest.MonkeyPatch, responding: dict[str, str], port: int
) -> None:
    results = {f"a:{port}": cluster(a=responding).nodes["a"]}
    results |= {f"{node}:{port}": DeadlineExceeded("late") for node in "bc"}

    async def ask_each(addresses: list[str], *_: object) -> list[object]:
        return [results.get(address, Unreachable("no such name")) for address in addresses]

    monkeypatch.setattr(clusters, "ask_each", ask_each)
    (text,) = clusters.advice(await clusters.describe("db_node", list(results), timeout_s=1))
    assert text.startswith("The cluster db_node has a leader, but b and c do not respond in time.")


def test_a_late_voter_does_not_count_if_the_leader_misses_it_too() -> None:
    state = cluster(a=LEADER, b=FOLLOWER)
    state.timed_out.add("c:1")
    state.nodes["a"].members[2].active = False
    assert clusters.advice(state) == [Containing("only 2 of 3 voters", "c does not respond in time")]


def test_the_later_term_survives_rather_than_the_longer_log_and_knows_the_voters() -> None:
    state = cluster(a={"last_log_term": 1, "last_log_index": 50, "term": 7} | DAMAGED, b=INTACT, c=EMPTY)
    state.nodes["b"].members.add(node_id="d", voter=True)
    assert (state.survivor.status.node_id, state.unresponsive) == ("b", ["d"])


def test_the_intact_node_survives_although_the_damaged_ones_have_copied_its_log() -> None:
    assert cluster(a=INTACT | DAMAGED, b=INTACT | DAMAGED, c=INTACT).survivor.status.node_id == "c"


def test_a_cluster_is_whole_only_if_every_voter_responds_without_doubt() -> None:
    assert cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER).is_whole
    assert not cluster(a=LEADER, b=FOLLOWER).is_whole
    assert not cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | {"doubt": DOUBT_UNCONFIRMED}).is_whole


@pytest.mark.parametrize("misses", [1, 2])
class TestOnlyASecondMissedProbeIsReported:
    async def test_for_a_voter(self, monkeypatch: pytest.MonkeyPatch, misses: int) -> None:
        states = [cluster(a=LEADER, b=FOLLOWER)] * misses + [cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER)]
        monkeypatch.setattr("bookstore.operation.advice._about_problems", AsyncMock(return_value=[]))
        monkeypatch.setattr(clusters, "describe", AsyncMock(side_effect=states))
        assert len(await _about_cluster("db_node", (), clusters.plain_command, None)) == misses - 1

        monkeypatch.setattr(clusters, "describe", AsyncMock(side_effect=states))
        found = replicas.ReplicaComparison()
        await replicas._ClusterComparison("db_node", found)._find_nodes(())
        assert len(found.notes) == misses - 1

    async def test_for_a_replicas_status(self, monkeypatch: pytest.MonkeyPatch, misses: int) -> None:
        call = AsyncMock(side_effect=[DeadlineExceeded("late")] * misses + [GetRaftStatusResponse()])
        monkeypatch.setattr(replicas, "RaftServiceStub", lambda _: Mock(GetRaftStatus=call))
        (status,) = await asyncio.gather(replicas._status(Mock()), return_exceptions=True)
        assert isinstance(status, DeadlineExceeded) == (misses == 2)

    async def test_for_postgresql(self, monkeypatch: pytest.MonkeyPatch, misses: int) -> None:
        verdicts = [Verdict(is_open=True, unreachable=[POSTGRES])] * misses + [Verdict(is_open=True)]
        monkeypatch.setattr(witnesses, "ask", AsyncMock(side_effect=verdicts))
        assert len(await _about_witnesses(Mock(), clusters.plain_command)) == misses - 1

    async def test_for_a_service(self, monkeypatch: pytest.MonkeyPatch, misses: int) -> None:
        monkeypatch.setattr(servers, "ask_each", AsyncMock(side_effect=[[False]] * misses + [[True]]))
        found = await health._service_problems(Mock(), health.Nodes(payment=("a:1",)), "payment", Mock())
        assert len(found) == misses - 1


async def test_a_bad_result_stands_if_the_second_probe_hangs() -> None:
    probe = Mock(side_effect=[AsyncMock(return_value="down")(), asyncio.Event().wait()])
    assert await confirmed(probe, is_bad=bool, timeout_s=0) == "down"
