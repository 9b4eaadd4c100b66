"""The requests of a visitor who has only an order number and its contact. Anybody can guess a number.

No result, error or duration may reveal whether the order exists, or whether the contact is its own.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from orchestrator.model.problems import ComponentUnavailable, OrderNotFound
from orchestrator.status.customer_requests import CustomerRequests
from utils.domain.mailbox import mailbox
from utils.domain.order_number import order_number
from utils.domain.order_record import OrderRecord
from utils.domain.withdrawal import Statement
from utils.verification.phones import has_phone

# A request takes a multiple of this time, which is far longer than a write to the queue's log.
STEP_S: Final = 0.5
_UNUSED_NUMBER: Final = order_number(10**16)


class AnonymousRequests:
    def __init__(self, requests: CustomerRequests, sleep: Callable[[float], object] = time.sleep) -> None:
        self._requests, self._sleep = requests, sleep

    def send_link(self, number: str, email: str) -> None:
        """Emails the order's link if the address is the order's. Raises ComponentUnavailable."""
        # Only a match is written to the queue, so a failure of that write must stay hidden.
        with self._uniform(), suppress(ComponentUnavailable):
            if (record := self._requests.find(number)) and self._is_contact(record, email):
                self._requests.send_link(record.order_id)

    def withdraw(self, number: str, statement: Statement, phone: str = "") -> None:
        """Records the withdrawal if the order exists, as unverified unless the address or `phone` is the order's.

        Raises ComponentUnavailable, also if only the write fails: a customer must never rely on a lost withdrawal.
        """
        with self._uniform():
            if record := self._requests.find(number):
                is_verified = self._is_contact(record, statement.email, phone)
                self._requests.withdraw(record.order_id, statement, is_verified=is_verified)

    def _is_contact(self, record: OrderRecord, email: str, phone: str = "") -> bool:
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
            with suppress(OrderNotFound):
                yield
        finally:
            self._sleep(STEP_S - (time.monotonic() - began_at) % STEP_S)
