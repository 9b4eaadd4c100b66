"""What stops or endangers the orders, with its remedy. `status`, `up`, `audit` and the Today page all show this."""

import asyncio
import contextlib
import re
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from bookstore.operation import clusters, executor_setups, links, witnesses
from bookstore.operation.clusters import FormatCommand, plain_command
from bookstore.operation.dates import in_utc
from bookstore.operation.probes import confirmed
from utils.cluster.node_status import ask_each
from utils.cluster.upgrades import active_level
from utils.cluster.witnesses import POSTGRES
from utils.domain.order_number import order_number
from utils.pb.introspection_pb2 import GetCountersRequest, GetCountersResponse
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.pb.order_queue_pb2 import GetOrderRequest, ListPendingOrdersRequest
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.pb.stuck_order_pb2 import ListWaitsRequest
from utils.pb.stuck_order_pb2_grpc import PendingOrderServiceStub
from utils.pb.upgrade_pb2_grpc import UpgradeServiceStub
from utils.pb.witness_pb2_grpc import CrossCheckServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import Credentials
from utils.storage.format_levels import NEWEST_LEVEL

# An order normally completes within a second, and within seconds during a failover.
PENDING_MINUTES_MAX: Final = 2
TIMEOUT_S: Final = 2.0
_LISTED_MAX: Final = 128
_ABOUT_AN_ORDER: Final = re.compile(r"Order (?P<id>[0-9a-f]{32})\b")

# It gets a channel to the queue and a timeout in seconds, and returns warnings with their remedies.
QueueCheck = Callable[[StubChannel, FormatCommand, float], Awaitable[list[str]]]


class Advice(NamedTuple):
    text: str
    # The cluster that this is about, if any.
    cluster: str = ""
    # True if the shop takes or completes no order until the owner acts.
    needs_owner: bool = False
    # A name for the problem, if more than the numbers in `text` can change while it lasts.
    topic: str = ""


async def advise(
    addresses: Mapping[str, Sequence[str]],
    command: FormatCommand = plain_command,
    credentials: Credentials | None = None,
    *,
    checks_links: bool = True,
    pings_links: bool = True,
    about_queue: QueueCheck | None = None,
) -> list[Advice]:
    """`addresses` has the nodes of each cluster, by its name in `bookstore cluster`. Returns within a few seconds.

    `about_queue` is one more check of the queue, such as the shop's check of its accounts.
    """
    checks = [_about_cluster(name, nodes, command, credentials) for name, nodes in addresses.items() if nodes]
    if checks_links:
        checks.append(_about_links(addresses, credentials, pings=pings_links))
    async with contextlib.AsyncExitStack() as stack:
        channel = None
        if queue := addresses.get("order_queue"):
            channel = await stack.enter_async_context(contextlib.aclosing(ClusterChannel(queue, credentials)))
            checks += [
                _about_witnesses(channel, command),
                _about_upgrade(channel, command),
                _about_capacity(channel),
                _about_pending_orders(channel),
            ]
            if about_queue:
                checks.append(_from_check(about_queue, channel, command))
        checks.append(_about_executors(addresses.get("order_executor", ()), channel, credentials))
        return [advice for found in await asyncio.gather(*checks) for advice in found]


async def _about_cluster(
    name: str, nodes: Sequence[str], command: FormatCommand, credentials: Credentials | None
) -> list[Advice]:
    try:
        state = await clusters.describe_confirmed(name, nodes, timeout_s=TIMEOUT_S, credentials=credentials)
    except ServiceError:
        # The nodes do not use Raft.
        return await _about_problems(nodes, credentials)
    found = [Advice(text, name, state.has_lost_majority) for text in clusters.advice(state, command)]
    # Unlike `nodes`, the state includes the members that joined later.
    return found + await _about_problems(list(state.addresses.values()), credentials)


async def _about_links(
    addresses: Mapping[str, Sequence[str]], credentials: Credentials | None, *, pings: bool
) -> list[Advice]:
    return [Advice(text, topic="links") for text in await links.faulty_links(addresses, credentials, pings=pings)]


async def _about_problems(nodes: Sequence[str], credentials: Credentials | None) -> list[Advice]:
    async def ask(node: StubChannel) -> GetCountersResponse:
        return await IntrospectionServiceStub(node).GetCounters(GetCountersRequest(), timeout=TIMEOUT_S)

    responses = [it for it in await ask_each(nodes, ask, credentials) if not isinstance(it, ServiceError)]
    found = [Advice(f"{response.node_id} {text}") for response in responses for text in response.problems]
    return found + _about_keys(responses)


