"""`python -m bookstore orders`: lists, packs and refunds orders, and records payments.

    python -m bookstore orders list --day 2026-12-23 --unsent
    python -m bookstore orders list --attention
    python -m bookstore orders list --customer "Ada Lovelace"
    python -m bookstore orders in-doubt
    python -m bookstore orders export orders.csv --from 2026-10-01 --to 2026-12-31
    python -m bookstore orders payment ORDER --amount 12.50 --method transfer
    python -m bookstore orders reverse ORDER 1
    python -m bookstore orders settle ORDER --write-off 0.15
    python -m bookstore orders cancel ORDER
    python -m bookstore orders waive ORDER loyalty
    python -m bookstore orders close-withdrawal ORDER
    python -m bookstore orders pack
    python -m bookstore orders collected ORDER --method cash
    python -m bookstore orders note ORDER "Her brother collects it."
    python -m bookstore orders address ORDER --street "12 High Street"
    python -m bookstore orders ship ORDER --tracking-url https://carrier.example/123
    python -m bookstore orders contact ORDER ada@example.com
    python -m bookstore orders emails ORDER
    python -m bookstore orders resend ORDER 1
    python -m bookstore orders unsend ORDER
    python -m bookstore orders erase ada@example.com
    python -m bookstore orders show ORDER
    python -m bookstore orders refund ORDER --reason "The parcel was lost." --no-restock
    python -m bookstore orders refund ORDER --reason "Returned unopened." --book Emma --copies 1
    python -m bookstore orders refund ORDER --reason "The cover is torn." --amount 3.00
    python -m bookstore orders refunded ORDER

ORDER is an order number such as 001-041, an invoice number or an order id. Amounts are in the order's currency.

`refund` returns the full amount unless you name books or an amount. The copies are restocked unless you pass
--no-restock. A requested refund continues even if you stop the command; repeat it to see the status. Repeating a
command never refunds twice. The customer sees the reason only while payments are simulated.

`list` and `show` say what a pending order is waiting for. `cancel` ends such an order unless it is already committed.
`waive` completes a committed order without an added participant that has lost its vote.

`pack` writes a page of packing slips, and marks their orders as shipped, or as ready for collection. `slips` writes the
same page without marking them. Both leave out a card order whose payment Stripe does not confirm. `ship`, `ready` and
`collected` can override that for one order. `erase` removes a customer's personal data from their orders.

The command connects to the local shop, or to the order_queue nodes given by --nodes. Under Compose, the nodes are at
127.0.0.1:50071 to 50073. With --nodes, add --database-nodes to use the shop's time zone, name and address, and
set PAYMENT_SERVICE to pack card orders. `in-doubt` then needs both, and PARTICIPANTS if you have added any.
"""

import argparse
import os
import sys
from dataclasses import dataclass
from pathlib import Path

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, is_remote, operator_of
from bookstore.cli.order_actions import add_in_doubt
from bookstore.operation import stuck_orders
from bookstore.shop.commands import orders_emails, orders_lists, orders_money, orders_shipping
from bookstore.shop.commands.orders_output import (
    read_settings_or_warn,
    say,
    show_delivery,
    show_note,
    show_order,
    show_withdrawals,
)
from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.errors import InvalidInputError, RefusedError, ShopError, UnavailableError
from bookstore.shop.fulfilment import packing, privacy
from bookstore.shop.sales import orders, pending
from bookstore.shop.sales.order_search import could_be_contact
from bookstore.shop.sales.orders import OrderOutcome
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.config import ConfigError, from_environment, variable

_RESUME = " Repeat the command to resume."
_REPEAT = " The change may have been made: it is safe to repeat the command."
# These arguments of the library have no option of the same name.
_ADVICE = {
    "tender": " Take the payment with `orders collected ORDER --method cash`, `terminal` or `transfer`.",
    "number": " `orders show` lists the entries.",
    "note": "",
}
_RETRY_HINTS = {
    "refund": " The refund may have been requested: repeat the command.",
    "pack": _RESUME,
    "erase": _RESUME,
}


