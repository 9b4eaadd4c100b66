"""The programs in examples/ run as they are written."""

import asyncio
import json
import os
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, closing
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from examples.counter import Counter
from examples.counter_client import increment, read
from examples.loyalty import SCHEMA, Points
from tests.integration.raft.commands import cluster_command
from tests.support.processes import kill, start_module
from tests.support.two_phase_commit.builders import abort, attempt, commit, transaction
from utils.rpc.cluster import ClusterChannel
from utils.two_phase_commit.io.journal import Journal
from utils.two_phase_commit.io.participant_service import ParticipantClient
from utils.two_phase_commit.messages import VoteKind
from utils.two_phase_commit.watermark import Watermark

ROOT = Path(__file__).parents[3]
Start = Callable[..., Awaitable[Process]]


@pytest.fixture
async def start(tmp_path: Path) -> AsyncIterator[Start]:
    processes: list[Process] = []

    async def start(example: str, node_id: str, port: int, **settings: str) -> Process:
        settings |= {"NODE_ID": node_id, "PORT": str(port), "DATA_DIR": str(tmp_path / node_id)}
        processes.append(await start_module(f"examples.{example}", os.environ | settings))
        return processes[-1]

    yield start
    for process in processes:
        await kill(process)


def messages_of(service: str, capfd: pytest.CaptureFixture[str]) -> list[str]:
    lines = [json.loads(line) for line in capfd.readouterr().err.splitlines() if line.startswith("{")]
    return [line["event"] for line in lines if line["service"] == service]


async def test_the_counter_goes_on_when_a_node_is_killed(start: Start, capfd: pytest.CaptureFixture[str]) -> None:
    ports = {f"counter_{number}": port for number, port in enumerate(reserve_ports(3), start=1)}
    addresses = [f"127.0.0.1:{port}" for port in ports.values()]
    peers = ",".join(map("=".join, zip(ports, addresses, strict=True)))
    nodes = [await start("counter", name, port, RAFT_PEERS=peers, CLUSTER_ID="counter") for name, port in ports.items()]
    # At least two of these clients know only a follower.
    assert [await increment([address]) for address in addresses] == [1, 2, 3]
    assert [await read([address]) for address in addresses] == [3, 3, 3]
    assert " leads in term " in (await cluster_command(addresses[0], "status", cluster="counter"))[1]
    misspelt = await cluster_command(addresses[0], "remove", "counter_3", cluster="cuonter")
    assert misspelt == (1, "counter_1 belongs to the cluster counter, not to cuonter")
    nodes[0].kill()
    await nodes[0].wait()
    command = (sys.executable, "-m", "examples.counter_client", *addresses)
    client = await asyncio.create_subprocess_exec(*command, cwd=ROOT, stdout=PIPE)
    assert (await client.communicate())[0] == b"4\n"
    nodes[1].terminate()
    assert await nodes[1].wait() == 0
    assert "this node leads and is ready" in messages_of("counter", capfd)


def test_a_restored_counter_counts_a_repeated_request_once() -> None:
    counter, restored = Counter(), Counter()
    counter.apply(1, b"first")
    restored.restore(counter.snapshot())
    assert [restored.apply(2, b"second"), restored.apply(3, b"first"), restored.apply(4, b"third")] == [2, 1, 3]


async def test_the_loyalty_participant_keeps_its_vote_when_it_is_killed(
    start: Start, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    port, absent_executor = reserve_ports(2)
    settings = {"ORDER_EXECUTOR": f"127.0.0.1:{absent_executor}"}
    bought, rejected = attempt(order=1), attempt(order=2)
    process = await start("loyalty", "loyalty", port, **settings)
    async with aclosing(ClusterChannel([f"127.0.0.1:{port}"])) as channel:
        participant = ParticipantClient(channel, timeout_s=60)
        votes = await participant.prepare([transaction(bought, amount_cents=2_500), transaction(rejected)], Watermark())
        assert [vote.kind for vote in votes] == [VoteKind.COMMIT] * 2
        process.kill()
        await process.wait()
        process = await start("loyalty", "loyalty", port, **settings)
        assert [each.done for each in await participant.decide([commit(bought), abort(rejected)])] == [True] * 2
    process.terminate()
    assert await process.wait() == 0
    assert "carried out a decision" in messages_of("loyalty", capfd)
    with closing(Journal(tmp_path / "loyalty/loyalty.sqlite", SCHEMA)) as journal:
        assert Points(journal.database).balance("") == 25
