"""`python -m bookstore cluster`: shows and changes the membership of a Raft cluster.

    python -m bookstore cluster status order_queue
    python -m bookstore cluster add order_queue order_queue_4 127.0.0.1:15079
    python -m bookstore cluster remove order_queue order_queue_1
    python -m bookstore cluster replace order_queue order_queue_2
    python -m bookstore cluster transfer order_queue order_queue_3
    python -m bookstore cluster snapshot order_queue

The command connects to the local shop, or to the nodes given by --nodes. Under Compose, the nodes are on 127.0.0.1:
order_queue uses ports 50071 to 50073, order_executor uses 50061 to 50063, and db_node uses 50066 to 50068.
Payment is a cluster only on Kubernetes.
"""

import argparse
import asyncio
import contextlib
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from rich.console import Console

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, is_remote
from bookstore.cli.table import print_table, table_of
from utils.cluster.node_status import status_or_none
from utils.cluster.topology import PAYMENT
from utils.pb import raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable, Unimplemented

CLUSTERS = ("order_queue", "order_executor", "db_node", "payment")
TIMEOUT_S = 15.0
_STATUS_TIMEOUT_S = 2.0
_POLL_INTERVAL_S = 0.5

Description = raft_pb2.DescribeClusterResponse


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "cluster", __doc__, run)

    def action(name: str, what: str) -> argparse.ArgumentParser:
        added = actions.add_parser(name, help=what, description=what)
        added.add_argument("cluster", choices=CLUSTERS)
        return added

    action("status", "show the role, term and log of each node")
    add = action("add", "add a node, and wait until it has caught up and is a voter")
    add.add_argument("node")
    add.add_argument("address", help="host:port at which the other nodes reach it")
    action("remove", "remove a node; it may be the leader").add_argument("node")
    replace = action("replace", "replace a node that lost its disk with a new one of the same name")
    replace.add_argument("node")
    for parser in (add, replace):
        parser.add_argument(
            "--wait", type=float, default=60.0, metavar="SECONDS", help="how long to wait (default: 60)"
        )
    action("transfer", "transfer leadership").add_argument("node", nargs="?", default="", help="default: any")
    action("snapshot", "make nodes take a snapshot").add_argument("node", nargs="?", help="default: all")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    service = PAYMENT if arguments.cluster == "payment" else arguments.cluster
    addresses = addressed_nodes(data_directory, arguments, service)
    try:
        asyncio.run(act(addresses, arguments))
    except ServiceError as error:
        sys.exit(f"{error.message} ({error.code})")


async def act(addresses: Sequence[str], arguments: argparse.Namespace) -> None:
    """Raises ServiceError, or exits with a message."""
    async with contextlib.AsyncExitStack() as stack:
        cluster = _Cluster(addresses, stack)
        try:
            await cluster.refresh()
        except _NoRaftCluster as error:
            await _act_without_raft(cluster, addresses, arguments, str(error))
            return
        match arguments.action:
            case "status":
                _show(cluster)
            case "add":
                request = raft_pb2.AddNodeRequest(node_id=arguments.node, address=arguments.address)
                await cluster.call_leader("AddNode", request)
                print(f"{arguments.node} is a learner; it becomes a voter once it runs and has caught up.")
                await _until_voter(cluster, arguments)
            case "remove":
                cluster.check_member(arguments.node)
                await cluster.call_leader("RemoveNode", raft_pb2.RemoveNodeRequest(node_id=arguments.node))
                print(f"{arguments.node} is removed: its process can be stopped, and its disk deleted.")
            case "replace":
                await cluster.call_leader("RemoveNode", raft_pb2.RemoveNodeRequest(node_id=arguments.node))
                start = f"start it with an empty data directory and RAFT_JOIN={cluster.leader_address}"
                if not arguments.nodes and not is_remote():
                    start = "`up` starts it once its damaged data directory is moved aside"
                print(f"{arguments.node} is removed. Waiting for its replacement: {start}")
                await _until_voter(cluster, arguments)
            case "transfer":
                target = raft_pb2.TransferLeadershipRequest(node_id=arguments.node)
                await cluster.call_leader("TransferLeadership", target)
                print(f"{await cluster.next_leader()} leads now.")
            case "snapshot":
                if arguments.node:
                    cluster.check_reachable(arguments.node)
                for node_id in [arguments.node] if arguments.node else list(cluster.nodes):
                    response = await cluster.call(node_id, "TakeSnapshot", raft_pb2.TakeSnapshotRequest())
                    print(f"{node_id}: a snapshot of the entries up to {response.last_included_index} is on its disk")


