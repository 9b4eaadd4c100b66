"""`python -m bookstore cluster`: shows and changes the membership of a Raft cluster, and shows its log.

    python -m bookstore cluster status order_queue
    python -m bookstore cluster add order_queue order_queue_4 127.0.0.1:15079
    python -m bookstore cluster remove order_queue order_queue_1
    python -m bookstore cluster replace order_queue order_queue_2
    python -m bookstore cluster recover order_queue
    python -m bookstore cluster transfer order_queue order_queue_3
    python -m bookstore cluster snapshot order_queue
    python -m bookstore cluster log order_queue --order 001-041
    python -m bookstore cluster log db_node --folder .data/db-node1 --from 120 --to 125

The command connects to the local shop, or to the nodes given by --nodes. Under Compose, the nodes are on 127.0.0.1:
order_queue uses ports 50071 to 50073, order_executor uses 50061 to 50063, and db_node uses 50066 to 50068.
Payment is a cluster only on Kubernetes. For a service of your own, give --nodes, and its CLUSTER_ID as the name.
"""

import argparse
import asyncio
import contextlib
import functools
import math
import shlex
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import TypeVar

from bookstore.cli import cluster_loss, hints, order_argument, warnings
from bookstore.cli.cluster_table import print_members
from bookstore.cli.nodes import Commands, add_command, addressed_nodes
from bookstore.cli.table import Cell, print_table, table_of
from bookstore.operation import clusters
from utils.cluster.node_status import ask_each, ask_status
from utils.pb import raft_pb2, raft_pb2_grpc, witness_pb2_grpc
from utils.rpc.channel import Channel, UnaryMethod
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import DeadlineExceeded, FailedPrecondition, ServiceError, Unavailable, Unimplemented

CLUSTERS = tuple(warnings.SERVICES)
TIMEOUT_S = 15.0
_STATUS_TIMEOUT_S = 2.0
_POLL_INTERVAL_S = 0.5
_Step = Callable[[], Awaitable[None]]
_Request = TypeVar("_Request")
_Response = TypeVar("_Response")
# Selects a method of whichever node is called.
_AdminMethod = Callable[[raft_pb2_grpc.RaftAdminServiceStub], UnaryMethod[_Request, _Response]]
_AT_RISK = {
    "order_queue": "confirmed orders, and their payments, refunds and shipments",
    "order_executor": "the decisions about orders in progress",
    "db_node": "changes of books, stock and settings, and the copies that confirmed orders took",
    "payment": "simulated payments and refunds",
}


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "cluster", __doc__, run)

    def action(name: str, what: str) -> argparse.ArgumentParser:
        added = actions.add_parser(name, help=what, description=what)
        added.add_argument("cluster", help=f"{', '.join(CLUSTERS)}, or the CLUSTER_ID of your own service")
        return added

    action("status", "show the role, term and log of each node")
    add = action("add", "add a node, and wait until it has caught up and is a voter")
    add.add_argument("node")
    add.add_argument("address", help="host:port at which the other nodes reach it")
    action("remove", "remove a node; it may be the leader").add_argument("node")
    replace = action("replace", "replace a node that lost its disk, or wait until it has repaired itself")
    replace.add_argument("node")
    recover = action("recover", "continue from the most up-to-date log, after a majority has lost its data")
    recover.add_argument("--yes", action="store_true", help="accept the loss without being asked")
    for parser in (add, replace, recover):
        parser.add_argument(
            "--wait", type=float, default=60.0, metavar="SECONDS", help="how long to wait (default: 60)"
        )
    action("transfer", "transfer leadership").add_argument("node", nargs="?", default="", help="default: any")
    action("snapshot", "make nodes take a snapshot").add_argument("node", nargs="?", help="default: all")
    log = action("log", "show decoded entries of a node's log, by default the last 20")
    log.add_argument("node", nargs="?", help="default: the leader")
    log.add_argument("--folder", dest="node_folder", type=Path, metavar="DATA_DIR", help="read a stopped node's folder")
    log.add_argument("--from", dest="first", type=_index, metavar="INDEX", help="the first entry to show")
    log.add_argument("--to", dest="last", type=_index, metavar="INDEX", help="the last entry to show")
    order_argument.add_to(log)
    log.add_argument("--json", action="store_true", help="print JSON")


