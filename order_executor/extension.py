"""What the shop adds to the executors (utils/extensions.py)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from order_executor.failing_steps import FailingSteps
from order_executor.ports import BackgroundWork
from utils.domain.order import QueuedOrder
from utils.extensions import SHOP_IS_MISSING
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.two_phase_commit.io.participant_service import Participant


@dataclass(frozen=True, kw_only=True)
class Neighbours:
    """The services that an executor calls. A new channel to one of them needs `origin`, to get around faulty links."""

    queue: ClusterChannel
    participants: Mapping[str, Participant]
    payment_nodes: Sequence[str]
    origin: Origin


class Extension:
    def why_refused(self, order: QueuedOrder) -> str:
        """Returns why the executors must set this order aside instead of deciding it, or ""."""
        if order.terms is None:
            return ""
        # The payment service only simulates, so a commit would approve the order without anybody paying for it.
        return f"the order has a bill that nobody would collect, because {SHOP_IS_MISSING}"

    def background_work(self, neighbours: Neighbours, failing: FailingSteps) -> Sequence[BackgroundWork]:
        """Returns what the leader runs beside two-phase commit. It is called once, and serves all epochs."""
        return ()

    async def close(self) -> None:
        """Closes the channels that `background_work` has opened."""
