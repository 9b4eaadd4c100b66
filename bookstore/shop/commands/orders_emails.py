"""The actions of `bookstore orders` that concern an order's email."""

import argparse
import contextlib

from bookstore.cli.nodes import Commands
from bookstore.cli.order_actions import add_change
from bookstore.shop.commands.orders_output import say
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import emails, orders
from bookstore.shop.storage import read_settings


def add_parsers(actions: Commands) -> None:
    listing = actions.add_parser("emails", help="list an order's email, with the number and state of each message")
    listing.add_argument("order_id", metavar="ORDER", help="the order number or the order id")
    contact = add_change(actions, "contact", "correct the customer's email address or phone number", _contact)
    contact.add_argument("contact", metavar="CONTACT", help="the right email address or phone number")
    resend = add_change(actions, "resend", "send one of an order's messages again", _resend)
    resend.add_argument("message", type=int, metavar="MESSAGE", help="the number that `orders emails` shows")


def show_emails(record: ShopRecord) -> None:
    for email in emails.emails_of(record):
        copy = f", sent again as message {email.resent_as}" if email.resent_as else ""
        print(f"{email.number:3}. {email.name}: {email.state}{copy}")
    if not record.mails:
        print(f"Order {record.number} has no email.")


def _contact(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    from bookstore.shop.fulfilment import delivery  # noqa: PLC0415 - the checkout's rules are slow to import

    record = delivery.correct_contact(shop, given.order_id, given.contact, operator=operator)
    number = record.number
    details = shop.require_customers().delivery(record)
    assert details is not None
    say(f"The contact of order {number} is now {details.customer.contact}")
    if "@" in details.customer.contact and any(email.can_be_resent for email in emails.emails_of(record)):
        print(f"To send an earlier message to this address, run `orders resend {number} MESSAGE`:")
        show_emails(record)


def _resend(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    before = orders.get_order(shop, given.order_id)
    settings = None
    with contextlib.suppress(ShopError):
        settings = read_settings(shop)
    copy = emails.send_again(shop, given.order_id, given.message, operator=operator, settings=settings)
    if copy.number > len(before.mails):
        print(f"{copy.name}: queued again as message {copy.number}.")
    else:
        print(
            f"Message {given.message} already has a copy, so nothing was added: message {copy.number} ({copy.state})."
        )
        print(f"To send it once more, run `orders resend {before.number} {copy.number}`.")
