"""Reads the state of every node of a Raft cluster, and derives from it what the owner should do."""

import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from babel.lists import format_list

from bookstore.operation.probes import confirmed
from utils.cluster.node_status import ask_each
from utils.pb import raft_pb2
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.errors import PermissionDenied, ServiceError, Unimplemented
from utils.rpc.transport import Credentials

Description = raft_pb2.DescribeClusterResponse
# Takes the arguments of `bookstore`, and returns a shell command that the owner can paste.
FormatCommand = Callable[..., str]
and_list = partial(format_list, locale="en_GB")


def plain_command(*arguments: str) -> str:
    return shlex.join(("bookstore", *arguments))


@dataclass(frozen=True)
class ClusterState:
    """What the responding nodes say. We may reach a node at a different address than its peers do."""

    name: str
    # The number of nodes that the caller knows of.
    size: int
    nodes: dict[str, Description]
    addresses: dict[str, str]
    # The addresses at which our request has timed out. Any other node that is not in `nodes` is down.
    timed_out: set[str] = field(default_factory=set)

    @property
    def newest(self) -> Description:
        """The view of a node with the highest term, preferably the leader."""
        return max(self.nodes.values(), key=lambda it: (it.status.term, it.status.role == "leader", len(it.members)))

    @property
    def survivor(self) -> Description:
        """The node with the most up-to-date log (Raft, section 5.4.1). Of equal logs, an intact one is preferred."""
        return max(
            self.nodes.values(), key=lambda it: (it.status.last_log_term, it.status.last_log_index, -it.status.doubt)
        )

    @property
    def has_leader(self) -> bool:
        return any(it.status.leader_id and not it.status.doubt for it in self.nodes.values())

    @property
    def voters(self) -> list[str]:
        # A node that has lost its log may still have the highest term, but only knows the initial members.
        members = (self.newest if self.has_leader else self.survivor).members
        return [member.node_id for member in members if member.voter]

    @property
    def unresponsive(self) -> list[str]:
        """The voters that are down or late."""
        return [voter for voter in self.voters if voter not in self.nodes]

    @property
    def late(self) -> list[str]:
        """The voters that have not responded in time, and may well be running."""
        addresses = {member.node_id: member.address for member in self.newest.members}
        if self.timed_out - set(addresses.values()):
            # An address that the cluster does not use may belong to any of them.
            return self.unresponsive
        return [voter for voter in self.unresponsive if addresses.get(voter) in self.timed_out]

    @property
    def without_data(self) -> list[str]:
        lost = (raft_pb2.DOUBT_EMPTY, raft_pb2.DOUBT_DAMAGED)
        return [voter for voter in self.voters if voter in self.nodes and self.nodes[voter].status.doubt in lost]

    @property
    def foundings(self) -> list[list[str]]:
        """The nodes, grouped by the founding that their data is from. A node without data is in no group."""
        groups: dict[int, list[str]] = {}
        for node, description in self.nodes.items():
            if description.status.HasField("founding_id"):
                groups.setdefault(description.status.founding_id, []).append(node)
        return list(groups.values())

    @property
    def is_whole(self) -> bool:
        """Whether every voter responds, and counts in majorities."""
        return not self.unresponsive and not any(self.nodes[voter].status.doubt for voter in self.voters)

    @property
    def has_lost_majority(self) -> bool:
        """Whether only `cluster recover` can give the cluster a leader. Nodes that are all empty start a new one."""
        if self.has_leader or all(it.status.doubt == raft_pb2.DOUBT_EMPTY for it in self.nodes.values()):
            return False
        return 2 * len(self.without_data) >= len(self.voters) > 0


async def describe(
    name: str, addresses: Sequence[str], *, timeout_s: float, credentials: Credentials | None = None
) -> ClusterState:
    """Also asks the members that `addresses` leaves out. Raises PermissionDenied, or Unimplemented without Raft."""
    state = ClusterState(name, len(set(addresses)), {}, {})

    async def ask(node: StubChannel) -> raft_pb2.DescribeClusterResponse:
        return await RaftAdminServiceStub(node).DescribeCluster(raft_pb2.DescribeClusterRequest(), timeout=timeout_s)

    async def add(these: Sequence[str]) -> None:
        for address, found in zip(these, await ask_each(these, ask, credentials), strict=True):
            if isinstance(found, Unimplemented):
                cause = "it uses Bully elections or etcd (docs/operate/etcd.md)"
                raise Unimplemented(f"{address} is not a Raft node: {cause}")
            if isinstance(found, PermissionDenied):
                raise found
            if isinstance(found, ServiceError) and found.timed_out:
                state.timed_out.add(address)
            if isinstance(found, Description) and found.status.node_id not in state.nodes:
                state.nodes[found.status.node_id], state.addresses[found.status.node_id] = found, address

    await add(addresses)
    if state.nodes:
        others = [member.address for member in state.newest.members if member.node_id not in state.nodes]
        await add([address for address in others if address not in addresses])
    return state


