"""The rules for changing a completed order's record.

- An approved order can be refunded once. The first request wins. An order with a bill follows the bill's rules.
- A sold order can be marked as shipped once. A mistaken mark can be undone.
- Personal data can be erased once the shop no longer needs it.
"""

from msgspec.structs import replace

from order_queue import commands
from utils.clocks.history import ORDER_QUEUE, append_event
from utils.clocks.vector_clock import VectorClock
from utils.domain import bill_events
from utils.domain.mail import MailState
from utils.domain.order_record import OrderRecord, OrderState, Refund


def changed(record: OrderRecord, command: commands.Change, index: int) -> OrderRecord | None:
    """Returns the new record: `record` itself for a no-op, or None if the change is refused.

    Raises BillRefusedError if a bill refuses the change.
    """
    match command:
        case commands.RequestRefund():
            return _refund_requested(record, command, index)
        case commands.MarkSent(sent=sent):
            if record.is_sent:
                return record
            return replace(record, sent=replace(sent, sent_index=index)) if record.is_to_be_sent else None
        case commands.TakeBackSent(packing_list=packing_list):
            return _unmarked(record, packing_list, index)
        case commands.ErasePersonalData():
            if record.erased_index:
                return record
            return None if record.needs_personal_data else replace(without_personal_data(record), erased_index=index)
        case commands.ChangeBill(event=event, at_ms=at_ms):
            return with_event(record, event, at_ms, index)
        case commands.FinishMail(number=number, state=state):
            return _mail_finished(record, number, state, index)


def with_event(record: OrderRecord, event: bill_events.BillEvent, at_ms: int, index: int) -> OrderRecord | None:
    if record.order is None or record.bill is None:
        return None
    bill = bill_events.apply(record.order, record.bill, event, at_ms)
    return record if bill == record.bill else replace(record, bill=bill, revised_index=index)


def without_personal_data(record: OrderRecord) -> OrderRecord:
    order = record.order
    if order is not None:
        order = replace(order, customer_hash="", terms=order.terms and replace(order.terms, client_hash=""))
    return replace(record, order=order, delivery=b"")


def _refund_requested(record: OrderRecord, command: commands.RequestRefund, index: int) -> OrderRecord | None:
    if record.bill is not None:
        whole = bill_events.Refund(bill_events.WHOLE, command.operator, command.reason, command.restock)
        return with_event(record, whole, command.requested_at_ms, index)
    if record.refund is not None:
        return record
    if record.state is not OrderState.APPROVED:
        return None
    refund = Refund(command.operator, command.reason, command.restock, command.requested_at_ms, index)
    history = append_event(record.story, ORDER_QUEUE, "refund requested", VectorClock())
    return replace(record, refund=refund, story=history)


def _unmarked(record: OrderRecord, packing_list: str, index: int) -> OrderRecord | None:
    if not record.is_sold or not record.delivery:
        return None
    if record.sent is None or record.sent.taken_back or packing_list not in ("", record.sent.packing_list):
        return record
    return replace(record, sent=replace(record.sent, sent_index=index, taken_back=True))


def _mail_finished(record: OrderRecord, number: int, state: MailState, index: int) -> OrderRecord | None:
    if number >= len(record.mails):
        return None
    if record.mails[number].state is not MailState.WAITING:
        return record
    mails = (*record.mails[:number], replace(record.mails[number], state=state), *record.mails[number + 1 :])
    return replace(record, mails=mails, revised_index=index)