@dataclass(frozen=True)
class _Keys:
    order_id_key: str = variable("ORDER_ID_KEY", default="", secret=True)
    delivery_key: str = variable("DELIVERY_KEY", default="", secret=True)


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "orders", __doc__, run, reads_settings=True)
    show = actions.add_parser("show", help="show an order, its entries, its address, its note and its history")
    show.add_argument("order_id", metavar="ORDER")
    orders_lists.add_parsers(actions)
    add_in_doubt(actions)
    pack = actions.add_parser("pack", help="write packing slips, and mark the orders as shipped or ready")
    pack.add_argument("order_id", nargs="*", metavar="ORDER", help="pack only these orders")
    pack.add_argument("--again", metavar="PACKING_LIST", help="only reprint the slips of this packing list")
    pack.add_argument("--operator", help="who is packing (default: your user name)")
    slips = actions.add_parser("slips", help="write packing slips, without marking the orders")
    slips.add_argument("order_id", nargs="*", metavar="ORDER", help="only these orders")
    orders_shipping.add_parsers(actions)
    orders_emails.add_parsers(actions)
    unsend = actions.add_parser("unsend", help="mark orders as not shipped, so that they are packed again")
    unsend.add_argument("order_id", nargs="*", metavar="ORDER")
    unsend.add_argument("--packing-list", default="", help="all orders of this packing list")
    unsend.add_argument("--operator", help="who is making the correction (default: your user name)")
    erase = actions.add_parser("erase", help="erase the personal data of one customer")
    erase.add_argument("--operator", help="who is erasing the data (default: your user name)")
    whose = erase.add_mutually_exclusive_group(required=True)
    whose.add_argument("contact", nargs="?", help="the customer's email address or phone number")
    whose.add_argument("--order", dest="order_id", metavar="ORDER", help="erase only this order; needs no key")
    orders_money.add_parsers(actions)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    if arguments.action == "in-doubt":
        from bookstore.cli import orders_in_doubt  # noqa: PLC0415 - the other actions start faster without it

        orders_in_doubt.run(data_directory, arguments)
        return
    nodes = addressed_nodes(data_directory, arguments, "order_queue")
    database = getattr(arguments, "database_nodes", None) or ()
    if not (database or arguments.nodes):
        database = addressed_nodes(data_directory, arguments, "db_node")
    if arguments.action == "unsend" and not (arguments.order_id or arguments.packing_list):
        sys.exit("Give order numbers or a --packing-list: `orders list --sent` shows the shipped orders.")
    hint = _RETRY_HINTS.get(arguments.action, _REPEAT if "change" in arguments else "")
    try:
        payment, customers = _payment_service(data_directory, arguments), _customers(data_directory, arguments)
        with Shop(queue_nodes=nodes, database_nodes=database, payment_node=payment, customers=customers) as shop:
            _resolve_numbers(shop, arguments)
            _act(shop, data_directory / "packing", arguments)
        if arguments.action == "show":
            _show_history(data_directory, arguments)
    except UnavailableError as error:
        sys.exit(f"{error_text(error)}.{hint}")
    except ShopError as error:
        sys.exit(f"{error}.{_ADVICE[error.argument]}" if error.argument in _ADVICE else error_text(error))
    except KeyboardInterrupt:
        hint = " A requested refund continues in the background." if arguments.action == "refund" else hint
        sys.exit(f"Stopped.{hint}")


def _payment_service(data_directory: Path, arguments: argparse.Namespace) -> str:
    """Returns "" if its address is not known. Stripe then confirms no payment."""
    if arguments.nodes or is_remote():
        return os.environ.get("PAYMENT_SERVICE", "")
    return ",".join(addressed_nodes(data_directory, arguments, PAYMENT))


def _customers(data_directory: Path, arguments: argparse.Namespace) -> CustomerData | None:
    """Loads the keys from the local shop or the environment. Exits if they are missing and the action needs them."""
    try:
        keys = from_environment(_Keys)
        file = data_directory / "secrets" / "order_id_key"
        is_local = not (arguments.nodes or is_remote()) and file.exists()
        if order_id_key := file.read_text() if is_local else keys.order_id_key:
            return CustomerData(order_id_key, keys.delivery_key)
        raise ConfigError("ORDER_ID_KEY_FILE must name a copy of the orchestrator's key (docs/operate/containers.md)")
    except ConfigError as error:
        names_customer = any(getattr(arguments, name, None) for name in ("customer", "contact"))
        if arguments.action in ("pack", "slips", "address", "resend", "note") or names_customer:
            sys.exit(str(error))
        return None


def _resolve_numbers(shop: Shop, arguments: argparse.Namespace) -> None:
    """Replaces order numbers by ids before anything is changed, so that one mistyped number stops the whole command."""
    match getattr(arguments, "order_id", None):
        case str(reference):
            arguments.order_id = orders.resolve_order_id(shop, reference)
        case list(references):
            arguments.order_id = [orders.resolve_order_id(shop, reference) for reference in references]


