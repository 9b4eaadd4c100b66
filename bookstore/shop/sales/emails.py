"""Lists an order's email, and sends a message again. People count the messages from 1, and so does this module."""

from typing import NamedTuple

from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError
from bookstore.shop.rules.changes.mail_changes import ResendMail
from bookstore.shop.rules.mail.queued_mail import why_not_again, withdrawal_of
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import order_timeline
from bookstore.shop.sales.orders import get_order
from utils.domain.mailbox import mailbox
from utils.settings.schema import ShopSettings


class Email(NamedTuple):
    """`resent_as` is the number of the copy that was sent in this message's place, or 0."""

    name: str
    state: str
    number: int
    resent_as: int
    can_be_resent: bool


def emails_of(record: ShopRecord) -> list[Email]:
    emails = []
    for index, (name, state) in enumerate(order_timeline.emails(record)):
        copy = record.mails[index].resent_as
        emails.append(Email(name, state, index + 1, copy and copy + 1, not (copy or why_not_again(record, index))))
    return emails


def send_again(shop: Shop, order_id: str, number: int, *, operator: str, settings: ShopSettings | None) -> Email:
    """Adds a copy of the message to the outbox, and returns the copy. Idempotent: a message gets one copy at most.

    Pass None for `settings` if they cannot be read. Raises RefusedError if the copy could not be sent.
    """
    record = get_order(shop, order_id)
    index = number - 1
    if cause := why_not_again(record, index) or _why_no_address(shop, record, index, settings):
        raise RefusedError(f"message {number} of order {record.number} cannot be sent again: {cause}")
    changed = shop.change(order_id, ResendMail(index), operator=operator)
    return emails_of(changed)[changed.mails[index].resent_as]


def _why_no_address(shop: Shop, record: ShopRecord, index: int, settings: ShopSettings | None) -> str:
    """The queue cannot check this, because it can read neither the settings nor the customer's address."""
    mail = record.mails[index]
    if mail.resent_as:
        return ""
    if mail.kind.is_for_owner:
        return "" if settings is None or mailbox(settings.email) else "the shop's settings have no email address"
    customers = shop.require_customers()
    withdrawal = withdrawal_of(record, mail)
    statement = customers.statement(record, withdrawal) if withdrawal else None
    if statement and mailbox(statement.email):
        return ""
    delivery = customers.delivery(record)
    if delivery is None:
        return "the customer's address was encrypted with another key"
    return "" if mailbox(delivery.customer.contact) else "the order has no email address. Correct its contact first"
