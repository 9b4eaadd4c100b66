"""Three database nodes, either in one event loop (for partitions) or as processes (for crashes)."""

import contextlib
import os
import signal
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Any

from bookstore.launcher.ports import reserve_ports
from db_node.book_index import BookIndexServicer
from db_node.database_machine import DatabaseMachine
from db_node.freshness import Freshness
from db_node.replicated_participant import ReplicatedParticipant
from db_node.servicer import DatabaseServicer
from tests.support.etcd_cluster import cluster
from tests.support.processes import Process, kill, start_module
from tests.support.raft_cluster import Member, RaftCluster
from tests.support.released import NEW_CODE
from tests.support.waiting import eventually_async
from utils.pb import database_pb2, database_pb2_grpc, two_phase_commit_pb2 as pb, two_phase_commit_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotLeader, ServiceError
from utils.rpc.transport import Credentials
from utils.two_phase_commit import convert
from utils.two_phase_commit.io.participant_service import ParticipantServicer
from utils.two_phase_commit.messages import Acknowledgement, Decision, Transaction, Vote

NODE_IDS = ("db-node1", "db-node2", "db-node3")
TIMEOUT_S = 15.0

DatabaseMember = Member[DatabaseMachine]
DatabaseCluster = RaftCluster[DatabaseMachine]


@contextlib.asynccontextmanager
async def database_cluster(directory: Path, engine: str = "raft") -> AsyncIterator[DatabaseCluster]:
    """Runs each node's gRPC services on a real consensus engine, without the background tasks of `DatabaseNode`."""

    def add_services(member: DatabaseMember) -> None:
        servicer = DatabaseServicer(member.node, member.machine, Freshness(member.node))
        add_servicers(member.server, servicer, BookIndexServicer(member.node, member.machine))
        ParticipantServicer(ReplicatedParticipant(member.node, member.machine)).add_to(member.server)

    async with cluster(
        engine, directory, DatabaseMachine, etcd_count=1, node_ids=NODE_IDS, add_services=add_services
    ) as running:
        yield running


async def read_at(address: str, key: str, credentials: Credentials | None = None) -> int:
    """Returns an integer from a default Read at exactly this node.

    A replica may refuse while it catches up or looks for the primary, so a refusal is retried. A value never is.
    """
    async with contextlib.aclosing(Channel(address, credentials)) as channel:
        node = database_pb2_grpc.DatabaseServiceStub(channel)

        async def read() -> database_pb2.ReadResponse | None:
            with contextlib.suppress(NotLeader):
                return await node.Read(database_pb2.ReadRequest(key=key), timeout=TIMEOUT_S)
            return None

        return (await eventually_async(read, f"{address} serves a read", TIMEOUT_S)).entry.value.integer


class Coordinator:
    """Sends Prepare and Decide requests over one channel, as the executors do."""

    def __init__(self, channel: Channel | ClusterChannel) -> None:
        self._channel = channel
        self._stub = two_phase_commit_pb2_grpc.ParticipantServiceStub(channel)

    async def prepare(self, *transactions: Transaction, timeout_s: float = TIMEOUT_S) -> list[Vote]:
        request = pb.PrepareRequest(transactions=[convert.transaction_to_proto(item) for item in transactions])
        response = await self._stub.Prepare(request, timeout=timeout_s)
        return [convert.vote_from_proto(message) for message in response.votes]

    async def decide(self, *decisions: Decision, timeout_s: float = TIMEOUT_S) -> list[Acknowledgement]:
        request = pb.DecideRequest(decisions=[convert.decision_to_proto(item) for item in decisions])
        response = await self._stub.Decide(request, timeout=timeout_s)
        return [convert.acknowledgement_from_proto(message) for message in response.acknowledgements]

    async def close(self) -> None:
        await self._channel.close()


@contextlib.asynccontextmanager
async def coordinator(*addresses: str) -> AsyncIterator[Coordinator]:
    """Yields a client.

    Given several addresses, the client follows the primary. Given one address, the client uses only that node.
    """
    speaker = Coordinator(ClusterChannel(addresses) if len(addresses) > 1 else Channel(addresses[0]))
    try:
        yield speaker
    finally:
        await speaker.close()


class DatabaseProcesses:
    """Three `python -m db_node` processes."""

    def __init__(self, directory: Path, executors: str, in_doubt_s: float, settings: Mapping[str, str]) -> None:
        ports = reserve_ports(len(NODE_IDS))
        self._directory = directory
        self._ports = dict(zip(NODE_IDS, ports, strict=True))
        self.peers = {node_id: f"127.0.0.1:{port}" for node_id, port in self._ports.items()}
        self._settings = {
            "BIND_HOST": "127.0.0.1",
            "DB_PEERS": ",".join(f"{node_id}={address}" for node_id, address in self.peers.items()),
            "DB_NODE_COUNT": "3",
            "ORDER_EXECUTOR": executors,
            "IN_DOUBT_S": str(in_doubt_s),
            **settings,
        }
        self._processes: dict[str, Process] = {}

    @property
    def addresses(self) -> Sequence[str]:
        return tuple(self.peers.values())

    async def start(self, node_id: str, code: Path = NEW_CODE, **more: str) -> None:
        """`code` is a directory with another version of the program. `more` are further environment variables."""
        settings = self._settings | {
            "DB_NODE_ID": node_id,
            "DB_PORT": str(self._ports[node_id]),
            "DB_ROLE": "primary" if node_id == NODE_IDS[0] else "replica",
            "DATA_DIR": str(self._directory / node_id),
        }
        log = self._directory / f"{node_id}.log"
        self._processes[node_id] = await start_module("db_node", os.environ | settings | more, log=log, code=code)

    def send_signal(self, node_id: str, number: signal.Signals) -> None:
        self._processes[node_id].send_signal(number)

    async def kill(self, node_id: str) -> None:
        """Kills the node with SIGKILL."""
        await kill(self._processes.pop(node_id))

    async def close(self) -> None:
        for node_id in list(self._processes):
            await self.kill(node_id)

    async def status(self, node_id: str) -> database_pb2.GetDatabaseStatusResponse | None:
        """Returns None if the node does not respond."""
        channel = Channel(self.peers[node_id])
        stub = database_pb2_grpc.DatabaseServiceStub(channel)
        try:
            return await stub.GetStatus(database_pb2.GetDatabaseStatusRequest(), timeout=2)
        except ServiceError:
            return None
        finally:
            await channel.close()

    async def until(self, condition: Any) -> database_pb2.GetDatabaseStatusResponse:
        """Waits until a node's status satisfies `condition`, and returns that status."""

        async def matching() -> database_pb2.GetDatabaseStatusResponse | None:
            for node_id in list(self._processes):
                status = await self.status(node_id)
                if status is not None and condition(status):
                    return status
            return None

        return await eventually_async(matching, "a node has the expected status", TIMEOUT_S * 2)

    async def primary(self) -> str:
        return (await self.until(lambda status: status.is_primary)).node_id


@contextlib.asynccontextmanager
async def database_processes(
    directory: Path,
    *,
    executors: str = "127.0.0.1:1",
    in_doubt_s: float = 60,
    settings: Mapping[str, str] = MappingProxyType({}),
    code: Path = NEW_CODE,
) -> AsyncIterator[DatabaseProcesses]:
    processes = DatabaseProcesses(directory, executors, in_doubt_s, settings)
    try:
        for node_id in NODE_IDS:
            await processes.start(node_id, code)
        yield processes
    finally:
        await processes.close()