def _index(text: str) -> int:
    if not (text.isascii() and text.isdigit() and int(text) > 0):
        raise argparse.ArgumentTypeError(f"{text!r} is not an index: the first entry has the index 1")
    return int(text)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    name = arguments.cluster
    if name not in CLUSTERS and not (arguments.nodes or getattr(arguments, "node_folder", None)):
        example = _with_nodes(["HOST:PORT"], "cluster", "status", name)
        sys.exit(f"The shop's clusters are {', '.join(CLUSTERS)}. For another one, give its nodes: `{example}`")
    service = warnings.SERVICES.get(name, name)
    if arguments.action == "log":
        # A bug in a state machine, which this module imports, must not break the other actions.
        from bookstore.cli import cluster_log  # noqa: PLC0415

        cluster_log.run(data_directory, arguments, service)
        return
    addresses = addressed_nodes(data_directory, arguments, service)
    needs_queue = arguments.action == "recover" and not arguments.nodes
    queue = addressed_nodes(data_directory, arguments, "order_queue") if needs_queue else []
    try:
        asyncio.run(act(addresses, arguments, warnings.command_for(data_directory), queue))
    except ServiceError as error:
        sys.exit(f"{error.message} ({error.code})")


async def act(
    addresses: Sequence[str],
    arguments: argparse.Namespace,
    command: clusters.FormatCommand = clusters.plain_command,
    queue: Sequence[str] = (),
) -> None:
    """`queue` has the order queue's nodes, for `recover`. Raises ServiceError, or exits with a message."""
    own_command = functools.partial(_with_nodes, addresses) if getattr(arguments, "nodes", None) else command
    cluster = _Cluster(arguments.cluster, addresses, own_command)
    try:
        await cluster.refresh()
    except Unimplemented as error:
        await _act_without_raft(addresses, arguments, error.message)
        return
    _check_name(cluster.state)
    with cluster.reporting_unknown_outcome():
        match arguments.action:
            case "status":
                _show(cluster)
            case "add":
                await _add(cluster, arguments.node, arguments.address, wait_s=arguments.wait)
            case "remove":
                await _remove(cluster, arguments.node)
            case "replace":
                await _replace(cluster, arguments)
            case "recover":
                async with _witnesses(cluster, queue) as witnesses:
                    await _recover(cluster, arguments, command, witnesses)
            case "transfer":
                await _transfer(cluster, arguments.node)
            case "snapshot":
                await _snapshot(cluster, arguments.node)


def _check_name(state: clusters.ClusterState) -> None:
    """Exits if a custom cluster name differs from the nodes' own. A typo must not skip the shop's safeguards."""
    if state.name in CLUSTERS:
        return
    for node, description in state.nodes.items():
        if description.status.cluster_id != state.name:
            sys.exit(f"{node} belongs to the cluster {description.status.cluster_id}, not to {state.name}")


def _with_nodes(addresses: Sequence[str], name: str, *arguments: str) -> str:
    return f"{hints.PROGRAM} {shlex.join((name, '--nodes', ','.join(addresses), *arguments))}"


