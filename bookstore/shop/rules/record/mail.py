"""An order's outbox. The log entry that changes an order also adds the email about that change, so none is lost."""

import enum

import msgspec


class MailKind(enum.StrEnum):
    INSTRUCTIONS = "instructions"
    RECEIPT = "receipt"
    SHIPPED = "shipped"
    REFUNDED = "refunded"
    LAPSED = "lapsed"
    NEW_ORDER = "newOrder"
    # The bill has a new notice, or a refund that the owner did not expect to make by hand.
    ATTENTION = "attention"
    # The books wait for collection in the shop.
    READY = "ready"
    # The customer has asked for the link to the order's page.
    LINK = "link"
    # The acknowledgement of a withdrawal, and the owner's message about it.
    WITHDRAWAL = "withdrawal"
    NEW_WITHDRAWAL = "newWithdrawal"

    @property
    def is_for_owner(self) -> bool:
        return self in (MailKind.NEW_ORDER, MailKind.ATTENTION, MailKind.NEW_WITHDRAWAL)


class MailState(enum.StrEnum):
    WAITING = "waiting"
    SENT = "sent"
    # The address is invalid, or the mail server refused it permanently.
    UNDELIVERABLE = "undeliverable"
    # There is no address to write to, or the message is no longer true.
    SKIPPED = "skipped"


class Mail(msgspec.Struct, frozen=True, omit_defaults=True):
    """A message holds no personal data. It is rendered from the order's record when it is sent.

    Its place in `OrderRecord.mails` never changes, and identifies it.
    """

    kind: MailKind
    state: MailState = MailState.WAITING
    # The refund that a REFUNDED message is about. Empty if the payment was simulated.
    refund_id: str = ""
    # The number of the copy that the owner sent in this message's place, or 0.
    resent_as: int = 0
    # The place in `OrderRecord.withdrawals`, counted from 1, of the withdrawal that the message is about, or 0.
    withdrawal: int = 0
    # When the customer asked for a LINK message.
    requested_at_ms: int = 0
