"""Injects faults one at a time, and repairs each fault before injecting the next."""

import asyncio
import contextlib
import random
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial

from tests.faults.linearizability.clients import CALL_TIMEOUT_S
from tests.faults.linearizability.history import History
from tests.faults.linearizability.report import Report
from tests.support.replicated_processes import ReplicatedProcesses

# A fault lasts longer than any election timeout, so a connected majority has time to elect a new leader.
_FAULT_S = 1.2
# The pause between faults is longer than the call timeout, so blocked clients retry before the next fault.
_HEALTHY_S = 1.2 * CALL_TIMEOUT_S

Fault = Callable[[ReplicatedProcesses, str], contextlib.AbstractAsyncContextManager[None]]


@contextlib.asynccontextmanager
async def kill(processes: ReplicatedProcesses, victim: str) -> AsyncIterator[None]:
    await processes.kill(victim)
    yield
    await processes.start(victim)


@contextlib.asynccontextmanager
async def pause(processes: ReplicatedProcesses, victim: str) -> AsyncIterator[None]:
    """Pauses the process with SIGSTOP. Its connections stay open, but it does not respond."""
    processes.signal(victim, signal.SIGSTOP)
    yield
    processes.signal(victim, signal.SIGCONT)


@contextlib.asynccontextmanager
async def _partition(
    processes: ReplicatedProcesses, victim: str, *, peers: int = 2, can_receive: bool = False, can_send: bool = False
) -> AsyncIterator[None]:
    """Partitions the victim node from some other nodes, in one or both directions.

    `peers` is the number of nodes that the victim is partitioned from. Clients can still reach the victim.
    """
    others = [node_id for node_id in processes.node_ids if node_id != victim][:peers]
    if not can_send:
        processes.network.cut([victim], others)
    if not can_receive:
        processes.network.cut(others, [victim])
    yield
    processes.network.heal()


@contextlib.asynccontextmanager
async def kill_all(processes: ReplicatedProcesses, _: str) -> AsyncIterator[None]:
    for node_id in processes.node_ids:
        await processes.kill(node_id)
    for node_id in processes.node_ids:
        await processes.start(node_id)
    yield


FAULTS: tuple[Fault, ...] = (
    kill,
    pause,
    _partition,
    partial(_partition, can_send=True),
    partial(_partition, can_receive=True),
    # In this partial partition, the third node stays connected to both other nodes.
    partial(_partition, peers=1),
    kill_all,
)


async def inflict(
    processes: ReplicatedProcesses, choice: random.Random, histories: Sequence[History], *, answered_min: int = 0
) -> Report:
    """Injects each kind of fault into the current leader, in random order, while clients record `histories`.

    After each fault, waits until every history has `answered_min` new responses. This wait is capped at ten times the
    usual interval between faults.
    """
    first_term = (await processes.leader_status()).term
    answered = []
    for fault in choice.sample(FAULTS, len(FAULTS)):
        victim = await processes.leader()
        before = [history.answered_count for history in histories]
        async with fault(processes, victim):
            await asyncio.sleep(_FAULT_S)
        await processes.leader()
        for _ in range(10):
            await asyncio.sleep(_HEALTHY_S)
            count = min(history.answered_count - had for history, had in zip(histories, before, strict=True))
            if count >= answered_min:
                break
        answered.append(count)
    return Report(histories, answered, (await processes.leader_status()).term - first_term)