class _NoRaftCluster(Exception):
    """The nodes use Bully elections or etcd instead of Raft."""


class _Cluster:
    """The reachable nodes of a cluster. We may reach a node at a different address than its Raft peers do."""

    def __init__(self, addresses: Sequence[str], stack: contextlib.AsyncExitStack) -> None:
        self._addresses = addresses
        self._stack = stack
        self._channels: dict[str, Channel] = {}
        # node id -> (address, description)
        self.nodes: dict[str, tuple[str, Description]] = {}

    async def refresh(self) -> None:
        """Fetches the state of every node. Exits if none responds."""
        self.nodes = {}
        await self._describe(self._addresses)
        if not self.nodes:
            sys.exit(f"no node answers at {', '.join(self._addresses)}")
        # Also query the members whose addresses the user did not list.
        others = [member.address for member in self.newest.members if member.node_id not in self.nodes]
        await self._describe([address for address in others if address not in self._addresses])

    @property
    def newest(self) -> Description:
        """Returns the most recent view of the cluster: that of a node with the highest term, preferably the leader."""
        descriptions = [description for _, description in self.nodes.values()]
        return max(descriptions, key=lambda each: (each.status.term, each.status.role == "leader"))

    @property
    def leader_address(self) -> str:
        """The address at which other nodes reach the leader."""
        status = self.newest.status
        return status.leader_address or next(iter(self.newest.members)).address

    def check_member(self, node_id: str) -> None:
        members = [member.node_id for member in self.newest.members]
        if node_id not in members:
            sys.exit(f"{node_id} is not a member: the members are {', '.join(members)}")

    def check_reachable(self, node_id: str) -> None:
        if node_id not in self.nodes:
            sys.exit(f"{node_id} is unreachable, unlike {', '.join(self.nodes)}: give its address with --nodes")

    async def call_leader(self, method: str, request: Any) -> Any:
        """Sends the request to the leader, and retries across leader changes. Exits on timeout."""
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            leader_id = self.newest.status.leader_id
            if leader_id in self.nodes:
                # Retrying is safe because the admin requests are idempotent.
                with contextlib.suppress(Unavailable, DeadlineExceeded):
                    return await self.call(leader_id, method, request)
            await asyncio.sleep(_POLL_INTERVAL_S)
            await self.refresh()
        sys.exit(self._why_no_leader(self.newest.status.leader_id))

    async def next_leader(self) -> str:
        """Waits for a leader in a later term and returns its id. Exits on timeout."""
        term, deadline = self.newest.status.term, time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            await self.refresh()
            status = self.newest.status
            if status.leader_id and status.term > term:
                return status.leader_id
            await asyncio.sleep(_POLL_INTERVAL_S)
        sys.exit(self._why_no_leader(""))

    async def call(self, node_id: str, method: str, request: Any) -> Any:
        return await getattr(self._stub(self.nodes[node_id][0]), method)(request, timeout=TIMEOUT_S)

    def _why_no_leader(self, leader_id: str) -> str:
        if not leader_id or leader_id in self.nodes:
            voters = ", ".join(member.node_id for member in self.newest.members if member.voter)
            return f"no leader is available: a majority of the voters ({voters}) must be running and connected"
        return f"the leader {leader_id} is unreachable at {self.leader_address}: give another address with --nodes"

    async def _describe(self, addresses: Sequence[str]) -> None:
        responses = await asyncio.gather(*(self._describe_one(address) for address in addresses))
        for address, description in zip(addresses, responses, strict=True):
            if description is not None:
                self.nodes.setdefault(description.status.node_id, (address, description))

    async def _describe_one(self, address: str) -> Description | None:
        try:
            description: Description = await self._stub(address).DescribeCluster(
                raft_pb2.DescribeClusterRequest(), timeout=_STATUS_TIMEOUT_S
            )
        except Unimplemented:
            raise _NoRaftCluster(
                f"{address} is not a Raft node: it uses Bully elections or etcd (docs/engines.md)"
            ) from None
        except ServiceError:
            return None
        return description

    def channel(self, address: str) -> Channel:
        if address not in self._channels:
            self._channels[address] = Channel(address)
            self._stack.push_async_callback(self._channels[address].close)
        return self._channels[address]

    def _stub(self, address: str) -> Any:
        return raft_pb2_grpc.RaftAdminServiceStub(self.channel(address))  # type: ignore[arg-type]


