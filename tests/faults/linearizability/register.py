"""The register workload: concurrent clients write a few database keys at the primary, and read them at every node."""

import asyncio
import random
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path

from tests.faults.linearizability.checker import check
from tests.faults.linearizability.clients import CALL_TIMEOUT_S, Recorder
from tests.faults.linearizability.faults import inflict
from tests.faults.linearizability.models import CompareAndSet, Read, RegisterModel, Write, without_unread_values
from tests.faults.linearizability.report import Report
from tests.support.replicated_processes import ReplicatedProcesses, running
from utils.db_client.round_robin import RoundRobinChannel
from utils.pb import database_pb2 as pb
from utils.pb.database_pb2_grpc import DatabaseServiceStub
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import FailedPrecondition, NotFound

KEYS = ("note:1", "note:2", "note:3")
CLIENTS_PER_KEY = 4
# For each injected fault, every key must get at least this many responses.
_ANSWERED_MIN = 20


def database_processes(directory: Path) -> AbstractAsyncContextManager[ReplicatedProcesses]:
    return running(ReplicatedProcesses("db_node", _settings, directory))


def _settings(node_id: str, port: int, peers: dict[str, str]) -> dict[str, str]:
    return {
        "DB_NODE_ID": node_id,
        "BIND_HOST": "127.0.0.1",
        "DB_PORT": str(port),
        "DB_PEERS": ",".join(f"{peer}={address}" for peer, address in peers.items()),
        "ORDER_EXECUTOR": "127.0.0.1:1",
        # Compact often, so that restarted nodes also catch up from snapshots.
        "SNAPSHOT_ENTRIES": "200",
    }


async def run(directory: Path, *, seed: int) -> Report:
    """Raises AssertionError if a history is not linearizable, or has too few operations to be meaningful."""
    choice = random.Random(seed)
    recorders = {key: Recorder(choice) for key in KEYS}
    async with database_processes(directory) as processes, asyncio.TaskGroup() as clients:
        for key, recorder in recorders.items():
            for number in range(CLIENTS_PER_KEY):
                clients.create_task(_use(key, number, recorder, processes))
        report = await inflict(
            processes, choice, [recorder.history for recorder in recorders.values()], answered_min=_ANSWERED_MIN
        )
        for recorder in recorders.values():
            recorder.is_over = True
    for key, recorder in recorders.items():
        violation = check(RegisterModel(), without_unread_values(recorder.history.operations))
        assert violation is None, f"{key} is not linearizable (seed {seed}): {violation}"
    report.require(answered_min=_ANSWERED_MIN)
    return report


class RegisterClient:
    """A client for one database key.

    The database deduplicates writes by client id, which is `identity`. After a timeout, the workload switches to a new
    client.
    """

    def __init__(self, channel: ClusterChannel, key: str, identity: str, reads: StubChannel | None = None) -> None:
        self.identity = identity
        self._stub = DatabaseServiceStub(channel)
        self._reader = DatabaseServiceStub(reads or channel)
        self._key = key
        self._sequence = 0

    async def ask(self, call: Read | Write | CompareAndSet) -> tuple[str | None, int] | int | None:
        """Performs the call, and returns its result in the model's format. Raises Unavailable or DeadlineExceeded."""
        match call:
            case Read():
                return await self.read(pb.CONSISTENCY_LINEARIZABLE)
            case Write(value):
                return await self._write(value, None)
            case CompareAndSet(value, version):
                return await self._write(value, version)

    async def read(self, consistency: pb.Consistency.ValueType) -> tuple[str | None, int]:
        try:
            request = pb.ReadRequest(key=self._key, consistency=consistency)
            response = await self._reader.Read(request, timeout=CALL_TIMEOUT_S)
        except NotFound:
            return None, 0
        return response.entry.value.text, response.entry.version

    async def _write(self, value: str, version: int | None) -> int | None:
        self._sequence += 1
        request = pb.WriteRequest(
            key=self._key,
            value=pb.Value(text=value),
            expected_version=version,
            request_id=pb.RequestId(client_id=self.identity, sequence=self._sequence),
        )
        try:
            return (await self._stub.Write(request, timeout=CALL_TIMEOUT_S)).version
        except FailedPrecondition as error:
            if error.metadata["reason"] != "version_conflict":
                raise
            return None


async def _use(key: str, number: int, recorder: Recorder, processes: ReplicatedProcesses) -> None:
    incarnation = writes = version = 0
    channel = ClusterChannel(_rotated(tuple(processes.addresses.values()), number))
    nodes = [Channel(address) for address in processes.addresses.values()]
    reads = RoundRobinChannel(nodes, channel)
    client = RegisterClient(channel, key, f"{key}/{number}/{incarnation}", reads)
    try:
        while not recorder.is_over:
            writes += 1
            value = f"{number}.{writes}"
            call = recorder.choice.choice((Read(), Write(value), CompareAndSet(value, version)))
            answered, result = await recorder.perform(client.identity, call, client.ask)
            if not answered:
                incarnation += 1
                client = RegisterClient(channel, key, f"{key}/{number}/{incarnation}", reads)
            elif isinstance(call, Read):
                version = result[1]
            await recorder.think()
    finally:
        await asyncio.gather(channel.close(), *(node.close() for node in nodes))


def _rotated(addresses: Sequence[str], by: int) -> tuple[str, ...]:
    """Rotates the addresses, so that clients do not all contact the same node first."""
    by %= len(addresses)
    return (*addresses[by:], *addresses[:by])
