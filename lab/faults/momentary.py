"""Injects the faults that are over as soon as they begin: a timeout, an election and a lost message."""

import contextlib
from pathlib import Path

from lab.clusters import runs_raft
from lab.faults import in_process, in_protocols
from lab.faults.fault import DURATION_S_MAX, FaultRun
from lab.faults.restarts import KeptHooks, is_leader, transfer_leadership
from lab.process import Process
from lab.timing import until
from utils.rpc.channel import Channel


async def time_out(hooks: KeptHooks, process: Process, others: list[Process], run: FaultRun) -> None:
    if await _is_raft_follower(process, run):
        folder = await hooks.folder(process, others, run)
        run.why_not = "it has become the leader"
        await _spring(folder, in_protocols.TIMEOUT, run)


async def campaign(process: Process, others: list[Process], run: FaultRun) -> None:
    if await _is_raft_follower(process, run):
        with run.in_effect():
            run.show("its leader, once there is one, is asked to send TimeoutNow")
            await transfer_leadership(process, others)


async def drop(hooks: KeptHooks, process: Process, others: list[Process], run: FaultRun) -> None:
    message = run.fault.message
    folder = await hooks.folder(process, others, run)
    if message in in_protocols.TO_LEADERS:
        run.why_not = "the process had not yet become the leader"
        await transfer_leadership(process, others)
    run.why_not = f"no {message} arrived"
    run.note("fault armed")
    await _spring(folder, message, run)


async def _is_raft_follower(process: Process, run: FaultRun) -> bool:
    run.why_not = "the process did not respond"
    async with contextlib.aclosing(Channel(process.address)) as channel:
        if not await runs_raft(channel):
            run.why_not = "its cluster does not run Raft"
            return False
    run.why_not = "it is the leader already"
    return not await is_leader(process)


async def _spring(folder: Path, label: str, run: FaultRun) -> None:
    """Arms the fault, and waits for it. The process itself records that the fault begins."""
    in_process.arm(folder, label)
    run.show(f"waiting for the next {label}", for_s=DURATION_S_MAX)
    try:
        await until(lambda: in_process.has_sprung(folder))
    finally:
        if not in_process.disarm(folder, label):
            with run.in_effect(is_noted=True):
                run.show("it has happened")
