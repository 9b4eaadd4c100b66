"""Keeps payment's formats at the shop's active level (order_queue/upgrade_gate.py)."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from utils.cluster.upgrades import CHECK_TIMEOUT_S, active_level
from utils.pb.upgrade_pb2_grpc import UpgradeRelayServiceStub
from utils.rpc.channel import StubChannel
from utils.rpc.errors import ServiceError
from utils.runtime.retries import repeat

POLL_S: Final = 10.0
_RETRY_S: Final = 1.0


@dataclass(frozen=True, kw_only=True)
class LevelFollower:
    """Polls the queue through the executors."""

    executors: StubChannel
    # Starts to write the formats of a level. Idempotent, and may raise ServiceError.
    adopt_level: Callable[[int], Awaitable[None]]

    async def run(self) -> None:
        async def step() -> float | None:
            return None if await self.poll() else _RETRY_S

        await repeat("following the format level", step, every_s=POLL_S)

    async def poll(self) -> bool:
        """Returns False if the poll failed."""
        try:
            level = await active_level(UpgradeRelayServiceStub(self.executors), timeout_s=CHECK_TIMEOUT_S)
            await self.adopt_level(level)
        except ServiceError:
            # The old formats stay correct, and `status` reports the service that is down.
            return False
        return True
