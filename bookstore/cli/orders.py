"""`python -m bookstore orders`: lists, packs and refunds orders.

    python -m bookstore orders list --day 2026-12-23 --unsent
    python -m bookstore orders export orders.csv
    python -m bookstore orders pack
    python -m bookstore orders unsend ORDER_ID
    python -m bookstore orders erase ada@example.com
    python -m bookstore orders show ORDER_ID
    python -m bookstore orders refund ORDER_ID --reason "Returned unopened."
    python -m bookstore orders refund ORDER_ID --reason "The parcel was lost." --no-restock

`refund` returns the full amount of an approved order, and shows the reason to the customer. The copies are restocked
unless you pass --no-restock. A requested refund continues even if you stop the command; repeat it to see the status.

`pack` writes a page of packing slips for the unshipped orders, and marks them as shipped. `erase` removes a customer's
name, contact, address, gift message and comment from their orders.

The command connects to the local shop, or to the order_queue nodes given by --nodes. Under Compose, the nodes are at
127.0.0.1:50071 to 50073.
"""

import argparse
import functools
import getpass
import sys
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, write_export
from bookstore.launcher.system import ORCHESTRATOR, PORTS
from bookstore.shop import order_history, orders, packing, privacy, refunds
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData, address_lines
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from bookstore.shop.orders import STATES, OrderOutcome, local_time
from utils.config import ConfigError, from_environment, variable
from utils.domain.money import format_cents
from utils.pb.order_queue_pb2 import OrderRecord

_RESUME = " Repeat the command to resume."
_RETRY_HINTS = {"refund": " The refund may have been requested: repeat the command.", "pack": _RESUME, "erase": _RESUME}


@dataclass(frozen=True)
class _Keys:
    order_id_key: str = variable("ORDER_ID_KEY", default="", secret=True)
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True)


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "orders", "list, pack, refund and export orders", __doc__, run)
    actions.add_parser("show", help="show an order, its address and its history").add_argument("order_id")
    _add_filters(actions.add_parser("list", help="list orders, oldest first"))
    export = actions.add_parser("export", help="export orders for accounting")
    export.add_argument("file", type=Path, help="CSV, or an Excel workbook if its name ends in .xlsx")
    _add_filters(export)
    pack = actions.add_parser("pack", help="write packing slips for unshipped orders, and mark them as shipped")
    pack.add_argument("order_id", nargs="*", help="pack only these orders")
    pack.add_argument("--again", metavar="PACKING_LIST", help="only reprint the slips of this packing list")
    pack.add_argument("--operator", help="who is packing (default: your user name)")
    unsend = actions.add_parser("unsend", help="mark orders as not shipped")
    unsend.add_argument("order_id", nargs="*")
    unsend.add_argument("--packing-list", default="", help="all orders of this packing list")
    unsend.add_argument("--operator", help="who is making the correction (default: your user name)")
    erase = actions.add_parser("erase", help="erase the personal data of one customer")
    erase.add_argument("contact", help="the customer's email address or phone number, as on the order")
    refund = actions.add_parser("refund", help="refund an approved order in full")
    refund.add_argument("order_id")
    refund.add_argument("--reason", required=True, help="shown to the customer")
    refund.add_argument("--no-restock", action="store_true", help="do not return the copies to stock")
    refund.add_argument("--operator", help="who is issuing the refund (default: your user name)")
    refund.add_argument("--wait", type=float, default=30.0, metavar="SECONDS", help="how long to wait (default: 30)")


