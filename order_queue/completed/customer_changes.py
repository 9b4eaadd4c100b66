"""The rules for what customers ask of a completed order. Anybody can use the forms, so every request has a limit."""

from typing import Final

from msgspec.structs import replace

from utils.domain.mail import Mail, MailKind, MailState
from utils.domain.order_record import OrderRecord, OrderState
from utils.domain.withdrawal import Withdrawal

LINK_PAUSE_MS: Final = 600_000
LINKS_MAX: Final = 20
# Verified and unverified withdrawals are counted separately, so that a stranger cannot use up the customer's.
WITHDRAWALS_MAX: Final = 10
OPEN_UNVERIFIED_MAX: Final = 3
# Once a withdrawal is no longer open, the same words count as a new one after this time.
REPEAT_MS: Final = 3_600_000


def with_link(record: OrderRecord, at_ms: int, index: int) -> OrderRecord:
    """Queues an email with the order's link. Returns `record` itself if none may be sent now.

    Only a shop with a mail server asks for this, so it does not matter whether the order was placed without one.
    """
    if record.state is not OrderState.APPROVED or not (record.order and record.delivery) or record.order.from_lab:
        return record
    links = [mail for mail in record.mails if mail.kind is MailKind.LINK]
    if len(links) >= LINKS_MAX or any(
        mail.state is MailState.WAITING or at_ms < mail.requested_at_ms + LINK_PAUSE_MS for mail in links
    ):
        return record
    return replace(record, mails=(*record.mails, Mail(MailKind.LINK, requested_at_ms=at_ms)), revised_index=index)


def with_withdrawal(record: OrderRecord, new: Withdrawal, index: int) -> OrderRecord | None:
    """Returns `record` itself for a repeat, and None if the order is not approved or has reached a limit."""
    if record.state is not OrderState.APPROVED:
        return None
    alike = [old for old in record.withdrawals if old.is_verified == new.is_verified]
    still_open = [old for old in alike if old in record.open_withdrawals]
    if any(old.key == new.key and (old in still_open or new.at_ms < old.at_ms + REPEAT_MS) for old in alike):
        return record
    if len(alike) >= WITHDRAWALS_MAX or (not new.is_verified and len(still_open) >= OPEN_UNVERIFIED_MAX):
        return None
    return replace(record, withdrawals=(*record.withdrawals, new), revised_index=index)


def with_withdrawals_closed(record: OrderRecord, count: int, at_ms: int, operator: str, index: int) -> OrderRecord:
    """Marks the first `count` withdrawals as dealt with."""
    withdrawals = tuple(
        replace(one, closed_at_ms=at_ms, closed_by=operator) if number < count and not one.closed_at_ms else one
        for number, one in enumerate(record.withdrawals)
    )
    if withdrawals == record.withdrawals:
        return record
    return replace(record, withdrawals=withdrawals, revised_index=index)
