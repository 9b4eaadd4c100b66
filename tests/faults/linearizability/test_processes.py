"""Checks the linearizability of real processes while they are killed, paused and partitioned."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from tests.faults.linearizability import queue, register
from tests.faults.linearizability.checker import check
from tests.faults.linearizability.history import History
from tests.faults.linearizability.models import Read, RegisterModel, Write
from tests.faults.linearizability.report import Report
from tests.support.replicated_processes import WAIT_S_MAX
from tests.support.waiting import eventually_async
from utils.pb import database_pb2 as pb
from utils.rpc.cluster import ClusterChannel

pytestmark = [pytest.mark.not_in_ci, pytest.mark.slow]

RUNS = (register.run, queue.run)


@pytest.mark.parametrize("run", RUNS, ids=lambda run: run.__module__.rpartition(".")[2])
async def test_client_histories_are_linearizable(tmp_path: Path, run: Callable[..., Awaitable[Report]]) -> None:
    print(await run(tmp_path, seed=1))


async def test_reads_that_may_be_stale_are_not_linearizable_and_the_checker_sees_it(tmp_path: Path) -> None:
    """A negative control: a stale read from a partitioned leader must be reported as a violation."""
    history = History()

    async def record(client: register.RegisterClient, call: Read | Write) -> None:
        called_at = history.call()
        asked = client.ask(call) if isinstance(call, Write) else client.read(pb.CONSISTENCY_STALE)
        result = await asked
        history.answered(client.identity, call, called_at, result)

    async with register.database_processes(tmp_path) as processes, asyncio.timeout(WAIT_S_MAX):
        old = await processes.leader_status()
        others = [node_id for node_id in processes.node_ids if node_id != old.node_id]
        channels = (
            ClusterChannel([processes.addresses[old.node_id]]),
            ClusterChannel([processes.addresses[node_id] for node_id in others]),
        )
        there, elsewhere = (
            register.RegisterClient(channel, "note:1", identity)
            for channel, identity in zip(channels, ("there", "elsewhere"), strict=True)
        )
        await record(there, Write("a"))
        processes.network.cut([old.node_id], others)
        processes.network.cut(others, [old.node_id])

        async def has_new_leader() -> bool:
            return (await processes.leader_status()).term != old.term

        await eventually_async(has_new_leader, "the majority elects a leader", 100)
        await record(elsewhere, Write("b"))
        await record(there, Read())
        for channel in channels:
            await channel.close()
    violation = check(RegisterModel(), history.operations)
    assert violation is not None
    assert violation.state == ("b", 2)
