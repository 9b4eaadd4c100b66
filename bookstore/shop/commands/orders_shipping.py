"""The actions of `bookstore orders` that ship, hand over, readdress, annotate or stop holding one order."""

import argparse
import sys

from msgspec.structs import replace

from bookstore.cli import confirmation
from bookstore.cli.nodes import Commands
from bookstore.cli.order_actions import add_change
from bookstore.shop.commands.orders_money import TENDERS
from bookstore.shop.commands.orders_output import read_settings_or_warn, say, show_delivery, show_withdrawals
from bookstore.shop.connection import Shop
from bookstore.shop.fulfilment import collection, packing
from bookstore.shop.rules.record.order_states import FulfilmentState
from bookstore.shop.sales import notes, orders, withdrawals
from bookstore.shop.sales.order_facts import due_cents, money
from utils.domain.order import Address


def add_parsers(actions: Commands) -> None:
    ship = add_change(actions, "ship", "mark an order as shipped, or add tracking to a shipped order", _ship)
    tracking = "the parcel's tracking number or link, which the customer gets by email"
    ship.add_argument("--tracking", "--tracking-url", default="", metavar="NUMBER_OR_URL", help=tracking)
    address = add_change(
        actions, "address", "correct the shipping address; the fields that you leave out stay", _address
    )
    address.add_argument("--name", help="the recipient")
    for field in Address.__struct_fields__:
        address.add_argument(f"--{field}")
    ready = add_change(actions, "ready", "mark an order as ready for collection, and tell the customer", _ready)
    ready.add_argument("--undo", action="store_true", help="remove the mark")
    collected = add_change(actions, "collected", "take what is left to pay, and mark an order as collected", _collected)
    either = collected.add_mutually_exclusive_group()
    either.add_argument("--method", choices=TENDERS, help="how the customer pays, if the order is unpaid")
    either.add_argument("--undo", action="store_true", help="remove the mark; the payment stays")
    for parser in (ship, ready, collected):
        override = "go ahead although Stripe does not confirm the order's payment"
        confirmation.add_option(parser, override, metavar="ORDER_NUMBER")
    note = add_change(actions, "note", "write a private note, which `show` prints", _note)
    note.add_argument("text", metavar="TEXT", help='replaces the earlier note; "" deletes it')
    summary = "mark a customer's withdrawal as dealt with, and end its hold"
    add_change(actions, "close-withdrawal", summary, _close_withdrawal)


def _ship(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    link = given.tracking.strip()
    record = confirmation.confirmed(
        given,
        lambda typed: packing.mark_shipped(shop, given.order_id, operator=operator, tracking_url=link, confirm=typed),
    )
    if tracking := record.tracking_url:
        tracking = f" {packing.tracking_label(tracking).capitalize()}: {tracking}"
    mark = "collected" if record.fulfilment is FulfilmentState.COLLECTED else "shipped"
    say(f"Order {record.number} is marked as {mark}.{tracking}")


def _ready(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    if given.undo:
        record = collection.mark_not_ready(shop, given.order_id, operator=operator)
    else:
        name = packing.new_packing_list()
        record = confirmation.confirmed(
            given,
            lambda typed: collection.mark_ready(
                shop, given.order_id, operator=operator, packing_list=name, confirm=typed
            ),
        )
    print(f"Order {record.number} is marked as {'not ' * given.undo}ready for collection.")


def _collected(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    if given.undo:
        record = collection.mark_not_collected(shop, given.order_id, operator=operator)
        print(f"Order {record.number} is marked as not collected. Its payments stay.")
        return
    before = orders.get_order(shop, given.order_id)
    tender = TENDERS.get(given.method)
    name = packing.new_packing_list()
    record = confirmation.confirmed(
        given,
        lambda typed: collection.mark_collected(
            shop, given.order_id, operator=operator, packing_list=name, tender=tender, confirm=typed
        ),
    )
    taken_cents = due_cents(before) - due_cents(record)
    payment = f"A payment of {money(record, taken_cents)} is recorded." if taken_cents else "No payment was added."
    print(f"Order {record.number} is marked as collected. {payment}")


def _note(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    before = orders.get_order(shop, given.order_id)
    record = notes.set_note(shop, given.order_id, given.text, version=notes.note_version(before), operator=operator)
    print(f"The note of order {record.number} is {'saved' if record.note else 'deleted'}.")
    if record.note != before.note and (earlier := shop.require_customers().note(before)):
        say(f"  the earlier note was: {earlier}")


def _close_withdrawal(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = orders.get_order(shop, given.order_id)
    if not withdrawals.unsettled(record):
        print(f"Order {record.number} has no open withdrawal.")
        return
    withdrawals.close_withdrawals(shop, given.order_id, len(record.withdrawals), operator=operator)
    record = orders.get_order(shop, given.order_id)
    show_withdrawals(record, shop.customers, read_settings_or_warn(shop).time_zone)
    if withdrawals.unsettled(record):
        sys.exit(f"Order {record.number} has a new withdrawal, which stays open.")
    packing_note = " The order can be packed." if record.fulfilment is FulfilmentState.TO_PACK else ""
    print(f"The withdrawal from order {record.number} is dealt with.{packing_note}")


def _address(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    from bookstore.shop.fulfilment import delivery  # noqa: PLC0415 - the checkout's rules are slow to import

    changes = {field: text for field in Address.__struct_fields__ if (text := getattr(given, field)) is not None}
    if not changes and given.name is None:
        sys.exit("Give the fields to change: --name, --street, --street2, --city, --state, --zip or --country.")
    record = orders.get_order(shop, given.order_id)
    if (old := shop.require_customers().delivery(record)) is None:
        show_delivery(record, shop.customers)
        sys.exit(f"Order {record.number} has no readable address. Nothing was changed.")
    recipient = old.recipient if given.name is None else given.name
    address = replace(old.address, **changes)
    record = delivery.correct_address(
        shop, given.order_id, recipient, address, before=record.delivery, operator=operator
    )
    print(f"Order {record.number} now goes to this address:")
    show_delivery(record, shop.customers)
