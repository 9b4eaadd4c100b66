"""A real queue node that plays one scenario on itself, and prints a row for each step.

It proposes the orders directly, because their RPCs would take most of the time.
"""

import asyncio
import contextlib
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Final

from benchmarks.memory.orders import Orders
from bookstore.shop.extensions.order_queue.commands import Command
from bookstore.shop.extensions.order_queue.log_format import encode
from order_queue.config import QueueConfig
from order_queue.node import QueueNode
from order_queue.queue_commands import Bounds, CompleteOrders, MarkRecorded
from order_queue.upgrade_gate import activate
from utils.cluster.digest_service import digest_of
from utils.config import from_environment
from utils.observe.logging import configure_logging
from utils.pb import backup_pb2
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.raft.io.node import RaftNode
from utils.rpc.channel import Channel
from utils.rpc.service import run_service

_TIMEOUT_S: Final = 1_800.0
_TICK_S: Final = 0.002
_GROUP: Final = 20


class Scenarios:
    def __init__(self, config: QueueConfig, items: int) -> None:
        self.node = QueueNode(config)
        assert isinstance(self.node.consensus, RaftNode)
        self._raft = self.node.consensus
        self._machine = self.node.machine
        self._config = config
        self._orders = Orders(Bounds(config.pending_max, config.unrecorded_max), items)

    async def fill(self) -> None:
        """Reaches every limit, unless the memory is full first."""
        machine = self._machine
        await self._start()
        await activate(self._raft, machine)
        async with self._step("retain orders"):
            while machine.remembered_count < self._config.remembered_max and not machine.memory.should_evict:
                await self._order(completes=True)
                await self._propose(MarkRecorded(self._raft.status.last_applied))
        async with self._step("PostgreSQL is down"):
            while machine.unrecorded_count + _GROUP < self._config.unrecorded_max and not machine.memory.is_full:
                await self._order(completes=True)
        async with self._step("the executors are down too"):
            while machine.queue.pending_count < self._config.pending_max and not machine.memory.is_full:
                await self._order(completes=False)

    async def restart(self) -> None:
        async with self._step("restart", is_serving=False):
            await self._start()
        async with self._step("snapshot beside a backup"):
            await asyncio.gather(self._raft.take_snapshot(timeout_s=_TIMEOUT_S), self._back_up())
        async with self._step("digest for the audit"):
            await digest_of(self._machine.contents())

    async def send(self) -> None:
        await self._start()
        async with self._step("send a snapshot"):
            await _until(lambda: sum(member.is_voter for member in self._raft.members) == 2)

    async def install(self) -> None:
        async with self._step("install it", is_serving=False):
            await self.node.start()
            await _until(lambda: sum(member.is_voter for member in self._raft.members) == 2)

    async def catch_up(self) -> None:
        await self._start()
        async with self._step("catch PostgreSQL up"):
            await _until(lambda: not self._machine.unrecorded_count)
        async with self._step("compare and evict"):
            await _until(lambda: self._machine.remembered_count <= self._config.remembered_max)
            await _until(lambda: not self._machine.memory.should_evict)

    async def _start(self) -> None:
        await self.node.start()
        await _until(lambda: self._raft.status.ready)
        await self._raft.read_barrier(timeout_s=_TIMEOUT_S)

    async def _order(self, *, completes: bool) -> None:
        group = [self._orders.enqueue() for _ in range(_GROUP)]
        await asyncio.gather(*map(self._propose, group))
        if completes:
            await self._propose(CompleteOrders(tuple(map(self._orders.approval, group))))

    async def _propose(self, command: Command) -> None:
        await self._raft.propose(encode(command), timeout_s=_TIMEOUT_S)

    async def _back_up(self) -> None:
        async with contextlib.aclosing(Channel(self._config.peers[self._config.node_id])) as channel:
            stub = BackupServiceStub(channel)
            captured = await stub.CaptureState(backup_pb2.CaptureStateRequest(), timeout=_TIMEOUT_S)
            request = backup_pb2.ReadCaptureRequest(capture_id=captured.capture_id)
            while piece := (await stub.ReadCapture(request, timeout=_TIMEOUT_S)).data:
                request.offset += len(piece)

    @contextlib.asynccontextmanager
    async def _step(self, name: str, *, is_serving: bool = True) -> AsyncIterator[None]:
        _reset_peak()
        began_s = time.process_time()
        pauses = _Pauses()
        watching = asyncio.create_task(pauses.watch())
        await asyncio.sleep(0)
        yield
        watching.cancel()
        orders = self._machine.remembered_count + self._machine.queue.pending_count
        row = f"{name:<28} {orders:>8,} {_peak_mib():>9} {time.process_time() - began_s:>6.1f}"
        if is_serving:
            row += f" {pauses.wall_s * 1_000:>9.0f} {pauses.cpu_s * 1_000:>13.0f}"
        print(row, flush=True)


class _Pauses:
    """The event loop's longest turn. Its CPU time omits the waits for the GIL, but also those for a busy machine."""

    def __init__(self) -> None:
        self.wall_s = 0.0
        self.cpu_s = 0.0

    async def watch(self) -> None:
        while True:
            wall_s = time.perf_counter()
            cpu_s = time.thread_time()
            await asyncio.sleep(_TICK_S)
            self.wall_s = max(self.wall_s, time.perf_counter() - wall_s)
            self.cpu_s = max(self.cpu_s, time.thread_time() - cpu_s)


def _reset_peak() -> None:
    Path("/proc/self/clear_refs").write_text("5")


def _peak_mib() -> int:
    status = Path("/proc/self/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) // 1024


async def _until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(_TIMEOUT_S):
        while not condition():  # noqa: ASYNC110 the node has no events for these conditions
            await asyncio.sleep(0.1)


async def main(stopping: asyncio.Event) -> None:
    name, items = sys.argv[1:]
    config = from_environment(QueueConfig)
    configure_logging("order_queue", config.node_id)
    scenarios = Scenarios(config, int(items))
    playing = asyncio.create_task(getattr(scenarios, name)())
    stopped = asyncio.create_task(stopping.wait())
    await asyncio.wait((playing, stopped), return_when=asyncio.FIRST_COMPLETED)
    playing.cancel()
    stopped.cancel()
    await scenarios.node.stop()
    await playing


if __name__ == "__main__":
    run_service(main)