class _Cluster:
    """Calls the nodes of a cluster. `state` is what they said at the last `refresh`."""

    def __init__(self, name: str, addresses: Sequence[str], command: clusters.FormatCommand) -> None:
        self.addresses = list(addresses)
        self._command = command
        self.state = clusters.ClusterState(name, 0, {}, {})
        # True from a call that got no definite response until the request is known to have taken effect.
        self._is_outcome_unknown = False

    @contextlib.contextmanager
    def reporting_unknown_outcome(self) -> Iterator[None]:
        """Keeps a failure of the command from suggesting that a request which may be in force had no effect."""
        try:
            yield
        except (SystemExit, ServiceError) as error:
            if not self._is_outcome_unknown:
                raise
            why = error.message if isinstance(error, ServiceError) else error.code
            status = self._command("cluster", "status", self.state.name)
            sys.exit(
                "The outcome is unknown: the request may have taken effect, or may do so later. Stop no node and "
                f"delete no data. Once `{status}` shows a leader, run this command again.\n{why}"
            )

    async def refresh(self, retry_until: float = -math.inf) -> None:
        """Fetches the state of every node. Exits if none responds, and the monotonic clock is past `retry_until`."""
        while True:
            self.state = await clusters.describe(self.state.name, self.addresses, timeout_s=_STATUS_TIMEOUT_S)
            if self.state.nodes:
                return
            if time.monotonic() > retry_until:
                sys.exit(f"no node answers at {', '.join(self.addresses)}")
            await asyncio.sleep(_POLL_INTERVAL_S)

    @property
    def status(self) -> raft_pb2.GetRaftStatusResponse:
        """The term and the leader, according to the most up-to-date node."""
        return self.state.newest.status

    def with_advice(self, message: str) -> str:
        return "\n".join((message, *clusters.advice(self.state, self._command)))

    @property
    def leader_address(self) -> str:
        """The address at which other nodes reach the leader."""
        return self.status.leader_address or self.state.newest.members[0].address

    async def call_leader(
        self, method: _AdminMethod[_Request, _Response], request: _Request, is_done: Callable[[], bool] = lambda: False
    ) -> None:
        """Sends the request to the leader, and retries across leader changes. Exits on timeout.

        A request that is not idempotent needs `is_done`, which says whether `state` shows its effect.
        """
        deadline = time.monotonic() + TIMEOUT_S
        while not is_done():
            leader_id = self.status.leader_id
            if time.monotonic() >= deadline:
                sys.exit(self._why_no_leader(leader_id))
            if leader_id in self.state.nodes:
                with contextlib.suppress(Unavailable, DeadlineExceeded):
                    await self.call(leader_id, method, request)
                    break
            await asyncio.sleep(_POLL_INTERVAL_S)
            await self.refresh()
        self._is_outcome_unknown = False

    async def until(self, condition: Callable[[], object], wait_s: float, meanwhile: _Step | None = None) -> bool:
        """Polls the nodes, and returns whether the condition was met in time."""
        deadline = time.monotonic() + wait_s
        # The cached state is from before the change that the caller waits for.
        await self.refresh(retry_until=deadline)
        while not condition():
            if time.monotonic() > deadline:
                return False
            if meanwhile:
                await meanwhile()
            await asyncio.sleep(_POLL_INTERVAL_S)
            await self.refresh(retry_until=deadline)
        return True

    async def next_leader(self) -> str:
        """Waits for a leader in a later term and returns its id. Exits on timeout."""
        term = self.status.term
        if not await self.until(lambda: self.status.leader_id and self.status.term > term, TIMEOUT_S):
            sys.exit(self._why_no_leader(""))
        return self.status.leader_id

    async def call(self, node_id: str, method: _AdminMethod[_Request, _Response], request: _Request) -> _Response:
        async with contextlib.aclosing(Channel(self.state.addresses[node_id])) as channel:
            stub = raft_pb2_grpc.RaftAdminServiceStub(channel)
            try:
                return await method(stub)(request, timeout=TIMEOUT_S)
            except ServiceError as error:
                self._is_outcome_unknown |= error.outcome_unknown
                raise

    def _why_no_leader(self, leader_id: str) -> str:
        if not leader_id or leader_id in self.state.nodes:
            majority = f"a majority of the voters ({', '.join(self.state.voters)})"
            return self.with_advice(f"no leader is available: {majority} must be running and connected")
        return f"the leader {leader_id} is unreachable at {self.leader_address}: give another address with --nodes"


async def _act_without_raft(addresses: Sequence[str], arguments: argparse.Namespace, why: str) -> None:
    """A cluster that uses Bully or etcd instead of Raft can show only each node's role and the current leader."""
    if arguments.cluster == "payment":
        sys.exit("payment runs as a single process here, not as a cluster")
    if arguments.action != "status":
        sys.exit(why)
    statuses = await ask_each(addresses, functools.partial(ask_status, timeout_s=_STATUS_TIMEOUT_S))
    table = table_of("node", "address", "role", numbers=())
    for address, status in zip(addresses, statuses, strict=True):
        if isinstance(status, ServiceError):
            table.add_row("-", address, Cell("does not answer", "red"))
        else:
            role = Cell("leader", "bold") if status.node_id == status.leader_id else "follower"
            table.add_row(status.node_id, address, role)
    print_table(table)
    views = [(status.term, status.leader_id) for status in statuses if not isinstance(status, ServiceError)]
    epoch, leader_id = max(views, default=(0, ""))
    print(f"{leader_id} leads in epoch {epoch}." if leader_id else "No leader is known.")


