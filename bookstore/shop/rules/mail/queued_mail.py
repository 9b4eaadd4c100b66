"""What the messages in an order's outbox mean now. The order may have changed since they were queued."""

from bookstore.shop.rules.record.bill import RETURNED, BillRefund, RefundState
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.order_states import FulfilmentState, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.rules.record.withdrawal import Withdrawal


def is_true(record: ShopRecord, mail: Mail) -> bool:
    """Returns False if later events have made the message wrong or pointless."""
    bill = record.bill
    match mail.kind:
        case MailKind.INSTRUCTIONS:
            return bill is not None and record.payment is PaymentState.DUE and bill.difference_cents < 0
        case MailKind.RECEIPT:
            # A reversal can show that the money never arrived.
            return bill is None or (bill.is_paid and not bill.uncollected_cents)
        case MailKind.READY:
            return record.can_be_collected
        case MailKind.SHIPPED:
            return record.fulfilment is FulfilmentState.SHIPPED and bool(record.items_left)
        case MailKind.REFUNDED if bill is not None:
            if (refund := refund_of(record, mail)) is None:
                return False
            # A repayment's amount drops to 0 when a refund from the dashboard takes its place.
            return refund.state is RefundState.SUCCEEDED or (refund.state in RETURNED and refund.amount_cents > 0)
        case MailKind.ATTENTION:
            return bill is not None and bool(bill.open_notices or bill.owed_cents)
    return True


def is_current(record: ShopRecord, number: int) -> bool:
    """Whether the message `is_true`, and no later event has caused another in its place, such as a second receipt."""
    mail, copies = record.mails[number], {it.resent_as for it in record.mails}
    later = (it for index, it in enumerate(record.mails) if index > number and index not in copies)
    is_replaced = not mail.kind.is_for_owner and any(
        (it.kind, it.refund_id, it.withdrawal) == (mail.kind, mail.refund_id, mail.withdrawal) for it in later
    )
    return is_true(record, mail) and not is_replaced


def refund_of(record: ShopRecord, mail: Mail) -> BillRefund | None:
    return record.bill.find_refund(mail.refund_id) if record.bill else None


def withdrawal_of(record: ShopRecord, mail: Mail) -> Withdrawal | None:
    return record.withdrawals[mail.withdrawal - 1] if mail.withdrawal else None


def acknowledgement_of(record: ShopRecord, withdrawal: Withdrawal) -> Mail | None:
    """Returns the latest acknowledgement that is waiting or was sent, or None if the customer gets none."""
    own = (
        it for it in record.mails[::-1] if it.kind is MailKind.WITHDRAWAL and withdrawal_of(record, it) == withdrawal
    )
    return next((it for it in own if it.state in (MailState.WAITING, MailState.SENT)), None)


def undelivered(record: ShopRecord) -> list[Mail]:
    """Returns the undeliverable messages that the owner should send again.

    Nobody can dismiss a failed email, so it stops being a problem when the order is settled.
    """
    failed = (n for n, mail in enumerate(record.mails) if mail.state is MailState.UNDELIVERABLE and not mail.resent_as)
    return [record.mails[n] for n in failed if record.needs_personal_data and is_current(record, n)]


def why_not_again(record: ShopRecord, number: int) -> str:
    """Returns why a copy of this message could not be sent, or "". Repeating an accepted request is never refused."""
    if not 0 <= number < len(record.mails):
        return "the order has no such message"
    mail = record.mails[number]
    if mail.resent_as:
        return ""
    if mail.state is MailState.WAITING:
        return "it is still waiting to be sent"
    # A withdrawal can arrive after an erasure. Its messages need only its statement.
    withdrawal = withdrawal_of(record, mail)
    if not (withdrawal.key if withdrawal else record.delivery) and mail.kind is not MailKind.ATTENTION:
        return "the customer's data was erased"
    return "" if is_current(record, number) else "the order has changed, so the message is no longer true"
