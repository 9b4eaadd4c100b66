"""Restarts a process, with fault hooks if a fault needs them, and makes it the leader."""

import asyncio
import contextlib
import signal
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from lab.faults import hook_settings
from lab.faults.fault import FaultRun
from lab.process import Process
from lab.timing import until
from utils.cluster.node_status import status_or_none
from utils.cluster.topology import cluster_of
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError, Unimplemented

# The limit for restarting a process with its hooks.
PREPARING_S_MAX: Final = 60.0


async def kill(process: Process) -> int | None:
    """Kills the process, and returns its id. It stays down until `may_run` is set or the fault ends."""
    process.may_run.clear()
    killed = process.pid
    process.send_signal(signal.SIGKILL)
    await until(lambda: process.pid is None)
    return killed


async def restart(process: Process) -> None:
    process.may_run.set()
    await until(lambda: process.healthy)


@contextlib.asynccontextmanager
async def restarted_with_hooks(
    process: Process, others: list[Process], run: FaultRun, *, must_lead: bool
) -> AsyncIterator[Path]:
    """Restarts the process with the hooks of lab/faults/in_process.py, and yields the folder for arming faults.

    The process then leads if it led before or `must_lead` is set. Deleting the folder disarms the faults. Later
    restarts of the process run without the hooks.
    """
    run.show("", for_s=PREPARING_S_MAX)
    must_lead = must_lead or await is_leader(process)
    with tempfile.TemporaryDirectory(prefix="bookstore-fault-", dir=process.shared_folder) as folder:
        try:
            run.is_preparing = True
            run.why_not = "the process had not yet restarted with its hooks"
            with process.wrapped(hook_settings.PROCESS_MODULE, {hook_settings.FOLDER: folder}):
                await kill(process)
                await restart(process)
            run.is_preparing = False
            run.why_not = "the process had not yet become the leader"
            if must_lead:
                await transfer_leadership(process, others)
            yield Path(folder)
        finally:
            process.send_signal(signal.SIGCONT)


async def is_leader(process: Process) -> bool:
    async with contextlib.aclosing(Channel(process.address)) as channel:
        status = await status_or_none(channel, timeout_s=1)
    return status is not None and status.role == "leader"


async def transfer_leadership(process: Process, others: list[Process]) -> None:
    """Transfers leadership to the process, and waits until it is the leader.

    Does nothing with etcd or Bully, which do not support such a transfer.
    """
    cluster = cluster_of(process.name)
    peers = [other.address for other in others if cluster_of(other.name) == cluster]
    if not peers:
        return
    async with contextlib.aclosing(ClusterChannel(peers)) as channel:
        stub = raft_pb2_grpc.RaftAdminServiceStub(channel)
        request = raft_pb2.TransferLeadershipRequest(node_id=process.name)
        while not await is_leader(process):
            try:
                await stub.TransferLeadership(request, timeout=1)
            except Unimplemented:
                return
            except ServiceError:
                # Retry the transfer: there is no leader yet, or the target process has not caught up.
                await asyncio.sleep(0.05)


class KeptHooks:
    """Keeps a process's hooks from one fault to the next, so that only the first one disturbs the cluster."""

    def __init__(self) -> None:
        self._folders: dict[tuple[str, int | None], Path] = {}
        self._stack = contextlib.AsyncExitStack()

    async def folder(self, process: Process, others: list[Process], run: FaultRun) -> Path:
        """Returns the folder for arming faults, after a restart of the process if it has none."""
        if (process.name, process.pid) not in self._folders:
            folder = await self._stack.enter_async_context(restarted_with_hooks(process, others, run, must_lead=False))
            self._folders[process.name, process.pid] = folder
        return self._folders[process.name, process.pid]

    def forget(self, name: str, pid: int | None) -> None:
        """Call this when a process has exited. In a restarted container, the next one has the same id."""
        self._folders.pop((name, pid), None)

    async def discard(self) -> None:
        self._folders.clear()
        await self._stack.aclose()
