"""Compares the replicas of each cluster by their digests at one log index, without writing to the log.

A node keeps no earlier states, so all nodes are asked for an index that none has passed yet. If one has passed it when
the request arrives, the next attempt looks further ahead. If the log ends before it, the nodes use its last index.

| a node | the audit |
|---|---|
| is down, hangs or fails | notes it as not checked, and compares the others |
| lags, is partitioned, or is back without its data | does the same, unless the node catches up within WAIT_MS |
| runs another version than its peers | compares it only with nodes of that version |
| has the data of another founding | does not check the cluster. The advice names the nodes and the remedy. |
| loses its leadership | is unaffected, because an applied entry is final |
| differs from a majority | reports a mismatch, with the node and the remedy |
| differs, and no majority agrees | reports a mismatch, and blames no node |

A node stops hashing if the audit disconnects.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from bookstore.operation import clusters
from bookstore.operation.clusters import and_list
from utils.cluster.node_status import ask_each
from utils.pb.digest_pb2 import GetDigestRequest, GetDigestResponse
from utils.pb.digest_pb2_grpc import DigestServiceStub
from utils.pb.raft_pb2 import GetRaftStatusRequest, GetRaftStatusResponse
from utils.pb.raft_pb2_grpc import RaftServiceStub
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable, Unimplemented

WAIT_MS: Final = 2_000
_STATUS_TIMEOUT_S: Final = 2.0
_DIGEST_TIMEOUT_S: Final = 180.0
# How many entries each attempt looks ahead. The first suits an idle cluster.
_MARGINS: Final = (0, 4, 16, 64, 256, 1_024) * 2
_RUNBOOK: Final = "docs/operate/runbook.md#replicas-that-differ"


@dataclass
class ReplicaComparison:
    # The number of replicas that were compared with at least one other.
    replicas: int = 0
    mismatches: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


async def compare(addresses: Mapping[str, Sequence[str]]) -> ReplicaComparison:
    """`addresses` has the nodes of each cluster, by its name. The clusters take turns, because they may share CPUs."""
    found = ReplicaComparison()
    for name, nodes in addresses.items():
        try:
            await _ClusterComparison(name, found).run(nodes)
        except ServiceError as error:
            found.notes.append(f"Not checked: the replicas of {name} ({error.message}).")
    return found


class _ClusterComparison:
    """The comparison of one cluster, which adds its results to `found`."""

    def __init__(self, name: str, found: ReplicaComparison) -> None:
        self._name = name
        self._found = found
        self._size = 0
        self._uses_etcd = False
        # The nodes that are still part of the comparison.
        self._channels: dict[str, Channel] = {}

    async def run(self, addresses: Sequence[str]) -> None:
        async with contextlib.AsyncExitStack() as stack:
            for node, address in (await self._find_nodes(addresses)).items():
                self._channels[node] = await stack.enter_async_context(contextlib.aclosing(Channel(address)))
            for margin in _MARGINS:
                if (digests := await self._attempt(margin)) is not None:
                    self._compare(digests)
                    return
        self._skip_cluster("they did not meet at one log index; run the audit again")

    async def _find_nodes(self, addresses: Sequence[str]) -> dict[str, str]:
        """Returns the addresses of the replicas that respond, by node id."""
        try:
            state = await clusters.describe_confirmed(self._name, addresses, timeout_s=_STATUS_TIMEOUT_S)
        except Unimplemented:
            return await self._find_nodes_without_raft(addresses)
        if not state.nodes:
            if len(addresses) > 1:
                self._skip_cluster("no node responds")
            return {}
        if len(state.foundings) > 1:
            self._skip_cluster("they have the data of different clusters")
            return {}
        self._size = len(state.voters)
        for node in state.unresponsive:
            self._skip(node, "it does not respond")
        return {node: state.addresses[node] for node in state.voters if node in state.addresses}

    async def _find_nodes_without_raft(self, addresses: Sequence[str]) -> dict[str, str]:
        statuses = await ask_each(addresses, _status)
        if any(isinstance(status, Unimplemented) for status in statuses):
            # A single payment service and executors that use Bully have no replicas.
            return {}
        self._size, self._uses_etcd = len(addresses), True
        nodes = {}
        for address, status in zip(addresses, statuses, strict=True):
            if isinstance(status, ServiceError):
                self._skip(f"{self._name} at {address}", "it does not respond")
            else:
                nodes[status.node_id] = address
        return nodes

    async def _attempt(self, margin: int) -> dict[str, GetDigestResponse] | None:
        """Returns digests of one index by node id, or None if the nodes have missed each other."""
        applied = max(await asyncio.gather(*map(self._last_applied, self._channels)), default=0)
        request = GetDigestRequest(index=applied + margin, index_min=applied, wait_ms=WAIT_MS)
        digests = {}
        async with asyncio.TaskGroup() as group:
            calls = [group.create_task(self._digest(node, request)) for node in self._channels]
            for next_call in asyncio.as_completed(calls):
                node, response = await next_call
                if response is None:
                    continue
                if response.index > request.index:
                    for call in calls:
                        call.cancel()
                    return None
                digests[node] = response
        return digests if len({it.index for it in digests.values()}) <= 1 else None

    async def _last_applied(self, node: str) -> int:
        try:
            return (await _status(self._channels[node])).last_applied
        except ServiceError as error:
            self._skip(node, error.message)
            return 0

    async def _digest(self, node: str, request: GetDigestRequest) -> tuple[str, GetDigestResponse | None]:
        try:
            response = await DigestServiceStub(self._channels[node]).GetDigest(request, timeout=_DIGEST_TIMEOUT_S)
        except ServiceError as error:
            self._skip(node, error.message)
            return node, None
        if response.index < request.index_min:
            self._skip(node, "it has not caught up")
            return node, None
        return node, response

    def _compare(self, digests: Mapping[str, GetDigestResponse]) -> None:
        by_version: dict[str, dict[str, GetDigestResponse]] = defaultdict(dict)
        for node in sorted(digests):
            by_version[digests[node].version][node] = digests[node]
        for comparable in by_version.values():
            if len(comparable) > 1:
                self._found.replicas += len(comparable)
                self._report_differences(comparable)
            elif self._size > 1:
                self._skip(next(iter(comparable)), "no peer of the same version is available")

    def _report_differences(self, digests: Mapping[str, GetDigestResponse]) -> None:
        groups: dict[bytes, list[str]] = defaultdict(list)
        for node, response in digests.items():
            groups[response.digest].append(node)
        if len(groups) == 1:
            return
        (index,) = {response.index for response in digests.values()}
        largest = max(groups.values(), key=len)
        if 2 * len(largest) <= self._size:
            self._found.mismatches.append(
                f"The replicas of {self._name} differ at log index {index:,}, and no majority agrees: "
                f"{'; '.join(map(and_list, groups.values()))}. Run the audit again once every node is up and has the "
                f"same version. If there is still no majority, restore a backup ({_RUNBOOK})."
            )
            return
        remedy = "Move its data directory aside and restart it, so that it copies the data of its peers"
        if self._uses_etcd:
            remedy = "Restart it, so that it loads the data from etcd"
        self._found.mismatches += [
            f"The replica of {node} differs from {and_list(largest)} at log index {index:,}. {remedy} ({_RUNBOOK})."
            for node in digests
            if node not in largest
        ]

    def _skip(self, node: str, why: str) -> None:
        self._channels.pop(node, None)
        self._found.notes.append(f"Not checked: the replica of {node} ({why}).")

    def _skip_cluster(self, why: str) -> None:
        self._found.notes.append(f"Not checked: the replicas of {self._name} ({why}).")


async def _status(node: StubChannel) -> GetRaftStatusResponse:
    """Tries twice, so that one missed probe leaves no replica unchecked."""
    stub = RaftServiceStub(node)
    with contextlib.suppress(Unavailable, DeadlineExceeded):
        return await stub.GetRaftStatus(GetRaftStatusRequest(), timeout=_STATUS_TIMEOUT_S)
    return await stub.GetRaftStatus(GetRaftStatusRequest(), timeout=_STATUS_TIMEOUT_S)
