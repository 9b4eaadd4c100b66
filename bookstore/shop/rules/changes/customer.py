"""Customers' requests, and the owner's response. Anybody can use the forms, so every request has a limit."""

import re
from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change
from bookstore.shop.rules.changes.money import with_event
from bookstore.shop.rules.record.bill import WITHDRAWAL
from bookstore.shop.rules.record.mail import Mail, MailKind, MailState
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem
from bookstore.shop.rules.record.withdrawal import Withdrawal
from utils.domain.order_result import OrderState

LINK_PAUSE_MS: Final = 600_000
LINKS_MAX: Final = 20
# Verified and unverified withdrawals are counted separately, so that a stranger cannot use up the customer's.
WITHDRAWALS_MAX: Final = 10
OPEN_UNVERIFIED_MAX: Final = 3
# Once a withdrawal is no longer open, the same words count as a new one after this time.
REPEAT_MS: Final = 3_600_000
# A statement's name, comment and email address have fewer than 1,000 characters of up to four bytes each.
_STATEMENT_BYTES_MAX: Final = 4 * 1024
_WITHDRAWN_UNPAID: Final = "The customer has withdrawn from this unpaid order, so it is cancelled."


class SendLink(Change, frozen=True, tag="send_link"):
    """Queues an email with the order's link, unless it has had one recently, or too many.

    Only a shop with a mail server asks for this, so it does not matter whether the order was placed without one.
    """

    by, since, is_always_accepted = CallerRole.CUSTOMER, 14, True

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.state is not OrderState.APPROVED or not (record.order and record.delivery) or record.order.from_lab:
            return record
        links = [mail for mail in record.mails if mail.kind is MailKind.LINK]
        if len(links) >= LINKS_MAX or any(
            mail.state is MailState.WAITING or cause.at_ms < mail.requested_at_ms + LINK_PAUSE_MS for mail in links
        ):
            return record
        return replace(record, mails=(*record.mails, Mail(MailKind.LINK, requested_at_ms=cause.at_ms)))


class GiveUp(Change, frozen=True, tag="give_up"):
    """Cancels an unpaid order. A paid order stays paid."""

    by, since, is_always_accepted = CallerRole.CUSTOMER, 14, True

    # Also closes a bill that is not Stripe's. Set it only for a customer who has shown more than the order's id.
    any_method: bool = False

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        return with_event(record, bill_events.CustomerCancel() if self.any_method else bill_events.Withdraw(), cause)


class Withdraw(Change, frozen=True, tag="withdraw"):
    """A verified withdrawal cancels an unpaid order, and holds any other. `Withdrawal` explains the fields."""

    by, since, is_always_accepted = CallerRole.CUSTOMER, 14, True

    is_verified: bool
    key: str
    statement: bytes
    notify: bool = False

    def validate(self) -> None:
        if not re.fullmatch("[0-9a-f]{32}", self.key):
            raise ValueError("key must be 32 lower-case hexadecimal digits")
        if not 0 < len(self.statement) <= _STATEMENT_BYTES_MAX:
            raise ValueError(f"statement must be from 1 to {_STATEMENT_BYTES_MAX} bytes")

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.state is not OrderState.APPROVED:
            raise ChangeRefusedError(f"it is {record.state}")
        alike = [old for old in record.withdrawals if old.is_verified == self.is_verified]
        still_open = [old for old in alike if old in record.open_withdrawals]
        if any(old.key == self.key and (old in still_open or cause.at_ms < old.at_ms + REPEAT_MS) for old in alike):
            return record
        if len(alike) >= WITHDRAWALS_MAX or (not self.is_verified and len(still_open) >= OPEN_UNVERIFIED_MAX):
            raise ChangeRefusedError("it has too many withdrawals")
        new = Withdrawal(cause.at_ms, self.is_verified, self.key, self.statement, notify=self.notify)
        after = replace(record, withdrawals=(*record.withdrawals, new))
        if not self.is_verified:
            return after
        if after.can_be_cancelled:
            after = with_event(after, bill_events.CustomerCancel(), cause)
        if after.bill is None or not after.bill.closing:
            return after
        # A cancelled order has no open withdrawal, so only a notice brings it to the owner's attention.
        return with_event(after, bill_events.Noticed(f"{WITHDRAWAL}{len(after.withdrawals)}", _WITHDRAWN_UNPAID), cause)

    def item(self, before: ShopRecord) -> TimelineItem:
        return TimelineItem("withdraw" if self.is_verified else "unverified")

    def number_in(self, record: ShopRecord) -> int:
        """Returns the place of this withdrawal in an order that has accepted it, counted from 1."""
        numbered = enumerate(record.withdrawals, 1)
        return max(number for number, one in numbered if (one.key, one.is_verified) == (self.key, self.is_verified))


class CloseWithdrawals(Change, frozen=True, tag="close_withdrawals"):
    """Marks the first `count` withdrawals as dealt with. One that the operator has not seen stays open."""

    by, since = CallerRole.OWNER, 14

    count: int

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        closed = (
            one if one.closed_at_ms else replace(one, closed_at_ms=cause.at_ms, closed_by=cause.operator)
            for one in record.withdrawals[: self.count]
        )
        return replace(record, withdrawals=(*closed, *record.withdrawals[self.count :]))
