"""Watches every node of the three clusters, and the queue."""

import asyncio
import contextlib
from collections import deque
from collections.abc import Collection, Mapping
from typing import Any, Final

import msgspec

from lab.board import Board
from lab.timing import now_ms
from utils.node_status import ask_status
from utils.pb import order_queue_pb2, order_queue_pb2_grpc, raft_pb2, raft_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError, Unimplemented

SAMPLE_INTERVAL_S: Final = 0.5
# A node that does not respond within this time is shown as unresponsive.
RESPONSE_TIMEOUT_S: Final = 0.5
QUEUE_SHOWN: Final = 12
NEWS_KEPT: Final = 40
ELECTIONS_SHOWN: Final = 3
_RETRY_S: Final = 0.1
_ROLES: Final = {
    "leader": "becomes leader",
    "candidate": "becomes a candidate",
    "pre-candidate": "starts a pre-vote",
    "follower": "becomes a follower",
}


class News(msgspec.Struct, frozen=True):
    """A node's change of role. `at_ms` is Unix time."""

    at_ms: int
    node: str
    text: str
    term: int


class TermVotes(msgspec.Struct):
    """The votes of one term. `votes` maps each voter to its candidate. `leader` is "" if no node reported one."""

    term: int
    votes: dict[str, str] = {}
    leader: str = ""


class NodeView(msgspec.Struct, frozen=True, kw_only=True):
    """A node's last reported status. `silent_since_ms` is non-zero while the node does not respond."""

    role: str = ""
    term: int = 0
    leader: str = ""
    voted_for: str = ""
    commit_index: int = 0
    last_index: int = 0
    latest_terms: tuple[int, ...] = ()
    # The highest log index known to be replicated on each node. Only the leader reports it.
    match_index: Mapping[str, int] = {}
    silent_since_ms: int = 0


class ClusterWatch:
    """Publishes a cluster's state on the board, as "node <name>", "elections <cluster>" and "news <cluster>"."""

    def __init__(self, board: Board, cluster: str, nodes: Mapping[str, str]) -> None:
        """`nodes` maps node names to addresses."""
        self._board = board
        self._cluster = cluster
        self._nodes = nodes
        self._latest: dict[str, NodeView] = {}
        self._news: deque[News] = deque(maxlen=NEWS_KEPT)
        self._elections: dict[int, TermVotes] = {}

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for name, address in self._nodes.items():
                group.create_task(self._watch(name, address))

    async def _watch(self, name: str, address: str) -> None:
        async with contextlib.aclosing(Channel(address)) as channel:
            with contextlib.suppress(Unimplemented):
                await self._watch_raft(name, channel)
            await self._watch_other(name, channel)

    async def _watch_raft(self, name: str, channel: Channel) -> None:
        """Raises Unimplemented if the node does not run our Raft."""
        stub = raft_pb2_grpc.RaftAdminServiceStub(channel)  # type: ignore[arg-type]
        last = raft_pb2.NodeChange()
        while True:
            # This is a long poll: the node responds as soon as its state changes.
            request = raft_pb2.WatchNodeRequest(after=last.number, wait_ms=round(SAMPLE_INTERVAL_S * 1_000))
            try:
                response = await stub.WatchNode(request, timeout=SAMPLE_INTERVAL_S + RESPONSE_TIMEOUT_S)
            except Unimplemented:
                raise
            except ServiceError:
                self._note_silence(name)
                await asyncio.sleep(_RETRY_S)
                continue
            for change in response.changes:
                self._count_vote(name, change)
                if change.role != last.role:
                    self._add_news(News(change.at_ms, name, _ROLES[change.role], change.term))
                last = change
            self._show(name, _node(response, last))

    async def _watch_other(self, name: str, channel: Channel) -> None:
        """Polls a node that uses Bully or etcd. Such nodes report no votes or log entries."""
        while True:
            try:
                status = await ask_status(channel, timeout_s=RESPONSE_TIMEOUT_S)
            except ServiceError:
                self._note_silence(name)
            else:
                self._show(name, NodeView(role=status.role, term=status.term, leader=status.leader_id))
            await asyncio.sleep(SAMPLE_INTERVAL_S)

    def _show(self, name: str, node: NodeView) -> None:
        self._latest[name] = node
        self._board.put(f"node {name}", node)

    def _note_silence(self, name: str) -> None:
        node = self._latest.get(name, NodeView())
        self._show(name, msgspec.structs.replace(node, silent_since_ms=node.silent_since_ms or now_ms()))

    def _add_news(self, news: News) -> None:
        if news not in self._news:
            self._news.append(news)
            self._board.put(f"news {self._cluster}", sorted(self._news, key=lambda each: each.at_ms))

    def _count_vote(self, name: str, change: raft_pb2.NodeChange) -> None:
        if change.voted_for:
            election = self._elections.setdefault(change.term, TermVotes(change.term))
            election.votes[name] = change.voted_for
            election.leader = change.leader_id or election.leader
            latest = sorted(self._elections)[-ELECTIONS_SHOWN:]
            self._elections = {term: self._elections[term] for term in latest}
            self._board.put(f"elections {self._cluster}", list(self._elections.values()))


def _node(response: raft_pb2.WatchNodeResponse, last: raft_pb2.NodeChange) -> NodeView:
    status = response.cluster.status
    return NodeView(
        role=status.role,
        term=status.term,
        leader=status.leader_id,
        voted_for=last.voted_for,
        commit_index=status.commit_index,
        last_index=status.last_log_index,
        latest_terms=tuple(response.latest_terms),
        match_index={
            member.node_id: member.match_index for member in response.cluster.members if member.HasField("match_index")
        },
    )


async def watch_queue(board: Board, addresses: Collection[str]) -> None:
    """Publishes the first few pending orders on the board, as "queue"."""
    async with contextlib.aclosing(ClusterChannel(list(addresses))) as channel:
        stub = order_queue_pb2_grpc.OrderQueueServiceStub(channel)  # type: ignore[arg-type]
        request = order_queue_pb2.ListPendingOrdersRequest(max_orders=QUEUE_SHOWN)
        while True:
            try:
                response = await stub.ListPendingOrders(request, timeout=1)
            except ServiceError:
                board.put("queue", None)
            else:
                board.put("queue", _queue(response))
            await asyncio.sleep(SAMPLE_INTERVAL_S)


def _queue(response: order_queue_pb2.ListPendingOrdersResponse) -> dict[str, Any]:
    return {
        "pending": response.pending,
        "ended": response.ended,
        "orders": [
            {"id": order.order_id, "books": order.books, "position": order.position, "claimed": order.claimed}
            for order in response.orders
        ],
    }
