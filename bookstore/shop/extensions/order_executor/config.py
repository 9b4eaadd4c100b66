"""Settings of the shop's background work."""

from dataclasses import dataclass
from typing import Final

from utils.config import variable

# Refunds and bills are rare, so their long polls wait longer at the queue than the one for orders.
REFUND_POLL_WAIT_S: Final = 5.0


@dataclass(frozen=True, kw_only=True)
class BillsConfig:
    # How often the leader asks the payment provider for failed refunds, disputes and other events.
    provider_events_interval_s: float = variable(
        "PROVIDER_EVENTS_INTERVAL_S", default=3_600.0, minimum=0.05, maximum=86_400
    )