async def _act_without_raft(
    cluster: _Cluster, addresses: Sequence[str], arguments: argparse.Namespace, why: str
) -> None:
    if arguments.cluster == "payment":
        sys.exit("payment runs as a single process here, not as a cluster")
    if arguments.action != "status":
        sys.exit(why)
    await _show_leader(cluster, addresses)


async def _show_leader(cluster: _Cluster, addresses: Sequence[str]) -> None:
    """Prints each node's role and the current leader, for clusters that use Bully or etcd instead of Raft."""
    channels = map(cluster.channel, addresses)
    statuses = await asyncio.gather(*(status_or_none(channel, timeout_s=_STATUS_TIMEOUT_S) for channel in channels))
    table = table_of("node", "address", "role", numbers=())
    for address, status in zip(addresses, statuses, strict=True):
        if status is None:
            table.add_row("-", address, "[red]does not answer[/]")
        else:
            role = "[bold]leader[/]" if status.node_id == status.leader_id else "follower"
            table.add_row(status.node_id, address, role)
    print_table(table)
    epoch, leader_id = max(((status.term, status.leader_id) for status in statuses if status), default=(0, ""))
    print(f"{leader_id} leads in epoch {epoch}." if leader_id else "No leader is known.")


async def _until_voter(cluster: _Cluster, arguments: argparse.Namespace) -> None:
    """Waits until `arguments.node` is a voter. Exits on timeout."""
    deadline = time.monotonic() + arguments.wait
    # Fetch the membership again, because the cached copy is from before the membership change.
    await cluster.refresh()
    while not any(member.node_id == arguments.node and member.voter for member in cluster.newest.members):
        if time.monotonic() > deadline:
            sys.exit(
                f"{arguments.node} is not a voter after {arguments.wait:.0f} s: check its log. It must run with its "
                f"existing data directory, or with an empty one and RAFT_JOIN={cluster.leader_address}. "
                "It is promoted automatically once it has caught up"
            )
        await asyncio.sleep(_POLL_INTERVAL_S)
        await cluster.refresh()
    print(f"{arguments.node} is a voter.")


def _show(cluster: _Cluster) -> None:
    newest = cluster.newest
    numbers = ("term", "commit", "applied", "match", "lag", "snapshot")
    table = table_of("node", "address", "role", *numbers, numbers=numbers)
    for member in newest.members:
        role, term, commit, applied, snapshot = "[red]does not answer[/]", "-", "-", "-", "-"
        if known := cluster.nodes.get(member.node_id):
            _, description = known
            status = description.status
            role = _role(status, is_voter=member.voter)
            term, commit, applied = str(status.term), str(status.commit_index), str(status.last_applied)
            snapshot = str(description.snapshot_index)
        matched, lag = "-", "-"
        if member.HasField("match_index"):
            matched, lag = str(member.match_index), str(newest.status.last_log_index - member.match_index)
        table.add_row(member.node_id, member.address, role, term, commit, applied, matched, lag, snapshot)
    for node_id in cluster.nodes.keys() - {member.node_id for member in newest.members}:
        table.add_row(node_id, cluster.nodes[node_id][0], "[yellow]not a member[/]", *("-" for _ in numbers))
    print_table(table)
    leader = newest.status.leader_id
    Console().print(f"{leader} leads in term {newest.status.term}." if leader else "[red]No leader is known.[/]")


def _role(status: raft_pb2.GetRaftStatusResponse, *, is_voter: bool) -> str:
    if not is_voter:
        return "learner"
    return "[bold]leader[/]" if status.role == "leader" else f"voter ({status.role})"
