"""`python -m bookstore orders`: lists, packs and refunds orders.

    python -m bookstore orders list --day 2026-12-23 --unsent
    python -m bookstore orders export orders.csv
    python -m bookstore orders pack
    python -m bookstore orders unsend ORDER_ID
    python -m bookstore orders erase ada@example.com
    python -m bookstore orders show ORDER_ID
    python -m bookstore orders refund ORDER_ID --reason "Came back unopened."
    python -m bookstore orders refund ORDER_ID --reason "The parcel was lost." --no-restock

A refund takes back an approved order. The customer gets the whole amount and reads the reason. The copies return to the
stock, unless they are lost. Once requested, the refund goes on even if you stop this command. Repeat the command to see
whether it is done.

`pack` writes a page with a packing slip for each order that is to be sent, and marks these orders as sent. `erase`
removes what the orders of one customer hold of that person: name, contact, address, message and comment.

It calls the bookstore that runs here, or the nodes of order_queue that --nodes names. Compose publishes them at
127.0.0.1:50071 to 50073.
"""

import argparse
import asyncio
import contextlib
import getpass
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from bookstore.cli import order_history
from bookstore.cli.nodes import Commands, add_command, addressed_nodes
from bookstore.launcher.system import ORCHESTRATOR, PORTS
from bookstore.shop import order_list, packing
from bookstore.shop.order_list import STATES, local_time
from bookstore.shop.packing_slips import address_lines
from bookstore.shop.privacy import CustomerData
from utils.config import ConfigError
from utils.domain.money import format_cents
from utils.pb import fulfilment_pb2_grpc, order_queue_pb2, order_queue_pb2_grpc, refund_pb2, refund_pb2_grpc
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable

TIMEOUT_S = 10.0
_REPEAT = " Repeat the command: it goes on where it stopped."


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "orders", "list, pack, refund and export orders", __doc__, run)
    actions.add_parser("show", help="show an order, where it goes, and what happened to it").add_argument("order_id")
    order_list.add_filters(actions.add_parser("list", help="list orders, the earliest first"))
    export = actions.add_parser("export", help="write orders to a file for the accounts")
    export.add_argument("file", type=Path, help="CSV, or an Excel workbook if its name ends in .xlsx")
    order_list.add_filters(export)
    pack = actions.add_parser("pack", help="write packing slips for the orders to be sent, and mark them as sent")
    pack.add_argument("order_id", nargs="*", help="pack only these orders")
    pack.add_argument("--again", metavar="PACKING_LIST", help="only write the page of this packing list again")
    pack.add_argument("--operator", help="who packs (default: your user name)")
    unsend = actions.add_parser("unsend", help="orders were marked as sent by mistake: they are to be sent")
    unsend.add_argument("order_id", nargs="*")
    unsend.add_argument("--packing-list", default="", help="all orders of this packing list")
    unsend.add_argument("--operator", help="who corrects it (default: your user name)")
    erase = actions.add_parser("erase", help="erase the personal data of one customer")
    erase.add_argument("contact", help="the customer's email address or phone number, as on the order")
    refund = actions.add_parser("refund", help="take back an approved order, and refund all of it")
    refund.add_argument("order_id")
    refund.add_argument("--reason", required=True, help="the customer reads it")
    refund.add_argument("--no-restock", action="store_true", help="the copies are lost, and do not return to the stock")
    refund.add_argument("--operator", help="who requests it (default: your user name)")
    refund.add_argument("--wait", type=float, default=30.0, metavar="SECONDS", help="wait so long for it (default: 30)")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """If the command fails, or a refund is not done after the wait, exits with a message."""
    nodes = addressed_nodes(data_directory, arguments, "order_queue")
    if arguments.action == "unsend" and not (arguments.order_id or arguments.packing_list):
        sys.exit("Name the orders that are not sent, or their --packing-list: `orders list --sent` shows them.")
    try:
        customers = CustomerData.of(data_directory, is_elsewhere=bool(arguments.nodes))
    except ConfigError as error:
        if arguments.action in ("pack", "erase") or getattr(arguments, "customer", None):
            sys.exit(str(error))
        customers = None
    try:
        asyncio.run(_act(nodes, arguments, customers, data_directory / "packing"))
        if arguments.action == "show":
            order_history.show(_orchestrator(data_directory, arguments), arguments.order_id)
    except (Unavailable, DeadlineExceeded) as error:
        unknown = {
            "refund": " The refund may be requested or not: repeat the command.",
            "pack": _REPEAT,
            "erase": _REPEAT,
        }
        sys.exit(f"{error.message} ({error.code}).{unknown.get(arguments.action, '')}")
    except ServiceError as error:
        sys.exit(f"{error.message} ({error.code})")
    except KeyboardInterrupt:
        can_go_on = arguments.action in ("pack", "erase")
        sys.exit(f"Stopped.{_REPEAT}" if can_go_on else "Stopped. A refund that is requested goes on by itself.")