async def _add(cluster: _Cluster, node: str, address: str, wait_s: float) -> None:
    request = raft_pb2.AddNodeRequest(node_id=node, address=address)
    await cluster.call_leader(lambda admin: admin.AddNode, request)
    if node not in cluster.state.voters:
        print(f"{node} is a learner; it becomes a voter once it runs and has caught up.")
    await _until_voter(cluster, node, wait_s)


async def _remove(cluster: _Cluster, node: str) -> None:
    members = [member.node_id for member in cluster.state.newest.members]
    # A node leaves the list before its removal is committed, so only the leader's response shows that it is gone.
    await cluster.call_leader(lambda admin: admin.RemoveNode, raft_pb2.RemoveNodeRequest(node_id=node))
    if node not in members:
        sys.exit(f"{node} is not a member: the members are {', '.join(members)}")
    print(f"{node} is removed: its process can be stopped, and its disk deleted.")


async def _transfer(cluster: _Cluster, node: str) -> None:
    request = raft_pb2.TransferLeadershipRequest(node_id=node)
    before = cluster.status

    def has_moved() -> bool:
        leader_id = cluster.status.leader_id
        return leader_id == node if node else leader_id not in ("", before.leader_id)

    await cluster.call_leader(lambda admin: admin.TransferLeadership, request, has_moved)
    leader_id = cluster.status.leader_id if has_moved() else await cluster.next_leader()
    print(f"{leader_id} leads now.")


async def _snapshot(cluster: _Cluster, only_node: str | None) -> None:
    nodes = list(cluster.state.nodes)
    if only_node:
        if only_node not in nodes:
            sys.exit(f"{only_node} is unreachable, unlike {', '.join(nodes)}: give its address with --nodes")
        nodes = [only_node]
    for node in nodes:
        response = await cluster.call(node, lambda admin: admin.TakeSnapshot, raft_pb2.TakeSnapshotRequest())
        print(f"{node}: a snapshot of the entries up to {response.last_included_index} is on its disk")


@contextlib.asynccontextmanager
async def _witnesses(
    cluster: _Cluster, queue: Sequence[str]
) -> AsyncIterator[witness_pb2_grpc.CrossCheckServiceStub | None]:
    """Connects to the order queue's witnesses. Yields None if --nodes names only the nodes of another cluster."""
    if cluster.state.name == "order_queue":
        queue = list(cluster.state.addresses.values())
    if not queue:
        yield None
        return
    async with contextlib.aclosing(ClusterChannel(queue)) as channel:
        yield witness_pb2_grpc.CrossCheckServiceStub(channel)


