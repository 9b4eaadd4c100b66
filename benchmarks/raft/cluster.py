"""Three-process clusters that the benchmark can put under load and kill."""

import asyncio
import json
import os
import signal
import sys
import time
from collections.abc import Callable, Coroutine, Iterable
from pathlib import Path
from typing import Any, TypeVar

import grpc
import msgspec

from benchmarks.raft.load import Figures, Load, drive
from benchmarks.raft.our_node import METHOD
from benchmarks.raft.worker import Request, Response
from bookstore.launcher.ports import reserve_ports

WAIT_S_MAX = 60.0
SNAPSHOT_ENTRIES = 10_000
# This snapshot threshold is so high that no node takes a snapshot during a benchmark.
NEVER = 10**6

_T = TypeVar("_T")


class LostLeadershipError(Exception):
    """An election interrupted the load."""


class Worker:
    """A restartable process that runs one node and executes the benchmark's requests (see worker.py)."""

    def __init__(self, *command: str, **environment: str) -> None:
        self._command = (sys.executable, "-m", *command)
        self._environment = {**os.environ, **environment}
        self._process: asyncio.subprocess.Process | None = None
        self._number = 0
        # A paused process does not count as running.
        self.is_running = False

    async def start(self) -> None:
        await self.kill()
        self._process = await asyncio.create_subprocess_exec(
            *self._command,
            env=self._environment,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
        )
        self.is_running = True

    async def request(self, action: str, in_flight: int = 0, **limit: float) -> Response:
        """Raises LostLeadershipError if the request fails or the process exits."""
        assert self._process is not None
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._number += 1
        request = Request(self._number, action, in_flight, limit)
        self._process.stdin.write(msgspec.json.encode(request) + b"\n")
        async for line in self._process.stdout:
            response = msgspec.json.decode(line, type=Response)
            # Skip a late response to an earlier request. The worker finished that request before it could be cancelled.
            if response.number != request.number:
                continue
            if response.error:
                raise LostLeadershipError(response.error)
            return response
        raise LostLeadershipError("the process ended")

    def send_signal(self, number: signal.Signals) -> None:
        assert self._process is not None
        self._process.send_signal(number)
        self.is_running = False

    async def kill(self) -> None:
        self.is_running = False
        if self._process is not None and self._process.returncode is None:
            self._process.kill()
            await self._process.wait()


class WorkerCluster:
    """Three nodes that run their own proposers. EtcdCluster has the same methods."""

    name: str
    # The report states where the proposers run, because that affects the results.
    proposers = "in the leader's process"

    def __init__(self, workers: dict[str, Worker]) -> None:
        """`workers` maps each node's address to its process."""
        self._workers = workers
        self._leader = ""

    async def start(self) -> None:
        """Starts every node that is not running. A paused node is killed and then started again."""
        await asyncio.gather(*(worker.start() for worker in self._workers.values() if not worker.is_running))

    async def first_commit(self) -> None:
        """Proposes a command to every node, and returns when one is committed."""

        async def commit(address: str) -> str:
            await self._workers[address].request("commit")
            return address

        self._leader = await first_of(commit(address) for address, node in self._workers.items() if node.is_running)

    async def settled(self) -> None:
        """Waits until every node knows a leader."""
        async with asyncio.timeout(WAIT_S_MAX):
            await asyncio.gather(*(worker.request("settle") for worker in self._workers.values()))

    async def load(self, in_flight: int, **limit: float) -> Figures:
        """Runs a load against the leader found by `first_commit`. Raises LostLeadershipError.

        `limit` is passed to `Load`, and gives either the duration or the number of commands.
        """
        figures = (await self._workers[self._leader].request("load", in_flight, **limit)).figures
        assert figures is not None
        return figures

    async def signal_leader(self, number: signal.Signals) -> float:
        """Sends SIGKILL or SIGSTOP to the leader, and returns the `perf_counter` time of the signal."""
        self._workers[self._leader].send_signal(number)
        return time.perf_counter()

    async def kill(self) -> None:
        """Kills every node with SIGKILL."""
        await asyncio.gather(*(worker.kill() for worker in self._workers.values()))


class OurCluster(WorkerCluster):
    name = "ours"

    def __init__(self, directory: Path, *, snapshots: bool) -> None:
        nodes = {f"node_{number}": port for number, port in enumerate(reserve_ports(3), start=1)}
        settings = {
            "BIND_HOST": "127.0.0.1",
            "RAFT_PEERS": ",".join(f"{name}=127.0.0.1:{port}" for name, port in nodes.items()),
            "SNAPSHOT_ENTRIES": str(SNAPSHOT_ENTRIES if snapshots else NEVER),
            "SNAPSHOT_LOG_BYTES": str(2**30),
        }
        super().__init__({
            f"127.0.0.1:{port}": Worker(
                "benchmarks.raft.our_node", **settings, NODE_ID=name, PORT=str(port), DATA_DIR=str(directory / name)
            )
            for name, port in nodes.items()
        })  # fmt: skip

    async def unary_load(self, in_flight: int, **limit: float) -> Figures:
        """Sends commands from this process to the leader, with one unary RPC for each command."""
        return await unary_load(self._leader, METHOD, bytes, in_flight, Load(**limit))


class PySyncObjCluster(WorkerCluster):
    name = "pysyncobj"

    def __init__(self, directory: Path, *, snapshots: bool) -> None:
        addresses = [f"127.0.0.1:{port}" for port in reserve_ports(3)]
        settings = {"logCompactionMinEntries": SNAPSHOT_ENTRIES if snapshots else NEVER, "logCompactionMinTime": NEVER}
        workers = {}
        for address in addresses:
            data = directory / address
            data.mkdir(parents=True)
            others = ",".join(other for other in addresses if other != address)
            workers[address] = Worker(
                "benchmarks.raft.pysyncobj_node", address, others, str(data), json.dumps(settings)
            )
        super().__init__(workers)


async def first_of(coroutines: Iterable[Coroutine[Any, Any, _T]]) -> _T:
    """Returns the first result, and cancels the others."""
    tasks = [asyncio.create_task(coroutine) for coroutine in coroutines]
    try:
        async with asyncio.timeout(WAIT_S_MAX):
            return await next(asyncio.as_completed(tasks))
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def unary_load(address: str, method: str, frame: Callable[[bytes], bytes], in_flight: int, load: Load) -> Figures:
    """Sends one unary RPC for each command, from this process. `frame` encodes a command as the request."""
    async with grpc.aio.insecure_channel(address) as channel:
        call: Any = channel.unary_unary(method)

        async def propose(command: bytes) -> None:
            await call(frame(command), timeout=WAIT_S_MAX)

        try:
            await drive(propose, in_flight, load)
            return load.figures()
        except (grpc.aio.AioRpcError, TimeoutError) as error:
            raise LostLeadershipError(repr(error)) from error
