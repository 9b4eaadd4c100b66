"""Changes to the email in an order's outbox. A message is identified by its index in `OrderRecord.mails`."""

from typing import Final

from msgspec.structs import replace

from shop_rules.changes.change import CallerRole, Cause, Change, item_of
from shop_rules.mail.outbox import why_not_again
from shop_rules.record.mail import Mail, MailState
from shop_rules.record.order_record import OrderRecord, TimelineItem
from shop_rules.record.order_states import ChangeRefusedError

# No copy is added to an outbox of this size, so that room is left for the email about later changes.
_MAILS_WITH_COPIES_MAX: Final = 250


class FinishMail(Change, frozen=True, tag="finish_mail"):
    """Gives a waiting message its final state."""

    by, since, is_always_accepted = CallerRole.QUEUE, 14, True

    number: int
    state: MailState

    def apply(self, record: OrderRecord, cause: Cause) -> OrderRecord:
        if (mail := _mail(record, self.number)).state is not MailState.WAITING:
            return record
        return _with(record, self.number, replace(mail, state=self.state))

    def item(self, before: OrderRecord) -> TimelineItem:
        return item_of(self, subject=str(self.number))


class ResendMail(Change, frozen=True, tag="resend_mail"):
    """Adds a copy of a message that no longer waits. A message gets one copy at most, and so does its copy."""

    by, since = CallerRole.OWNER, 14

    number: int

    def check(self, record: OrderRecord) -> None:
        if why := why_not_again(record, self.number):
            raise ChangeRefusedError(f"its email cannot be sent again: {why}")

    def apply(self, record: OrderRecord, cause: Cause) -> OrderRecord:
        if (mail := _mail(record, self.number)).state is MailState.WAITING:
            raise ChangeRefusedError("the message is still waiting to be sent")
        if mail.resent_as:
            return record
        if len(record.mails) >= _MAILS_WITH_COPIES_MAX:
            raise ChangeRefusedError("it has too much email already")
        after = _with(record, self.number, replace(mail, resent_as=len(record.mails)))
        return replace(after, mails=(*after.mails, replace(mail, state=MailState.WAITING)))

    def item(self, before: OrderRecord) -> TimelineItem:
        return item_of(self, subject=str(self.number))


def _mail(record: OrderRecord, number: int) -> Mail:
    if number >= len(record.mails):
        raise ChangeRefusedError(f"it has no message {number}")
    return record.mails[number]


def _with(record: OrderRecord, number: int, mail: Mail) -> OrderRecord:
    return replace(record, mails=(*record.mails[:number], mail, *record.mails[number + 1 :]))