def _orchestrator(data_directory: Path, arguments: argparse.Namespace) -> str:
    """Returns its host:port. Beside the nodes that --nodes names, it has the port that every deployment gives it."""
    if arguments.nodes:
        host, _, _ = arguments.nodes[0].rpartition(":")
        return f"{host}:{PORTS[ORCHESTRATOR]}"
    (address,) = addressed_nodes(data_directory, arguments, ORCHESTRATOR)
    return address


async def _act(nodes: list[str], arguments: argparse.Namespace, customers: CustomerData | None, pages: Path) -> None:
    async with contextlib.aclosing(ClusterChannel(nodes)) as channel:
        stub: Any = fulfilment_pb2_grpc.FulfilmentServiceStub(channel)  # type: ignore[arg-type]
        match arguments.action:
            case "refund":
                await _refund(channel, arguments)
            case "show":
                queue = order_queue_pb2_grpc.OrderQueueServiceStub(channel)  # type: ignore[arg-type]
                request = order_queue_pb2.GetOrderRequest(order_id=arguments.order_id, with_delivery=True)
                record = (await queue.GetOrder(request, timeout=TIMEOUT_S)).record
                _show(record)
                _show_delivery(record, customers)
            case "list":
                order_list.show(await order_list.filtered(stub, arguments, customers))
            case "export":
                records = await order_list.filtered(stub, arguments, customers)
                order_list.export(records, arguments.file)
                print(f"{len(records)} orders are in {arguments.file}")
            case "pack" if arguments.again:
                assert customers is not None
                if not await packing.write_page(stub, customers, pages, arguments.again):
                    print(f"No parcel is on a packing list {arguments.again}: `orders show` names an order's list.")
            case "pack":
                assert customers is not None
                await packing.pack(stub, customers, pages, _operator(arguments), arguments.order_id)
            case "unsend":
                await packing.take_back(stub, _operator(arguments), arguments.order_id, arguments.packing_list)
            case "erase":
                assert customers is not None
                await customers.erase(stub, order_list.orders(stub), arguments.contact)
                packing.remove_pages(pages)


async def _refund(channel: ClusterChannel, arguments: argparse.Namespace) -> None:
    stub = refund_pb2_grpc.RefundServiceStub(channel)  # type: ignore[arg-type]
    request = refund_pb2.RequestRefundRequest(
        order_id=arguments.order_id,
        operator=_operator(arguments),
        reason=arguments.reason,
        restock=not arguments.no_restock,
        wait_ms=max(0, int(arguments.wait * 1_000)),
    )
    record = (await stub.RequestRefund(request, timeout=arguments.wait + TIMEOUT_S)).record
    _show(record)
    if not record.refund.refund_code:
        sys.exit(f"Requested, and not done after {arguments.wait:g} s: it goes on by itself.")


def _operator(arguments: argparse.Namespace) -> str:
    return arguments.operator or getpass.getuser()


def _show(record: order_queue_pb2.OrderRecord) -> None:
    print(f"order {record.order_id}: {STATES.get(record.state, 'unknown')}")
    if record.HasField("order"):
        books = ", ".join(f"{item.quantity} × {item.title}" for item in record.order.items)
        print(f"  {books}: {record.order.amount_cents} cents (€{format_cents(record.order.amount_cents)})")
        instrument = record.order.instrument
        code = f", confirmation code {record.confirmation_code}" if record.confirmation_code else ""
        print(f"  placed at {local_time(record.order.accepted_at_ms)}, {instrument.brand} {instrument.last_four}{code}")
    for reason in record.reasons:
        print(f"  {reason.message} ({reason.code})")
    if record.HasField("refund"):
        refund = record.refund
        at = datetime.fromtimestamp(refund.requested_at_ms / 1_000, UTC)
        copies = "the copies return to the shelf" if refund.restock else "the copies are lost"
        print(f"  refund requested by {refund.operator} at {at:%Y-%m-%d %H:%M:%S} UTC: {refund.reason}")
        print(f"  {copies}; " + (f"done, {refund.refund_code}" if refund.refund_code else "not done yet"))
    if record.HasField("sent"):
        print(f"  sent by {record.sent.operator} at {local_time(record.sent.sent_at_ms)}: {record.sent.packing_list}")


def _show_delivery(record: order_queue_pb2.OrderRecord, customers: CustomerData | None) -> None:
    if record.erased:
        print("  the customer's data is erased")
    elif not record.delivery:
        return
    elif customers is None or (delivery := customers.delivery(record)) is None:
        print("  the address is sealed with another key")
    else:
        print(f"  {delivery.shipping_method} to {address_lines(delivery).replace(chr(10), ', ')}")
        print(f"  contact: {delivery.customer.contact}" + ("; wrap it as a gift" if delivery.gift_wrapping else ""))
        for name, text in (("message", delivery.gift_message), ("comment", delivery.comment)):
            if text:
                print(f"  {name}: {text}")
