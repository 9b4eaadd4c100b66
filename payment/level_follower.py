"""Keeps payment's formats at the shop's active level (order_queue/upgrade_gate.py)."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from utils.cluster.upgrades import CHECK_TIMEOUT_S, active_level
from utils.pb.upgrade_pb2_grpc import UpgradeRelayServiceStub
from utils.retries import repeat
from utils.rpc.channel import StubChannel
from utils.rpc.errors import ServiceError

POLL_S: Final = 10.0
_RETRY_S: Final = 1.0


@dataclass(frozen=True, kw_only=True)
class LevelFollower:
    """Polls the queue through the executors. Both functions may raise ServiceError."""

    executors: StubChannel
    # Returns the level of the formats that payment has written.
    written_level: Callable[[], Awaitable[int]]
    # Starts to write the formats of a level. Idempotent.
    adopt_level: Callable[[int], Awaitable[None]]

    async def run(self) -> None:
        """Continues at the newest level too, because only the polls tell a lost queue without witnesses of a level."""

        async def step() -> float | None:
            is_in_step = await self.poll()
            return None if is_in_step else _RETRY_S

        await repeat("following the format level", step, every_s=POLL_S)

    async def poll(self) -> bool:
        """Returns False if the poll failed, or if the queue is behind payment."""
        relay = UpgradeRelayServiceStub(self.executors)
        try:
            written = await self.written_level()
            active = await active_level(relay, written_level=written, timeout_s=CHECK_TIMEOUT_S) or written
            if active > written:
                await self.adopt_level(active)
        except ServiceError:
            # The old formats stay correct, and `status` reports the service that is down.
            return False
        return active >= written