def _about_keys(responses: Sequence[GetCountersResponse]) -> list[Advice]:
    """Each node needs every key with which a peer encrypts. A node without any key reports that itself."""
    keys = {it.node_id: it.key_fingerprints for it in responses if it.key_fingerprints}
    writers_by_key: dict[str, list[str]] = {}
    for node in sorted(keys):
        writers_by_key.setdefault(keys[node][0], []).append(node)
    if all(writers_by_key.keys() <= set(known) for known in keys.values()):
        return []
    groups = " and another on ".join(", ".join(writers) for writers in writers_by_key.values())
    text = (
        f"TEXT_KEY has one value on {groups}, so reasons, tracking links and discount codes can be unreadable after a "
        "change of leader. Give every node the same keys (docs/operate/security.md)."
    )
    return [Advice(text)]


async def _about_witnesses(channel: StubChannel, command: FormatCommand) -> list[Advice]:
    verdict = await confirmed(
        lambda: witnesses.ask(CrossCheckServiceStub(channel)),
        is_bad=lambda verdict: verdict.is_open and POSTGRES in verdict.unreachable,
        timeout_s=TIMEOUT_S,
    )
    cause = f' The queue gets the error "{verdict.postgres_error}".' if verdict.postgres_error else ""
    if waiting := witnesses.why_waiting(verdict):
        return [Advice(waiting + cause)]
    if verdict.is_open and POSTGRES in verdict.unreachable:
        text = (
            "The order queue's leader cannot reach PostgreSQL, so new orders are missing from lists and backups."
            f"{cause} If only the leader's network is at fault, try `{command('cluster', 'transfer', 'order_queue')}`."
        )
        return [Advice(text)]
    return [Advice(text, needs_owner=True) for text in witnesses.losses(verdict, command)]


async def _about_upgrade(channel: StubChannel, command: FormatCommand) -> list[Advice]:
    try:
        level = await active_level(UpgradeServiceStub(channel), timeout_s=TIMEOUT_S)
    except ServiceError:
        return []
    if level >= NEWEST_LEVEL:
        return []
    finish = command("upgrade", "finish")
    return [Advice(f"The upgrade is not finished. Once every process runs this release and works, run `{finish}`.")]


async def _about_capacity(channel: StubChannel) -> list[Advice]:
    queue = OrderQueueServiceStub(channel)
    try:
        listed = await queue.ListPendingOrders(ListPendingOrdersRequest(max_orders=1), timeout=TIMEOUT_S)
    except ServiceError:
        return []
    return [Advice(listed.capacity_problem)] if listed.capacity_problem else []


async def _about_pending_orders(channel: StubChannel) -> list[Advice]:
    """Needs only the queue's leader. If there is none, the advice about its cluster says so."""
    queue = OrderQueueServiceStub(channel)
    try:
        listed = await queue.ListPendingOrders(ListPendingOrdersRequest(max_orders=_LISTED_MAX), timeout=TIMEOUT_S)
        if not listed.orders:
            return []
        oldest = min(listed.orders, key=lambda order: order.position)
        record = (await queue.GetOrder(GetOrderRequest(order_id=oldest.order_id), timeout=TIMEOUT_S)).record
    except ServiceError:
        return []
    if time.time() * 1_000 - record.order.accepted_at_ms < PENDING_MINUTES_MAX * 60_000:
        return []
    since = in_utc(record.order.accepted_at_ms)
    text = f"Order {order_number(oldest.position)} has been pending since {since}."
    with contextlib.suppress(ServiceError):
        request = ListWaitsRequest(order_ids=[oldest.order_id])
        for wait in (await PendingOrderServiceStub(channel).ListWaits(request, timeout=TIMEOUT_S)).waits:
            # The advice about failing steps has the details. They change with each retry, unlike this text.
            if not wait.is_failing:
                text += f" {wait.text}"
    return [Advice(text)]


async def _about_executors(
    executors: Sequence[str], queue: StubChannel | None, credentials: Credentials | None
) -> list[Advice]:
    statuses = await executor_setups.read_statuses(executors, credentials)
    if not statuses:
        return []
    leader = max(statuses, key=lambda status: (status.epoch, status.is_leader))
    texts = await asyncio.gather(*(_with_order_number(text, queue) for text in leader.problems))
    failing = [Advice(text, topic="failing steps") for text in texts]
    return [*map(Advice, executor_setups.disagreements(statuses)), *failing]


async def _with_order_number(text: str, queue: StubChannel | None) -> str:
    """The executors call an order by its id. That has to suffice while the queue is unavailable."""
    about = _ABOUT_AN_ORDER.match(text)
    if about is None or queue is None:
        return text
    try:
        response = await OrderQueueServiceStub(queue).GetOrder(GetOrderRequest(order_id=about["id"]), timeout=TIMEOUT_S)
    except ServiceError:
        return text
    number = order_number(response.record.position)
    return f"Order {number} ({about['id']}){text[about.end() :].replace(about['id'], number)}"


async def _from_check(check: QueueCheck, channel: StubChannel, command: FormatCommand) -> list[Advice]:
    return [Advice(text) for text in await check(channel, command, TIMEOUT_S)]
