"""Each node has its own list of problems, even if several run in one interpreter."""

from pathlib import Path

import pytest

from bookstore.operation.advice import advise
from bookstore.operation.servers import own_problems
from order_queue.texts import TextCipher
from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster
from tests.support.waiting import eventually_async
from tests.support.wording import Containing


async def test_only_the_faulty_node_lists_a_problem_and_the_advice_has_each_once(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        await cluster.leader()
        healthy, faulty = cluster.members["node_1"], cluster.members["node_2"]
        faulty.node._kept_damage = {tmp_path: "Its log was damaged."}
        faulty.server.report_problem(lambda: "has another problem.")
        assert await own_problems("node_1", [healthy.address]) == []
        assert await own_problems("node_2", [faulty.address]) == ["node_2 has another problem."]
        texts = [advice.text for advice in await advise({"db_node": cluster.addresses}, checks_links=False)]
        assert texts.count("node_2 has another problem.") == 1
        (fault,) = (text for text in texts if "disk fault: Its log was damaged." in text)
        assert fault.startswith("node_2 has ")


async def test_a_full_disk_is_reported_once_in_its_released_words(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("utils.raft.io.owner.disk_problem_of", lambda _: "is full")
    async with raft_cluster(tmp_path, Journal) as cluster:
        await eventually_async(lambda: cluster.members["node_2"].node.status.disk_problem, "the node reports it")
        texts = [advice.text for advice in await advise({"db_node": cluster.addresses}, checks_links=False)]
        assert [text for text in texts if "node_2" in text and "full" in text] == ["The disk of node_2 is full."]


async def test_a_leader_reports_a_follower_that_cannot_keep_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.core.replication.Replication.overtaken", ["node_4"])
    async with raft_cluster(tmp_path, Journal, node_ids=["node_1"]) as cluster:
        leader = await cluster.leader()
        assert await own_problems("node_1", [leader.address]) == [Containing("node_1", "node_4", "log grows faster")]


async def test_the_advice_covers_the_problems_and_keys_of_a_node_that_joined_later(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        configured = {"db_node": list(cluster.addresses)}
        for member in cluster.members.values():
            member.server.report_keys(["old", "new"])
        cluster.add_config("node_4", tmp_path, join=leader.address)
        joined = await cluster.start("node_4")
        await joined.until(lambda: len(joined.node.members) == 4)

        async def status() -> str:
            return "\n".join(advice.text for advice in await advise(configured, checks_links=False))

        joined.server.report_problem(TextCipher().problem)
        assert "node_4 has no TEXT_KEY" in await status()
        joined.server.report_keys(["new"])
        assert "TEXT_KEY has one value on node_1, node_2, node_3 and another on node_4," in await status()
        joined.server.report_keys(["new", "old"])
        assert "one value" not in await status()
