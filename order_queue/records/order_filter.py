"""Which orders a list includes. record_search.py has the same conditions in SQL."""

import msgspec

from utils.domain import spelling
from utils.domain.bill import REVIEW, BillState
from utils.domain.lab_orders import is_lab_order
from utils.domain.mail import MailState
from utils.domain.order_record import OrderRecord
from utils.domain.outbox import undelivered


class OrderFilter(msgspec.Struct, frozen=True):
    """Matches orders whose position is above `after`. The other fields, if set, narrow the match further.

    ListOrdersRequest in utils/pb/fulfilment.proto explains the fields.
    """

    after: int = 0
    to_be_sent: bool = False
    packing_list: str = ""
    bill_states: list[str] = []
    # See `QueueMachine.test_below`.
    test_below: int = 0
    newest_first: bool = False
    before: int = 0
    status: str = ""
    is_sent: bool = False
    placed_from_ms: int = 0
    placed_before_ms: int = 0
    # Normalized with `spelling.key`.
    title_part: str = ""
    id_prefix: str = ""
    customer_hash: str = ""
    or_with_address: bool = False
    due_before_ms: int = 0
    needs_attention: bool = False
    needs_review: bool = False
    has_waiting_mail: bool = False
    from_lab: bool | None = None

    def includes(self, record: OrderRecord) -> bool:
        order, bill = record.order, record.bill
        placed_ms, customer_hash = (order.accepted_at_ms, order.customer_hash) if order else (0, "")
        due_at_ms = bill.due_at_ms if bill and status_of(record) == "unpaid" else self.due_before_ms
        is_from_lab = is_lab_order(order)
        return (
            record.position > self.after
            and (not self.before or record.position < self.before)
            and self.from_lab in (None, is_from_lab)
            and (not self.to_be_sent or (record.is_to_be_sent and not is_from_lab))
            and (not self.packing_list or record.packing_list == self.packing_list)
            and (not self.bill_states or (bill is not None and bill.state in self.bill_states))
            and (not self.status or status_of(record) == self.status)
            and (not self.is_sent or record.is_sent)
            and placed_ms >= self.placed_from_ms
            and (not self.placed_before_ms or 0 < placed_ms < self.placed_before_ms)
            and (not self.title_part or self.title_part in titles_of(record))
            and record.order_id.startswith(self.id_prefix)
            and (self.customer_hash in ("", customer_hash) or (self.or_with_address and record.delivery != b""))
            and (not self.due_before_ms or due_at_ms < self.due_before_ms)
            and (not self.needs_attention or needs_attention(record))
            and (not self.needs_review or needs_review(record))
            and (not self.has_waiting_mail or has_waiting_mail(record))
        )


def status_of(record: OrderRecord) -> str:
    """The order's state for the owner, to whom an order with a bill is approved only once it is paid."""
    if record.bill is None or record.bill.is_paid:
        return record.state.value
    return "lapsed" if record.bill.closing else "unpaid"


def titles_of(record: OrderRecord) -> str:
    """The normalized titles, separated by spaces. A normalized search has no space, so it never spans two titles."""
    return " ".join(spelling.key(item.display_title) for item in (record.order.items if record.order else ()))


def needs_attention(record: OrderRecord) -> bool:
    """Whether the owner has to deal with the order. `bookstore.shop.sales.orders.problems` says why."""
    if undelivered(record):
        return True
    if (bill := record.bill) is None:
        return False
    is_underpaid = bill.state is BillState.DUE and bill.received_cents > 0
    is_never_shipped = bill.is_paid and not record.is_sent and not record.is_sold
    has_leftovers = is_never_shipped and not bill.is_disputed and bool(bill.refundable_cents or record.items_left)
    has_notice = needs_review(record) or any(notice.key != REVIEW for notice in bill.open_notices)
    return bool(has_notice or bill.owed_cents or bill.suspended_cents or is_underpaid or has_leftovers)


def needs_review(record: OrderRecord) -> bool:
    """Whether fraud detection marked the order, and the owner can still decide not to ship it."""
    if (order := record.order) is None or not order.review_reasons:
        return False
    if record.bill is None:
        return record.is_to_be_sent
    # Most orders that are still on the provider's payment page are abandoned, so they are not worth a review yet.
    return record.is_held_for_review and (record.bill.is_paid or not order.instrument.method.is_hosted)


def has_waiting_mail(record: OrderRecord) -> bool:
    return any(mail.state is MailState.WAITING for mail in record.mails)
