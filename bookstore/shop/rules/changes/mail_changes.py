"""Changes to the email in an order's outbox. A message is identified by its index in `ShopRecord.mails`."""

from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.changes.change import CallerRole, Cause, Change, item_of
from bookstore.shop.rules.mail.queued_mail import why_not_again
from bookstore.shop.rules.record.mail import Mail, MailState
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem

# No copy is added to an outbox of this size, so that room is left for the email about later changes.
_MAILS_WITH_COPIES_MAX: Final = 250


class FinishMail(Change, frozen=True, tag="finish_mail"):
    """Gives a waiting message its final state."""

    by, since, is_always_accepted = CallerRole.QUEUE, 14, True

    number: int
    state: MailState

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if (mail := _mail(record, self.number)).state is not MailState.WAITING:
            return record
        return _with(record, self.number, replace(mail, state=self.state))

    def item(self, before: ShopRecord) -> TimelineItem:
        return item_of(self, subject=str(self.number))


class ResendMail(Change, frozen=True, tag="resend_mail"):
    """Adds a copy of a message that no longer waits. A message gets one copy at most, and so does its copy."""

    by, since = CallerRole.OWNER, 14

    number: int

    def check(self, record: ShopRecord) -> None:
        if why := why_not_again(record, self.number):
            raise ChangeRefusedError(f"its email cannot be sent again: {why}")

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if (mail := _mail(record, self.number)).state is MailState.WAITING:
            raise ChangeRefusedError("the message is still waiting to be sent")
        if mail.resent_as:
            return record
        if len(record.mails) >= _MAILS_WITH_COPIES_MAX:
            raise ChangeRefusedError("it has too much email already")
        after = _with(record, self.number, replace(mail, resent_as=len(record.mails)))
        return replace(after, mails=(*after.mails, replace(mail, state=MailState.WAITING)))

    def item(self, before: ShopRecord) -> TimelineItem:
        return item_of(self, subject=str(self.number))


def _mail(record: ShopRecord, number: int) -> Mail:
    if number >= len(record.mails):
        raise ChangeRefusedError(f"it has no message {number}")
    return record.mails[number]


def _with(record: ShopRecord, number: int, mail: Mail) -> ShopRecord:
    return replace(record, mails=(*record.mails[:number], mail, *record.mails[number + 1 :]))