def _add_filters(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--state", choices=STATES.values())
    sent = parser.add_mutually_exclusive_group()
    sent.add_argument("--sent", action="store_const", const=True, help="only shipped orders")
    sent.add_argument("--unsent", action="store_const", const=False, dest="sent", help="only orders waiting to ship")
    parser.add_argument("--day", type=_day, metavar="YYYY-MM-DD", help="the day on which the order was placed")
    parser.add_argument("--title", help="part of a book's title, as it was sold")
    parser.add_argument("--id", help="the start of the order id")
    parser.add_argument("--customer", metavar="CONTACT", help="the customer's email address or phone number")


def _day(text: str) -> date:
    try:
        return date.fromisoformat(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a date like 2026-12-24") from None


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    nodes = addressed_nodes(data_directory, arguments, "order_queue")
    if arguments.action == "unsend" and not (arguments.order_id or arguments.packing_list):
        sys.exit("Give order ids or a --packing-list: `orders list --sent` shows the shipped orders.")
    try:
        with Shop(queue_nodes=nodes, customers=_customers(data_directory, arguments)) as shop:
            _act(shop, data_directory / "packing", arguments)
        if arguments.action == "show":
            _show_history(data_directory, arguments)
    except UnavailableError as error:
        sys.exit(f"{error_text(error)}.{_RETRY_HINTS.get(arguments.action, '')}")
    except ShopError as error:
        sys.exit(error_text(error))
    except KeyboardInterrupt:
        can_resume = arguments.action in ("pack", "erase")
        sys.exit(f"Stopped.{_RESUME}" if can_resume else "Stopped. A requested refund continues in the background.")


def _customers(data_directory: Path, arguments: argparse.Namespace) -> CustomerData | None:
    """Loads the keys from the local shop or the environment. Exits if they are missing and the action needs them."""
    try:
        keys, file = from_environment(_Keys), data_directory / "secrets" / "order_id_key"
        if order_id_key := keys.order_id_key if arguments.nodes or not file.exists() else file.read_text():
            return CustomerData(order_id_key, keys.delivery_key)
        raise ConfigError("ORDER_ID_KEY_FILE must name a copy of the orchestrator's key (docs/containers.md)")
    except ConfigError as error:
        if arguments.action in ("pack", "erase") or getattr(arguments, "customer", None):
            sys.exit(str(error))
        return None


def _act(shop: Shop, slips_folder: Path, arguments: argparse.Namespace) -> None:
    match arguments.action:
        case "show":
            record = orders.get_order(shop, arguments.order_id)
            _show(record)
            _show_delivery(record, shop.customers)
        case "list":
            _show_list(_filtered(shop, arguments))
        case "export":
            records = _filtered(shop, arguments)
            write_export(arguments.file, orders.export_orders(records, arguments.file.suffix))
            print(f"Exported {len(records)} orders to {arguments.file}")
        case "pack" if arguments.again:
            if_empty = f"Packing list {arguments.again} has no parcels: `orders show` names an order's list."
            _show_packing(packing.reprint(shop, slips_folder, arguments.again), if_empty)
        case "pack":
            show = functools.partial(_show_packing, if_empty="There is nothing to pack.")
            packing.pack(
                shop, slips_folder, operator=_operator(arguments), only=arguments.order_id or None, deliver=show
            )
        case "unsend":
            ids, name, operator = arguments.order_id, arguments.packing_list, _operator(arguments)
            if not packing.mark_not_shipped(shop, ids, packing_list=name, operator=operator, on_progress=_show_unsent):
                print("No shipped order is on this packing list.")
        case "erase":
            outcomes = privacy.erase_customer(shop, arguments.contact, slips_folder, _show_erased)
            print(f"Orders of this customer: {len(outcomes)}")
        case "refund":
            operator, reason, restock = _operator(arguments), arguments.reason, not arguments.no_restock
            record = refunds.refund_order(
                shop, arguments.order_id, operator=operator, reason=reason, restock=restock, wait_s=arguments.wait
            )
            _show(record)
            if not record.refund.refund_code:
                sys.exit(f"The refund is not complete after {arguments.wait:g} s. It continues in the background.")


def _operator(arguments: argparse.Namespace) -> str:
    return arguments.operator or getpass.getuser()


def _filtered(shop: Shop, given: argparse.Namespace) -> list[OrderRecord]:
    wanted = orders.OrderFilter(given.state, given.sent, given.day, given.title, given.id, given.customer)
    return orders.list_orders(shop, wanted)


def _show_list(records: list[OrderRecord]) -> None:
    line = "{:32}  {:10}  {:8}  {:>10}  {:10}  {}"
    print(line.format("order", "placed", "state", "total", "sent", "books"))
    for record in records:
        row = orders.summary(record)
        state = "refunded" if record.HasField("refund") else row["state"]
        print(line.format(row["order"], row["placed"][:10], state, row["total"], row["sent"][:10], row["books"]))


def _show_packing(result: packing.PackingResult, if_empty: str) -> None:
    last = f"The packing slips are ready. Open and print {result.page.as_uri()}" if result.page else if_empty
    # The packing list cannot be resumed once this function returns, so flush to make sure that the user sees the path.
    print(*result.notes, last, sep="\n", flush=True)


def _show_unsent(outcome: OrderOutcome) -> None:
    state = "marked as not shipped" if outcome.packing_list is None else f"now on packing list {outcome.packing_list}"
    prefix = f"“{outcome.order_id}” is invalid: " if isinstance(outcome.error, InvalidInputError) else ""
    print(f"{prefix}{outcome.error}" if outcome.error else f"Order {outcome.order_id} is {state}.")


def _show_erased(outcome: OrderOutcome) -> None:
    refusal = f"{outcome.error}: nothing was erased. Ship or refund it, and repeat this command."
    print(refusal if outcome.error else f"order {outcome.order_id}: erased")


def _show_history(data_directory: Path, arguments: argparse.Namespace) -> None:
    # With --nodes, the orchestrator is assumed to be on the first node's host, at its default port.
    address = addressed_nodes(data_directory, arguments, ORCHESTRATOR)[0]
    if arguments.nodes:
        address = f"{address.rpartition(':')[0]}:{PORTS[ORCHESTRATOR]}"
    try:
        history = order_history.get_history(address, arguments.order_id)
    except ShopError as error:
        print(f"  {error}")
        return
    lines = [f"{number:3}. {event}" for number, event in enumerate(history.events, 1)]
    lines += [f"   Pending: {step}." for step in history.pending]
    lines += [f"   {service} is unavailable, so its events are missing." for service in history.unavailable]
    print("  History:", *lines, sep="\n  ")


def _show(record: OrderRecord) -> None:
    print(f"order {record.order_id}: {STATES.get(record.state, 'unknown')}")
    if record.HasField("order"):
        items = orders.items_of(record.order)
        books = ", ".join(f"{item.quantity} × {item.display_title}" for item in items)
        print(f"  {books}: {record.order.amount_cents} cents (€{format_cents(record.order.amount_cents)})")
        for item in items:
            if known := [f"{name} {text}" for name, text in (("SKU", item.sku), ("shelf", item.location)) if text]:
                print(f"  {item.display_title}: {', '.join(known)}")
        instrument = record.order.instrument
        code = f", confirmation code {record.confirmation_code}" if record.confirmation_code else ""
        print(f"  placed at {local_time(record.order.accepted_at_ms)}, {instrument.brand} {instrument.last_four}{code}")
    for reason in record.reasons:
        print(f"  {reason.message} ({reason.code})")
    if record.HasField("refund"):
        refund = record.refund
        at = datetime.fromtimestamp(refund.requested_at_ms / 1_000, UTC)
        copies = "the copies return to stock" if refund.restock else "the copies are lost"
        print(f"  refund requested by {refund.operator} at {at:%Y-%m-%d %H:%M:%S} UTC: {refund.reason}")
        print(f"  {copies}; " + (f"done, {refund.refund_code}" if refund.refund_code else "not done yet"))
    if record.HasField("sent"):
        print(f"  sent by {record.sent.operator} at {local_time(record.sent.sent_at_ms)}: {record.sent.packing_list}")


def _show_delivery(record: OrderRecord, customers: CustomerData | None) -> None:
    if record.erased:
        print("  the customer's data is erased")
    elif not record.delivery:
        return
    elif customers is None or (delivery := customers.delivery(record)) is None:
        print("  the address is encrypted with another key")
    else:
        print(f"  {delivery.shipping_method} to {', '.join(address_lines(delivery))}")
        print(f"  contact: {delivery.customer.contact}" + ("; wrap it as a gift" if delivery.gift_wrapping else ""))
        for name, text in (("message", delivery.gift_message), ("comment", delivery.comment)):
            if text:
                print(f"  {name}: {text}")