def _act(shop: Shop, slips_folder: Path, arguments: argparse.Namespace) -> None:
    operator = operator_of(arguments) or "owner"
    match arguments.action:
        case "show":
            _show(shop, arguments.order_id)
        case "list" | "export" | "totals":
            arguments.report(shop, arguments, read_settings_or_warn(shop).time_zone)
        case "pack" if arguments.again:
            if_empty = f"Packing list {arguments.again} has no parcels: `orders show` names an order's list."
            _show_packing(packing.reprint(shop, slips_folder, arguments.again, read_settings_or_warn(shop)), if_empty)
        case "pack":
            only = arguments.order_id or None
            settings = read_settings_or_warn(shop)
            packing.pack(shop, slips_folder, operator=operator, only=only, deliver=_show_packing, settings=settings)
        case "slips":
            result = packing.save_slips(shop, slips_folder, arguments.order_id or None, read_settings_or_warn(shop))
            _show_packing(result)
        case "unsend":
            ids = arguments.order_id
            name = arguments.packing_list
            if not packing.mark_not_shipped(shop, ids, packing_list=name, operator=operator, on_progress=_show_unsent):
                print("No shipped order is on this packing list.")
        case "erase" if arguments.contact is None:
            record = privacy.erase_order(shop, arguments.order_id, operator, slips_folder)
            _show_erased(OrderOutcome(record.order_id, number=record.number))
        case "erase":
            _erase_customer(shop, arguments.contact, slips_folder, operator)
        case "emails":
            orders_emails.show_emails(orders.get_order(shop, arguments.order_id))
        case _:
            arguments.change(shop, arguments, operator)


def _show(shop: Shop, order_id: str) -> None:
    record = orders.get_order(shop, order_id)
    time_zone = read_settings_or_warn(shop).time_zone
    show_order(record, time_zone)
    for wait in pending.waits(shop, [record]).values():
        say(f"  {wait.text}")
    for waiver in stuck_orders.waivers(record):
        say(f"  {waiver}")
    show_withdrawals(record, shop.customers, time_zone)
    show_delivery(record, shop.customers)
    show_note(record, shop.customers)


def _show_packing(result: packing.PackingResult, if_empty: str = "There is nothing to pack.") -> None:
    if result.page:
        last = f"The packing slips are ready. Open and print {result.page.as_uri()}"
    else:
        last = "No packing slips were written." if result.notes else if_empty
    # The packing list cannot be resumed once this function returns, so flush to make sure that the user sees the path.
    print(*result.notes, last, sep="\n", flush=True)


def _show_unsent(outcome: OrderOutcome) -> None:
    state = "marked as not shipped" if outcome.packing_list is None else f"now on packing list {outcome.packing_list}"
    prefix = f"“{outcome.order_id}” is invalid: " if isinstance(outcome.error, InvalidInputError) else ""
    print(f"{prefix}{outcome.error}" if outcome.error else f"Order {outcome.number} is {state}.")


def _erase_customer(shop: Shop, contact: str, slips_folder: Path, operator: str) -> None:
    if not (outcomes := privacy.erase_customer(shop, contact, slips_folder, _show_erased, operator)):
        cause = "`erase` needs a whole email address or phone number, because people share names"
        if could_be_contact(contact):
            cause = "none has this contact. That is expected if you have erased this customer before"
        advice = "`orders list --customer NAME` finds orders by name, and `orders show` prints their contact."
        sys.exit(f"No order was erased: {cause}. {advice}")
    print(f"Orders of this customer: {len(outcomes)}")
    if kept := sum(outcome.error is not None for outcome in outcomes):
        sys.exit(f"Orders that still have the customer's data: {kept}")


def _show_erased(outcome: OrderOutcome) -> None:
    print(f"{outcome.error}, and repeat this command." if outcome.error else f"order {outcome.number}: erased")


def _show_history(data_directory: Path, arguments: argparse.Namespace) -> None:
    from bookstore.shop.sales import order_history  # noqa: PLC0415 - no other action needs an HTTP client

    # With --nodes, the orchestrator is assumed to be on the first node's host, at its default port.
    address = addressed_nodes(data_directory, arguments, ORCHESTRATOR)[0]
    if arguments.nodes:
        from bookstore.launcher.system import PORTS  # noqa: PLC0415 - a local shop needs none of the launcher

        address = f"{address.rpartition(':')[0]}:{PORTS[ORCHESTRATOR]}"
    try:
        history = order_history.get_history(address, arguments.order_id)
    except RefusedError:
        return
    except ShopError as error:
        print(f"  {error}")
        return
    lines = [f"{number:3}. {event}" for number, event in enumerate(history.events, 1)]
    lines += [f"   Pending: {step}." for step in history.pending]
    lines += [f"   The outcome of attempt {attempt} is unknown." for attempt in history.unknown_attempts]
    lines += [f"   {service} did not respond, so its events are missing." for service in history.unavailable]
    print("  History:", *lines, sep="\n  ")
