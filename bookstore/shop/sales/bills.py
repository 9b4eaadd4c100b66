"""Records what the owner knows about a bill: a payment, a cancellation, a refund made by hand, a settled notice.

Every operation is idempotent, and raises RefusedError if the order has no bill or its bill does not allow the change.
"""

from collections.abc import Collection

from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.sales.orders import get_order
from utils.domain import spelling
from utils.domain.bill import Bill
from utils.domain.bill_events import Cancel, OwnerRequest, Received, Release, Repaid
from utils.domain.order_record import OrderRecord, OrderState
from utils.i18n.money_text import parse_amount
from utils.pb.billing_pb2 import ChangeBillRequest
from utils.rpc.mirror import event_to_proto


def record_payment(shop: Shop, order_id: str, amount: str, *, operator: str, wait_s: float = 0) -> OrderRecord:
    """Records the total received so far, such as "12.50", in the order's currency.

    Only the exact amount pays the bill, so check the returned bill. Money for a cancelled order becomes a refund, and
    `wait_s` is how long to wait until that refund is owed.
    """
    record = get_order(shop, order_id)
    require_bill(record)
    return change_bill(shop, order_id, Received(amount_in_currency_of(record, amount)), operator, wait_s)


def cancel_order(shop: Shop, order_id: str, *, operator: str, wait_s: float = 0) -> OrderRecord:
    """Cancels an unpaid order, and waits up to `wait_s` until its copies are back. Money that arrived is refunded."""
    require_bill(get_order(shop, order_id))
    return change_bill(shop, order_id, Cancel(), operator, wait_s)


def confirm_refunds(shop: Shop, order_id: str, refund_ids: Collection[str], *, operator: str) -> OrderRecord:
    """Records that the owner has returned the money of these owed refunds by hand."""
    return change_bill(shop, order_id, Repaid(tuple(refund_ids)), operator)


def release_notices(shop: Shop, order_id: str, keys: Collection[str], *, operator: str) -> OrderRecord:
    """Records that the owner has dealt with these notices. Any other notice still holds the order."""
    return change_bill(shop, order_id, Release(tuple(keys)), operator)


def change_bill(shop: Shop, order_id: str, event: OwnerRequest, operator: str, wait_s: float = 0) -> OrderRecord:
    request = ChangeBillRequest(
        order_id=order_id, event=event_to_proto(event), operator=operator, wait_ms=max(0, int(wait_s * 1_000))
    )
    return shop.run_for_order(shop.bills.ChangeBill, request, timeout=wait_s + TIMEOUT_S)


def require_bill(record: OrderRecord) -> Bill:
    """Raises RefusedError, with the reason why the order has no bill."""
    if record.bill is not None:
        return record.bill
    if record.state is OrderState.APPROVED:
        cause = "its payment was simulated, so it can only be refunded as a whole"
    else:
        cause = f"it is {record.state}"
    raise RefusedError(f"order {record.order_id} has no bill: {cause}")


def amount_in_currency_of(record: OrderRecord, amount: str) -> int:
    try:
        return parse_amount(spelling.code(amount), record.currency)
    except ValueError as error:
        raise InvalidInputError(f"{amount!r} cannot be read: {error}", argument="amount") from None
