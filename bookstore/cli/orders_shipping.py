"""The actions of `bookstore orders` that ship or readdress one order."""

import argparse
import sys
from typing import Final

from msgspec.structs import replace

from bookstore.cli.nodes import Commands
from bookstore.cli.orders_output import say, show_delivery
from bookstore.shop.connection import Shop
from bookstore.shop.fulfilment import delivery, packing
from bookstore.shop.sales import orders
from utils.domain.order import Address
from utils.domain.order_number import order_number


def add_parsers(actions: Commands) -> None:
    ship = actions.add_parser("ship", help="mark an order as shipped, or add tracking to a shipped order")
    tracking = "the parcel's tracking number or link, which the customer gets by email"
    ship.add_argument("--tracking", "--tracking-url", default="", metavar="NUMBER_OR_URL", help=tracking)
    address = actions.add_parser("address", help="correct the shipping address; the fields that you leave out stay")
    address.add_argument("--name", help="the recipient")
    for field in Address.__struct_fields__:
        address.add_argument(f"--{field}")
    for parser in (ship, address):
        parser.add_argument("order_id", metavar="ORDER", help="the order number or the order id")
        parser.add_argument("--operator", help="who is making the change (default: your user name)")


def _ship(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    record = packing.mark_shipped(shop, given.order_id, operator=operator, tracking_url=given.tracking.strip())
    if tracking := record.tracking_url:
        tracking = f" {packing.tracking_label(tracking).capitalize()}: {tracking}"
    say(f"Order {order_number(record.position)} is marked as shipped.{tracking}")


def _address(shop: Shop, given: argparse.Namespace, operator: str) -> None:
    changes = {field: text for field in Address.__struct_fields__ if (text := getattr(given, field)) is not None}
    if not changes and given.name is None:
        sys.exit("Give the fields to change: --name, --street, --city, --state, --zip or --country.")
    record = orders.get_order(shop, given.order_id)
    if (old := shop.require_customers().delivery(record)) is None:
        show_delivery(record, shop.customers)
        sys.exit(f"Order {order_number(record.position)} has no readable address. Nothing was changed.")
    recipient, address = old.recipient if given.name is None else given.name, replace(old.address, **changes)
    record = delivery.correct_address(
        shop, given.order_id, recipient, address, before=record.delivery, operator=operator
    )
    print(f"Order {order_number(record.position)} now goes to this address:")
    show_delivery(record, shop.customers)


ACTIONS: Final = {"ship": _ship, "address": _address}
