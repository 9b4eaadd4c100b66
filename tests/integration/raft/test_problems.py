"""Each node has its own list of problems, even if several run in one interpreter."""

from pathlib import Path

from bookstore.shop.checks.advice import advise
from bookstore.shop.checks.providers import own_problems
from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster


async def test_only_the_faulty_node_lists_a_problem_and_the_advice_has_each_once(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal) as cluster:
        await cluster.leader()
        healthy, faulty = cluster.members["node_1"], cluster.members["node_2"]
        faulty.node._kept_damage = {tmp_path: "Its log was damaged."}
        faulty.server.report_problem(lambda: "has another problem.")
        assert await own_problems("node_1", [healthy.address]) == []
        fault, other = await own_problems("node_2", [faulty.address])
        assert "disk fault: Its log was damaged." in fault
        texts = [advice.text for advice in await advise({"db_node": cluster.addresses}, checks_links=False)]
        assert (texts.count(fault), texts.count(other)) == (1, 1)
