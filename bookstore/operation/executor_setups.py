"""Names the executors that would execute an order differently from their peers."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from bookstore.operation.clusters import and_list
from utils.pb.order_executor_pb2 import GetExecutorStatusResponse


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
