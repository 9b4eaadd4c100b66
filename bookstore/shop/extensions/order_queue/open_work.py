"""Indexes of the orders that hold unpaid copies, need a step for their bill, have email waiting, or are withdrawn.

The indexes are derived from the records, so they are not part of a snapshot.
"""

import itertools
from collections.abc import Iterable, Iterator
from typing import Final

from bookstore.shop.rules.billing.bill_steps import BillStep, next_step
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.order import QueuedOrder, UnpaidLimits
from utils.domain.order_result import OrderState

# Each poll scans this many orders of the outbox at most, because a long outage of the mail server can fill it.
_MAILS_SCANNED_MAX: Final = 2_000


class OpenWork:
    """The work that keeps orders in memory, by order id."""

    def __init__(self) -> None:
        self.steps: dict[str, BillStep] = {}
        # For each order, the numbers of the messages that can be sent now.
        self.next_mails: dict[str, tuple[int, ...]] = {}
        self.unpaid: dict[str, QueuedOrder] = {}
        # An unverified withdrawal does not count, because a stranger could then keep every order in memory.
        self._withdrawn: set[str] = set()

    def __contains__(self, order_id: str) -> bool:
        return any(order_id in index for index in (self.steps, self.next_mails, self.unpaid, self._withdrawn))

    def without_work(self, order_ids: Iterable[str]) -> Iterable[str]:
        """Filters lazily and without a Python loop, because nearly all orders may be waiting for the mail server."""
        for index in (self.next_mails, self.steps, self.unpaid, self._withdrawn):
            order_ids = itertools.filterfalse(index.__contains__, order_ids)
        return order_ids

    def track(self, record: ShopRecord) -> None:
        order_id, order, bill = record.order_id, record.order, record.bill
        self.discard(order_id)
        if record.is_withdrawn:
            self._withdrawn.add(order_id)
        if order is None or (order.terms is None and not record.mails):
            return
        if bill is not None and (step := next_step(bill)) is not None:
            self.steps[order_id] = step
        if numbers := _next_mails(record):
            self.next_mails[order_id] = numbers
        if record.state is OrderState.PENDING or (bill is not None and bill.holds_unpaid_copies):
            self.unpaid[order_id] = order

    def discard(self, order_id: str) -> None:
        self._withdrawn.discard(order_id)
        for index in (self.steps, self.next_mails, self.unpaid):
            index.pop(order_id, None)

    def mails(self) -> Iterator[tuple[str, int]]:
        """Yields the order id and number of the oldest messages that can be sent now."""
        oldest = itertools.islice(self.next_mails.items(), _MAILS_SCANNED_MAX)
        return ((order_id, number) for order_id, numbers in oldest for number in numbers)

    def is_next_mail(self, mail: tuple[str, int]) -> bool:
        """Whether the message with this order id and number can be sent now."""
        order_id, number = mail
        return number in self.next_mails.get(order_id, ())

    def exceeds_own_limit(self, order: QueuedOrder, limits: UnpaidLimits) -> bool:
        """Applies `per_contact` to the orders with this order's contact and its client address.

        Anybody can type a customer's contact. If all her orders counted, a refusal would tell a stranger how many
        copies she has ordered, and a stranger's orders could lock her out.
        """
        own = (other for other in self.unpaid.values() if _customer_of(other) == _customer_of(order))
        return order.quantity + sum(other.quantity for other in own) > limits.per_contact

    def exceeded(self, order: QueuedOrder, limits: UnpaidLimits) -> str | None:
        """Returns the name of the limit that this new order would exceed, or None.

        Only the logs of releases up to 1.5 have a `per_contact` that applies here. See `exceeds_own_limit`.
        """
        assert order.terms is not None
        contact = client = total = order.quantity
        for other in self.unpaid.values():
            assert other.terms is not None
            copies = other.quantity
            total += copies
            contact += copies if other.customer_hash == order.customer_hash else 0
            client += copies if other.terms.client_hash == order.terms.client_hash else 0
        counts = {"per_contact": contact, "per_client_address": client, "in_total": total}
        return next((name for name, copies in counts.items() if copies > getattr(limits, name)), None)


def _customer_of(order: QueuedOrder) -> tuple[str, str]:
    assert order.terms is not None
    return order.customer_hash, order.terms.client_hash


def _next_mails(record: ShopRecord) -> tuple[int, ...]:
    """Returns each recipient's oldest waiting message, so that a refund's notice cannot overtake the receipt."""
    first: dict[bool, int] = {}
    for number, mail in enumerate(record.mails):
        if mail.state is MailState.WAITING:
            first.setdefault(mail.kind.is_for_owner, number)
    return tuple(first.values())
