"""What a process knows about one peer. The peer's stream writes it. Routing, detours and `up`'s warnings read it."""

import math
from collections.abc import Callable
from dataclasses import dataclass, field

from utils.runtime.delays import Delay


@dataclass
class Health:
    """All times are those of the event loop."""

    # How long the peer takes to respond to a ping.
    delay: Delay
    responded_at: float = -math.inf
    # When the direct link last failed, or None if the peer has responded on it since.
    failed_at: float | None = None
    # True if the latest ping took longer than LATE_S. `on_late` is called for each such ping.
    is_late: bool = False
    on_late: list[Callable[[], None]] = field(default_factory=list)
    # When the peer last refused or timed out a read that any node of its cluster should serve.
    refused_at: float = -math.inf
    # The address of the relay through which calls take a detour, or empty.
    relay: str = ""
    is_comparing_routes: bool = False

    @property
    def is_reachable(self) -> bool:
        """True unless every route is known to have failed."""
        return self.failed_at is None or bool(self.relay)

    @property
    def is_link_suspected(self) -> bool:
        return self.failed_at is not None or self.is_late or bool(self.relay)
