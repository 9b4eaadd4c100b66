"""Decides whether an order's books may leave. Every slip, and every mark as ready, shipped or collected, needs this.

| what happens | the result |
|---|---|
| Stripe does not confirm a card payment (payment_check.py). | The order stays, unless the owner confirms its number. |
| A test card has paid, and the shop's address is not on loopback. | The order stays. The owner refunds it. |
| A test card has paid, and the settings cannot be read. | The order stays until they can. |
| The shop is catching up after a restore. | The order may have left. The owner confirms its number to record that. |
| The database is down, or its address is not given. | The same, but only if the shop was ever restored. |

An override is recorded with the operator's name, so the order's history shows it.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from bookstore.operation.confirmation import require_confirmation
from bookstore.shop.catching_up import packing_obstacle
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, RefusedError, ShopError
from bookstore.shop.fulfilment.payment_check import unconfirmed_payments
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.order_facts import is_held_for_test_card, sandbox_warning
from bookstore.shop.storage import read_stored_settings

_OVERRIDING: Final = ", overriding the payment check"
# The queue refuses a longer name.
_OPERATOR_LENGTH_MAX: Final = 100


@dataclass(frozen=True)
class Clearance:
    """The causes that keep orders in the shop, by order id. The owner can override only those in `doubts`.

    `catching_up` is a cause that applies to all orders, and each then needs the owner's confirmation.
    """

    refusals: Mapping[str, str]
    doubts: Mapping[str, str]
    catching_up: str = ""

    def obstacle(self, record: ShopRecord) -> str:
        """Returns "" if the order may leave with its batch."""
        if self.catching_up and not record.is_sent:
            return f"it may have left already, because {self.catching_up}"
        if doubt := self.doubts.get(record.order_id):
            return f"{doubt}. To override this check, mark the order by itself"
        return self.refusals.get(record.order_id, "")


def check_clearance(shop: Shop, records: Iterable[ShopRecord]) -> Clearance:
    """Checks those of the orders that have not left the shop."""
    leaving = [record for record in records if not record.is_sent]
    refusals = _test_card_refusals(shop, leaving)
    doubts = unconfirmed_payments(shop, [record for record in leaving if record.order_id not in refusals])
    return Clearance(refusals=refusals, doubts=doubts, catching_up=packing_obstacle(shop) if leaving else "")


def require_clearance(shop: Shop, record: ShopRecord, *, operator: str, confirm: str) -> str:
    """Checks one order, and returns the operator to record with its mark.

    Raises RefusedError. That is an UnconfirmedError if the order's number in `confirm` would override the check.
    """
    clearance = check_clearance(shop, [record])
    if refusal := clearance.refusals.get(record.order_id):
        raise RefusedError(f"order {record.number} must stay in the shop: {refusal}")
    consequences = []
    if clearance.catching_up:
        consequences.append(
            f"Order {record.number} may have left already, because {clearance.catching_up}. "
            "Mark it now only to record what you have done already."
        )
    if doubt := clearance.doubts.get(record.order_id):
        consequences.append(
            f"Order {record.number} should stay in the shop: {doubt}. If you go ahead, you may lose both the books and "
            "the money, so first look for refunds and disputes of this payment in Stripe's dashboard."
        )
    if consequences:
        require_confirmation(confirm, name=record.number, consequence=" ".join(consequences))
    return operator[: _OPERATOR_LENGTH_MAX - len(_OVERRIDING)] + _OVERRIDING if doubt else operator


def _test_card_refusals(shop: Shop, records: Sequence[ShopRecord]) -> dict[str, str]:
    """Only these orders need the settings, so that others can be packed while the database is down."""
    paid = [record for record in records if sandbox_warning(record)]
    if not paid:
        return {}
    cause = "a test card paid it in Stripe's sandbox, and only a trial shop on localhost ships such an order"
    try:
        settings = read_stored_settings(shop).settings
    except ShopError as error:
        remedy = "Give the database with --database-nodes" if isinstance(error, NotConfiguredError) else "Try again"
        return {record.order_id: f"{cause}. The shop's address cannot be read. {remedy}" for record in paid}
    return {record.order_id: f"{cause}. Refund it" for record in paid if is_held_for_test_card(record, settings)}
