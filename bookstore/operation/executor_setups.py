"""Reads the executors' setups, and names the nodes that would execute an order differently from their peers."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from bookstore.operation.clusters import and_list
from utils.cluster.node_status import ask_each
from utils.pb.order_executor_pb2 import GetExecutorStatusRequest, GetExecutorStatusResponse
from utils.pb.order_executor_pb2_grpc import OrderExecutorServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import Credentials

_TIMEOUT_S: Final = 2.0


async def read_statuses(
    executors: Sequence[str], credentials: Credentials | None = None
) -> list[GetExecutorStatusResponse]:
    """Returns the status of each node that responds."""

    async def ask(node: StubChannel) -> GetExecutorStatusResponse:
        return await OrderExecutorServiceStub(node).GetExecutorStatus(GetExecutorStatusRequest(), timeout=_TIMEOUT_S)

    return [it for it in await ask_each(executors, ask, credentials) if not isinstance(it, ServiceError)]


async def added_participants(executors: Sequence[str]) -> list[str]:
    """Returns the names that any executor has in PARTICIPANTS."""
    return sorted({name for status in await read_statuses(executors) for name in status.setup.participants})


def disagreements(statuses: Sequence[GetExecutorStatusResponse]) -> Iterator[str]:
    """Yields each difference with its remedy. It skips the nodes of a release that does not report its setup."""
    setups = {status.node_id: status.setup for status in statuses if status.HasField("setup")}
    nodes_by_participants: dict[str, list[str]] = defaultdict(list)
    for node, setup in sorted(setups.items()):
        nodes_by_participants[", ".join(sorted(setup.participants)) or "none"].append(node)
    if len(nodes_by_participants) > 1:
        groups = "; ".join(f"{names} on {and_list(nodes)}" for names, nodes in nodes_by_participants.items())
        yield (
            f"The executors disagree about PARTICIPANTS: {groups}. A participant may miss orders that it would veto. "
            "Restart them with the same value."
        )
    without_shop = sorted(node for node, setup in setups.items() if not setup.has_shop)
    if 0 < len(without_shop) < len(setups):
        yield (
            f"The folder bookstore/shop is missing on {and_list(without_shop)}, but the other executors have it. "
            "An executor without it cannot lead a shop. Run the same program on every node."
        )