async def _recover(
    cluster: _Cluster,
    arguments: argparse.Namespace,
    command: clusters.FormatCommand,
    witnesses: witness_pb2_grpc.CrossCheckServiceStub | None,
) -> None:
    state = cluster.state
    if state.unresponsive and not state.has_leader:
        sys.exit(cluster.with_advice("Nothing was changed, because every voter must take part in a recovery."))
    if not state.has_lost_majority:
        # An interrupted recovery leaves a cluster that has a leader, and a loss that is not accepted.
        if not (witnesses and state.has_leader and await cluster_loss.show_unaccepted(witnesses, state.name, command)):
            sys.exit(cluster.with_advice(cluster_loss.why_nothing_is_done(state.name, command)))
        _require_consent(arguments)
        await cluster_loss.accept(witnesses, state.name, command, arguments.wait)
        return
    for node in state.voters:
        status = state.nodes[node].status
        print(f"{node} has {status.last_log_index:,} log entries. {status.disk_fault}".rstrip())
    best = state.survivor.status
    print(
        f"The cluster will continue from the log of {best.node_id}. Whatever only {', '.join(state.without_data)} had "
        f"is lost for good. That may include {_AT_RISK.get(state.name, 'committed commands')}."
    )
    _require_consent(arguments)
    if state.name == "order_queue":
        assert witnesses, "the queue's own nodes are its witnesses"
        await cluster_loss.announce(witnesses)
    for node in state.voters:
        await cluster.call(node, lambda admin: admin.AcceptDataLoss, raft_pb2.AcceptDataLossRequest())
    too_late = f"{state.name} has not recovered after {arguments.wait:.0f} s."
    if not await cluster.until(lambda: cluster.state.has_leader, arguments.wait):
        sys.exit(cluster.with_advice(too_late))
    print(f"{cluster.status.leader_id} leads now.")
    if witnesses:
        await cluster_loss.accept(witnesses, state.name, command, arguments.wait)
    elif state.name in CLUSTERS:
        print("Now run the audit, which says what is missing.")
    if not await cluster.until(lambda: cluster.state.is_whole, arguments.wait):
        sys.exit(cluster.with_advice(too_late))


def _require_consent(arguments: argparse.Namespace) -> None:
    if not arguments.yes and not _is_confirmed():
        sys.exit("Nothing was changed. In a script, use --yes.")


def _is_confirmed() -> bool:
    try:
        return input("Continue? [y/N] ").strip().lower() in ("y", "yes")
    except EOFError:
        return False


async def _replace(cluster: _Cluster, arguments: argparse.Namespace) -> None:
    node = arguments.node
    # Once the node is removed, no member lists its address.
    cluster.addresses += [member.address for member in cluster.state.newest.members if member.node_id == node]

    def repairs_itself() -> bool:
        """The shop's own nodes all do. Others may need RAFT_JOIN, with which an empty node knows no members."""
        found = cluster.state.nodes.get(node)
        return bool(found and found.members and (found.status.doubt or found.status.disk_fault or not arguments.nodes))

    async def add_if_it_runs() -> None:
        if repairs_itself() and all(member.node_id != node for member in cluster.state.newest.members):
            request = raft_pb2.AddNodeRequest(node_id=node, address=clusters.own_address(cluster.state, node))
            # The node may have joined by itself meanwhile.
            with contextlib.suppress(FailedPrecondition):
                await cluster.call_leader(lambda admin: admin.AddNode, request)

    # A voter cannot recover while another one is down, but a learner can.
    if not repairs_itself() or (cluster.state.nodes[node].status.doubt and cluster.state.unresponsive):
        await cluster.call_leader(lambda admin: admin.RemoveNode, raft_pb2.RemoveNodeRequest(node_id=node))
        start = f"start it with an empty data directory and RAFT_JOIN={cluster.leader_address}"
        print(f"{node} is removed. Waiting for its replacement: {start if arguments.nodes else 'start it'}")
    await _until_voter(cluster, node, arguments.wait, add_if_it_runs)


async def _until_voter(cluster: _Cluster, node: str, wait_s: float, meanwhile: _Step | None = None) -> None:
    """Waits until the node is a voter that is not recovering. Exits on timeout."""

    def is_voter() -> bool:
        found = cluster.state.nodes.get(node)
        # A voter that has lost its disk is in doubt or, with RAFT_RECOVERY=off, knows no members.
        lacks_data = found is not None and (found.status.doubt or not found.members)
        return node in cluster.state.voters and not lacks_data

    if not await cluster.until(is_voter, wait_s, meanwhile):
        message = (
            f"{node} is not a voter after {wait_s:.0f} s: check its log. It must run with its "
            f"existing data directory, or with an empty one and RAFT_JOIN={cluster.leader_address}. "
            "It is promoted automatically once it has caught up."
        )
        sys.exit(cluster.with_advice(message))
    print(f"{node} is a voter.")


def _show(cluster: _Cluster) -> None:
    print_members(cluster.state)
    leader = cluster.status.leader_id
    summary = f"{leader} leads in term {cluster.status.term}." if leader else "No leader is known."
    print(cluster.with_advice(summary))
