"""Orders that two-phase commit has not completed: what each is waiting for, and how the owner ends that wait."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from bookstore.operation import stuck_orders
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, ShopError, is_unknown_method
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import get_order
from utils.domain.order_result import OrderState
from utils.pb import stuck_order_pb2 as pb

# A rejected order keeps no address, and has never had an email.
NO_EMAIL: Final = "The customer sees this on the order's page, and gets no email."
_ORDERS_PER_CALL: Final = 100
_WAITS_TIMEOUT_S: Final = 3.0


class Wait(NamedTuple):
    """What a pending order is waiting for. `text` has whole sentences."""

    text: str
    # True if the order can no longer be cancelled.
    is_decided: bool = False
    # The participants for which `waive` succeeds.
    waivable: tuple[str, ...] = ()


_UNKNOWN: Final = Wait("What it waits for is unknown, because the order queue did not say.")


def waits(shop: Shop, records: Sequence[ShopRecord]) -> dict[str, Wait]:
    """Returns the wait of each of up to 100 orders that is still pending, by its id. Raises no ShopError."""
    order_ids = [record.order_id for record in records if record.state is OrderState.PENDING]
    if not order_ids:
        return {}
    try:
        response = shop.run(shop.pending.ListWaits, pb.ListWaitsRequest(order_ids=order_ids), timeout=_WAITS_TIMEOUT_S)
    except ShopError:
        return dict.fromkeys(order_ids, _UNKNOWN)
    return {wait.order_id: Wait(wait.text, wait.is_decided, tuple(wait.waivable)) for wait in response.waits}


def with_waits(shop: Shop, records: Iterable[ShopRecord]) -> Iterator[tuple[ShopRecord, Wait | None]]:
    """Yields each order with its wait, or with None if it is completed. Neighbouring pending orders share one call."""
    for is_pending, neighbours in itertools.groupby(records, lambda record: record.state is OrderState.PENDING):
        while batch := list(itertools.islice(neighbours, _ORDERS_PER_CALL if is_pending else 1)):
            found = waits(shop, batch)
            yield from ((record, found.get(record.order_id)) for record in batch)


def cancel(shop: Shop, order_id: str, *, operator: str, wait_s: float = 0) -> ShopRecord:
    """Rejects an undecided order, and waits up to `wait_s` for that result. The participants then release its holds.

    Idempotent. Raises RefusedError if the order's own decision came first.
    """
    with _needs_upgraded_queue():
        return stuck_orders.cancel(shop, order_id, shop.record_of, operator=operator, wait_s=wait_s)


def waive(
    shop: Shop, order_id: str, participant: str, *, operator: str, confirm: str = "", wait_s: float = 0
) -> ShopRecord:
    """Completes a committed order without an added participant that has lost its vote, or that was removed.

    Waits up to `wait_s` for the result. Raises RefusedError for any other participant, and UnconfirmedError unless
    `confirm` is the order's number.
    """
    record = get_order(shop, order_id)
    with _needs_upgraded_queue():
        found = stuck_orders.waits_of(shop, order_id)
    if stuck_orders.confirm_waiver(record, found, participant, confirm):
        return shop.record_of(stuck_orders.waive(shop, order_id, participant, operator=operator, wait_s=wait_s))
    return record


@contextlib.contextmanager
def _needs_upgraded_queue() -> Iterator[None]:
    try:
        yield
    except ShopError as error:
        if not is_unknown_method(error):
            raise
        raise RefusedError("nothing was changed, because the order queue is not upgraded yet") from error
