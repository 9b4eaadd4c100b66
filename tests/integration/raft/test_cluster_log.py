"""`bookstore cluster log` shows the same entries from a running node and from its folder."""

import asyncio
import contextlib
import io
import json
from pathlib import Path
from typing import Any

import pytest

from bookstore.cli import main
from bookstore.launcher import environment
from tests.support.journal import Journal
from tests.support.raft_cluster import raft_cluster
from utils.identity.spiffe import Identity
from utils.pb.raft_pb2 import ReadLogRequest
from utils.raft.io import admin_servicer
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import PermissionDenied
from utils.rpc.server import RpcServer

ORDER_ID = "4f1d2c3b" * 4


@pytest.fixture(autouse=True)
def unchanged_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(environment, "prepare", lambda: None)


async def command(*words: str) -> str:
    with contextlib.redirect_stdout(io.StringIO()) as output:

        def run() -> None:
            try:
                main.main(["cluster", *words])
            except SystemExit as error:
                print(f"failed: {error}")

        await asyncio.to_thread(run)
    return output.getvalue()


async def excerpt(*words: str) -> dict[str, Any]:
    return json.loads(await command(*words, "--json"))


def contents(shown: dict[str, Any]) -> list[tuple[int, Any]]:
    return [(entry["index"], entry["content"]) for entry in shown["entries"]]


async def test_a_range_and_an_order_are_read_in_pages_and_from_the_folder(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(admin_servicer, "_PAGE_ENTRIES_MAX", 7)
    async with raft_cluster(tmp_path, Journal, node_ids=["node_1"]) as cluster:
        leader = await cluster.leader()
        commands = [{"number": number, "order_id": ORDER_ID if number == 2 else ""} for number in range(30)]
        indexes = [(await leader.node.propose(json.dumps(each).encode(), timeout_s=10))[0] for each in commands]
        expected = list(zip(indexes, commands, strict=True))
        selections = {
            (): expected[-20:],
            ("--from", str(indexes[3]), "--to", str(indexes[19])): expected[3:20],
            ("--order", ORDER_ID[:8]): [expected[2]],
        }
        for options, entries in selections.items():
            shown = await excerpt("--nodes", leader.address, "log", "bookstore", *options)
            assert (contents(shown), shown["commit_index"]) == (entries, indexes[-1])
        assert "not to db_node" in await command("--nodes", leader.address, "log", "db_node")
    assert "--folder" in await command("--nodes", leader.address, "log", "bookstore")
    folder = tmp_path / "node_1"
    for options, entries in selections.items():
        assert contents(await excerpt("log", "bookstore", "--folder", str(folder), *options)) == entries
    # With another name, the secrets of the shop's own commands would not be hidden.
    assert "not to other" in await command("log", "other", "--folder", str(folder))


async def test_the_entries_that_a_snapshot_has_replaced_are_named(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal, node_ids=["node_1"], snapshot_entries=10) as cluster:
        leader = await cluster.leader()
        while not leader.node.read_log(0, 0).replaced_up_to:
            await leader.node.propose(b"a command", timeout_s=10)
        shown = await excerpt("--nodes", leader.address, "log", "bookstore", "--from", "1")
        assert shown["entries"][0]["index"] == shown["replaced_up_to"] + 1 > 1
        assert "snapshot has replaced" in await command("--nodes", leader.address, "log", "bookstore", "--to", "1")


async def test_executors_without_raft_point_to_the_log_that_has_their_decisions() -> None:
    server = RpcServer("127.0.0.1:0", node_id="order_executor_1")
    await server.start()
    try:
        assert "db_node" in await command("--nodes", f"127.0.0.1:{server.port}", "log", "order_executor")
    finally:
        await server.stop(grace_s=0)


async def test_the_lab_gets_only_summaries(tmp_path: Path) -> None:
    async with raft_cluster(tmp_path, Journal, node_ids=["node_1"]) as cluster:
        leader = await cluster.leader()
        await leader.node.propose(b"a customer's address", timeout_s=10)
        servicer = admin_servicer.RaftAdminServicer(leader.node)
        context = CallContext(float("inf"), Identity("lab", "lab"))
        page = await servicer.ReadLog(ReadLogRequest(entries_max=1, summarise=True), context)
        assert (page.summaries, page.entries[0].data) == (["a command"], b"")
        with pytest.raises(PermissionDenied):
            await servicer.ReadLog(ReadLogRequest(entries_max=1), context)
