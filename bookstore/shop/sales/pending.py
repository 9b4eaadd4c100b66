"""Orders that two-phase commit has not completed: what each is waiting for, and how the owner ends that wait."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from bookstore.connection import TIMEOUT_S
from bookstore.operation.confirmation import require_confirmation
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, ShopError, is_unknown_method
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.orders import get_order
from utils.clocks.history import WAIVED, unpack
from utils.domain.order_result import OrderState
from utils.domain.reasons import CANCELLED
from utils.pb import stuck_order_pb2 as pb
from utils.pb.order_queue_pb2 import GetOrderRequest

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
    request = pb.CancelOrderRequest(order_id=order_id, operator=operator, wait_ms=int(wait_s * 1_000))
    with _needs_upgraded_queue():
        record = shop.run_for_order(shop.pending.CancelOrder, request, timeout=wait_s + TIMEOUT_S)
    if record.state is not OrderState.PENDING and not is_cancelled(record):
        raise RefusedError(f"order {record.number} was not cancelled, because it has just been {record.state}")
    return record


def is_cancelled(record: ShopRecord) -> bool:
    """Whether the owner ended the order before it was decided."""
    return any(reason.code == CANCELLED.code for reason in record.reasons)


def waive(
    shop: Shop, order_id: str, participant: str, *, operator: str, confirm: str = "", wait_s: float = 0
) -> ShopRecord:
    """Completes a committed order without an added participant that has lost its vote, or that was removed.

    Waits up to `wait_s` for the result. Raises RefusedError for any other participant, and UnconfirmedError unless
    `confirm` is the order's number.
    """
    record = get_order(shop, order_id)
    request = pb.ListWaitsRequest(order_ids=[order_id])
    with _needs_upgraded_queue():
        # A completed order waits too, if the executors' leader changed just after an earlier waiver.
        found = shop.run(shop.pending.ListWaits, request, timeout=TIMEOUT_S).waits
    if not any(participant in wait.waivable for wait in found):
        if any(waiver.endswith(f"{WAIVED}{participant}") for waiver in waivers(record)):
            return record
        state = found[0].text if found else f"It is {record.state}."
        raise RefusedError(
            f"order {record.number} does not wait for a lost vote of {participant}. {state} "
            "Only an added participant that has lost its vote, or that was removed, can be left out of a commit"
        )
    consequence = (
        f"Order {record.number} will be approved, although {participant} has not committed its part. "
        "You must make up for that part yourself. This cannot be undone."
    )
    require_confirmation(confirm, name=record.number, consequence=consequence)
    waiver = pb.WaiveRequest(order_id=order_id, operator=operator, participant=participant)
    shop.run(shop.pending.WaiveAcknowledgement, waiver, timeout=TIMEOUT_S)
    result = GetOrderRequest(order_id=order_id, wait_ms=int(wait_s * 1_000), with_delivery=True)
    return shop.run_for_order(shop.queue.GetOrder, result, timeout=wait_s + TIMEOUT_S)


def waivers(record: ShopRecord) -> list[str]:
    """Returns the order's events such as "ada waived the acknowledgement of loyalty"."""
    return [event.name for event in map(unpack, record.history) if WAIVED in event.name]


@contextlib.contextmanager
def _needs_upgraded_queue() -> Iterator[None]:
    try:
        yield
    except ShopError as error:
        if not is_unknown_method(error):
            raise
        raise RefusedError("nothing was changed, because the order queue is not upgraded yet") from error
