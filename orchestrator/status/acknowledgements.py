"""Limits the acknowledgements of withdrawals that match no order. Anybody can have one sent to any address."""

import re
from collections.abc import Callable
from typing import Final

from orchestrator.web.rate_limit import RateLimit
from utils.domain.mailbox import mailbox

# Each is a burst, and the seconds until one more message is allowed.
PER_MAILBOX: Final = (3, 8 * 3600)
# This protects the reputation of the shop's mail account from a sender who has many addresses.
IN_TOTAL: Final = (20, 600)


class AcknowledgementLimit:
    """Thread-safe."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._per_mailbox, self._in_total = RateLimit(*PER_MAILBOX, clock=clock), RateLimit(*IN_TOTAL, clock=clock)

    def allows(self, email: str) -> bool:
        # Many providers ignore case, dots and a suffix after a plus sign.
        name, _, domain = (mailbox(email) or "").lower().partition("@")
        return self._per_mailbox.allows(re.sub(r"\+.*|\.", "", name) + "@" + domain) and self._in_total.allows("")
