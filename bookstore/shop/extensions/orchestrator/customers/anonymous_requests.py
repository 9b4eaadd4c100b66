"""The requests of a visitor who has only an order number and its contact. Anybody can guess a number.

No result, error or duration may reveal whether the order exists, or whether the contact is its own.
"""

import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from bookstore.shop.extensions.orchestrator.customers.customer_requests import CustomerRequests
from bookstore.shop.rules.phones import has_phone
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Statement
from orchestrator.model.problems import ComponentUnavailable, OrderNotFound
from orchestrator.web.rate_limit import RateLimit
from utils.domain.mailbox import mailbox
from utils.domain.order_number import order_number
from utils.observe.logging import get_logger

log = get_logger()

# Emails the acknowledgement of a statement about an order number, with its time. If the last argument is True, the
# owner gets the statement instead. It must not wait for the mail server.
Acknowledge = Callable[[str, Statement, int, bool], None]

# A request takes a multiple of this time, which is far longer than a write to the queue's log.
STEP_S: Final = 0.5
_UNUSED_NUMBER: Final = order_number(10**16)
# Each is a burst, and the seconds until one more message is allowed.
PER_MAILBOX: Final = (3, 8 * 3600)
# This protects the reputation of the shop's mail account from a sender who has many addresses.
IN_TOTAL: Final = (20, 600)


class AcknowledgementLimit:
    """Limits the acknowledgements that match no order. Anybody can have one sent to any address. Thread-safe."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._per_mailbox, self._in_total = RateLimit(*PER_MAILBOX, clock=clock), RateLimit(*IN_TOTAL, clock=clock)

    def allows(self, email: str) -> bool:
        # Many providers ignore case, dots and a suffix after a plus sign.
        name, _, domain = (mailbox(email) or "").lower().partition("@")
        return self._per_mailbox.allows(re.sub(r"\+.*|\.", "", name) + "@" + domain) and self._in_total.allows("")


class AnonymousRequests:
    def __init__(
        self,
        requests: CustomerRequests,
        sleep: Callable[[float], object] = time.sleep,
        acknowledge: Acknowledge | None = None,
    ) -> None:
        self._requests, self._sleep, self._acknowledge = requests, sleep, acknowledge
        self._limit = AcknowledgementLimit(time.monotonic)

    def send_link(self, number: str, email: str) -> None:
        """Emails the order's link if the address is the order's. Raises ComponentUnavailable."""
        # Only a match is written to the queue, so a failure of that write must stay hidden.
        with self._uniform(), suppress(ComponentUnavailable, OrderNotFound):
            if (record := self._requests.find(number)) and self._is_contact(record, email):
                self._requests.send_link(record.order_id)

    def withdraw(self, number: str, statement: Statement, phone: str, at_ms: int) -> None:
        """Records the withdrawal if the order exists, as unverified unless the address or `phone` is the order's.

        The queue acknowledges a verified withdrawal. Any other is acknowledged from here, because an order that does
        not exist has no outbox, and the message must not differ.

        Raises ComponentUnavailable, also if only the write fails: a customer must never rely on a lost withdrawal.
        """
        with self._uniform():
            is_verified = is_unrecorded = False
            with suppress(OrderNotFound):
                if record := self._requests.find(number):
                    is_verified = self._is_contact(record, statement.email, phone)
                    _, recorded = self._requests.withdraw(record.order_id, statement, is_verified=is_verified)
                    is_unrecorded = recorded is None
            # A verified withdrawal counts too, or the messages that are left would reveal that it was verified.
            is_allowed = self._limit.allows(statement.email)
            if self._acknowledge is None or (is_verified and not is_unrecorded):
                return
            if not is_allowed:
                log.warning("an unverified withdrawal is not acknowledged, because there have been too many")
                return
            # The sender is not told that the order has too many withdrawals, so the owner must get this one.
            for is_for_owner in (False, True) if is_unrecorded else (False,):
                self._acknowledge(number, statement, at_ms, is_for_owner)

    def _is_contact(self, record: ShopRecord, email: str, phone: str = "") -> bool:
        if (delivery := self._requests.delivery_of(record)) is None:
            return False
        own = mailbox(delivery.customer.contact)
        return own.lower() == (mailbox(email) or "").lower() if own else has_phone(delivery, phone)

    @contextmanager
    def _uniform(self) -> Iterator[None]:
        began_at = time.monotonic()
        try:
            # While PostgreSQL is down, the queue finds recent orders, but fails for unknown numbers. Asking for an
            # unknown number first makes every request fail alike.
            self._requests.find(_UNUSED_NUMBER)
            yield
        finally:
            self._sleep(STEP_S - (time.monotonic() - began_at) % STEP_S)