async def describe_confirmed(
    name: str, addresses: Sequence[str], *, timeout_s: float, credentials: Credentials | None = None
) -> ClusterState:
    """Like `describe`, but asks again before it returns a state that would cause a warning."""
    return await confirmed(
        lambda: describe(name, addresses, timeout_s=timeout_s, credentials=credentials),
        is_bad=lambda state: not state.nodes or advice(state),
        timeout_s=timeout_s,
    )


def advice(state: ClusterState, command: FormatCommand = plain_command) -> list[str]:
    """Returns each cause with its remedy, the most urgent first. It is empty if no node responds."""
    if not state.nodes:
        return []
    if len(state.foundings) > 1:
        return [_about_foundings(state), *_faults(state)]
    return [*(_about_voters(state, command) if state.has_leader else [_why_no_leader(state, command)]), *_faults(state)]


def _about_foundings(state: ClusterState) -> str:
    """Only the owner knows which data is right: after an accepted loss or a restore, it is the newer one."""
    groups = []
    for nodes in state.foundings:
        last_index = max(state.nodes[node].status.last_log_index for node in nodes)
        groups.append(f"{and_list(nodes)} (log entries: {last_index:,})")
    return (
        f"The nodes of {state.name} have the data of different clusters, and ignore each other: {'; '.join(groups)}. "
        "This happens after a start without the disks. Stop all nodes that have the wrong data, move that data aside, "
        "and start them with their original disks, or empty if those are lost."
    )


def _why_no_leader(state: ClusterState, command: FormatCommand) -> str:
    text = f"The cluster {state.name} has no leader."
    if state.has_lost_majority:
        text = f"The cluster {state.name} has stopped: the data of {and_list(state.without_data)} is lost or damaged."
    if state.unresponsive:
        return (
            f"{text} It waits for {and_list(state.unresponsive)}, which may have the only copy of the latest "
            "changes. Start every node, with an empty disk only if its own is lost."
        )
    if state.has_lost_majority:
        recover = command("cluster", "recover", state.name)
        return f"{text} If you cannot put that data back, run `{recover}` to continue with what is left."
    return f"{text} If none is elected within seconds, check the nodes' logs, their free space and their network."


def _about_voters(state: ClusterState, command: FormatCommand) -> Iterator[str]:
    voters, members = state.voters, {member.node_id: member for member in state.newest.members}
    inactive = {node for node, member in members.items() if member.HasField("active") and not member.active}
    # A late node still counts as a voter, unless the leader misses it too.
    only_late = [node for node in state.late if node not in inactive]
    causes = {}
    for node in state.unresponsive:
        if node not in state.late:
            causes[node] = f"{node} is down: start it, or check its log."
        elif node in inactive:
            causes[node] = f"{node} does not respond in time: check its machine, its load and its network."
    for node, description in state.nodes.items():
        if node not in members and len(voters) < state.size:
            add = command("cluster", "add", state.name, node, own_address(state, node))
            causes[node] = f"{node} is not a member: `{add}` adds it."
        elif node in members and description.status.doubt:
            causes[node] = f"{node} is recovering from its peers, which needs every voter to respond."
        elif node in members and not members[node].voter:
            causes[node] = f"{node} is a learner, and votes once it has caught up."
        elif node in inactive:
            causes[node] = f"{node} does not respond to the leader: check its log, its free space and its network."
    working, wanted = len(set(voters) - causes.keys()), max(state.size, len(voters))
    if working < wanted:
        why = " ".join(causes.values()) or "A node was removed. Start it, and add it again."
        # A node names its leader for a while after the cluster has lost the majority.
        effect = "another failure may stop it" if 2 * working > len(voters) else "orders may wait"
        yield f"The cluster {state.name} has only {working} of {wanted} voters, so {effect}. {why}"
    if only_late:
        verb = "does" if len(only_late) == 1 else "do"
        yield (
            f"The cluster {state.name} has a leader, but {and_list(only_late)} {verb} not respond in time. "
            "If that lasts, check the machines, their load and their network."
        )


def _faults(state: ClusterState) -> Iterator[str]:
    for node, description in state.nodes.items():
        if description.status.disk_problem:
            yield f"The disk of {node} {description.status.disk_problem}."
        if fault := description.status.disk_fault.rstrip("."):
            if description.status.doubt:
                yield f"{node} has a disk fault: {fault}."
            else:
                end = "This warning ends when you delete the damaged files or, if there are none, restart the node."
                yield f"{node} has recovered from a disk fault: {fault}. Check its disk. {end}"


def own_address(state: ClusterState, node: str) -> str:
    """Returns the address at which its peers reach a responding node, as far as any node still knows it."""
    known = (member.address for it in state.nodes.values() for member in it.members if member.node_id == node)
    return next(known, state.addresses[node])
