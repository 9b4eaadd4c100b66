"""Finds the links between running nodes that are dead, silent or slow, and the nodes that are slow themselves.

A link is blamed only if both of its ends respond promptly to this process while it fails. So a node that is down or
short of CPU time does not look like a network fault.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from babel.lists import format_list

from utils.pb import links_pb2 as pb
from utils.pb.links_pb2_grpc import LinkServiceStub
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.detours import responds
from utils.rpc.errors import ServiceError
from utils.rpc.stream import LATE_S
from utils.rpc.transport import Credentials

_TIMEOUT_S: Final = 2.0
# This must exceed both waits of a node's second check: for its old connection, and for the link (utils/rpc/links.py).
_SECOND_TIMEOUT_S: Final = 3.0
# Any process is late now and then, so only a series of late responses is reported.
_LATE_PINGS_MIN: Final = 4


class _Node(NamedTuple):
    channel: Channel
    report: pb.CheckLinksResponse

    @property
    def addresses(self) -> set[str]:
        return {self.channel.address, self.report.address}


async def faulty_links(
    clusters: Mapping[str, Sequence[str]], credentials: Credentials | None = None, *, pings: bool = True
) -> list[str]:
    """`clusters` has the addresses of each cluster's nodes. Returns full sentences, within a few seconds.

    Without `pings`, only the links that the nodes already suspect are checked.
    """
    async with contextlib.AsyncExitStack() as stack:
        channels = [Channel(address, credentials) for address in chain.from_iterable(clusters.values())]
        for channel in channels:
            stack.push_async_callback(channel.close)
        request = pb.CheckLinksRequest(without_pings=not pings)
        reports = await asyncio.gather(*(_check(channel, request) for channel in channels))
        nodes = [_Node(channel, report) for channel, report in zip(channels, reports, strict=True) if report.node_id]
        confirming = asyncio.gather(*(_unreachable_from(node, nodes) for node in nodes))
        confirmed, slow = await asyncio.gather(confirming, _slow_nodes(nodes))
    callees_of: dict[str, set[str]] = defaultdict(set)
    for node, callees in zip(nodes, confirmed, strict=True):
        callees_of[node.report.node_id].update(callees)
        # The orchestrator serves no gRPC, so only its callees can report its links.
        for caller in node.report.detoured_callers:
            callees_of[caller].add(node.report.node_id)
    remedy = "Check its CPU, its memory and its network."
    return _sentences(callees_of) + [f"{name} responds slowly, which may delay orders. {remedy}" for name in slow]


async def _slow_nodes(nodes: Sequence[_Node]) -> list[str]:
    """Returns the nodes that are late each time while most others are prompt. A busy machine delays them all."""
    suspects = {node.report.node_id for node in nodes}
    for _ in range(_LATE_PINGS_MIN):
        results = await asyncio.gather(*(_is_late(node) for node in nodes))
        late = {node.report.node_id for node, is_late in zip(nodes, results, strict=True) if is_late}
        suspects &= late
        if not suspects or 2 * len(late) >= len(nodes):
            return []
    return sorted(suspects)


async def _is_late(node: _Node) -> bool:
    # A throttled process runs in bursts, so a ping right after its last response would find it running.
    await asyncio.sleep(LATE_S / 5)
    loop = asyncio.get_running_loop()
    sent_at = loop.time()
    return await responds(node.channel.peer, _TIMEOUT_S / 2) and loop.time() - sent_at > LATE_S


async def _check(channel: StubChannel, request: pb.CheckLinksRequest) -> pb.CheckLinksResponse:
    """The response is empty if the node is down."""
    timeout_s = _SECOND_TIMEOUT_S if request.suspects else _TIMEOUT_S
    try:
        return await LinkServiceStub(channel).CheckLinks(request, timeout=timeout_s)
    except ServiceError:
        return pb.CheckLinksResponse()


async def _unreachable_from(caller: _Node, nodes: Sequence[_Node]) -> list[str]:
    """Has the caller try its late links again, and returns the names of the nodes that it still cannot reach."""
    suspects: dict[str, _Node] = {}
    for node in nodes:
        suspects |= {address: node for address in caller.report.unreachable if address in node.addresses}
    # The second check may open new connections, which would only add to the load of a busy machine.
    if not suspects or not await responds(caller.channel.peer, LATE_S / 2):
        return []
    async with asyncio.TaskGroup() as tasks:
        check = tasks.create_task(_check(caller.channel, pb.CheckLinksRequest(suspects=suspects)))
        caller_is_prompt = tasks.create_task(_is_prompt_during(check, caller))
        is_prompt = {address: tasks.create_task(_is_prompt_during(check, node)) for address, node in suspects.items()}
    if not caller_is_prompt.result():
        return []
    return [suspects[address].report.node_id for address in check.result().unreachable if is_prompt[address].result()]


async def _is_prompt_during(check: asyncio.Task[pb.CheckLinksResponse], node: _Node) -> bool:
    while await responds(node.channel.peer, LATE_S / 2):
        if check.done():
            return True
        await asyncio.wait([check], timeout=LATE_S / 2)
    return False


def _sentences(callees_of: Mapping[str, set[str]]) -> list[str]:
    """Names each link once. A node with several faulty links gets one sentence, because it is the likely cause."""
    others: dict[str, set[str]] = defaultdict(set)
    for caller, callees in callees_of.items():
        for callee in callees:
            others[caller].add(callee)
            others[callee].add(caller)
    sentences = []
    while any(others.values()):
        node = max(sorted(others), key=lambda name: len(others[name]))
        far_ends = sorted(others.pop(node))
        for far_end in far_ends:
            others[far_end].discard(node)
        sentences.append(
            f"The network from {node} to {format_list(far_ends, locale='en_GB')} is down or slow, although these "
            "processes run. Orders may wait unless another node reaches both ends. Check firewalls, routes and DNS."
        )
    return sentences
