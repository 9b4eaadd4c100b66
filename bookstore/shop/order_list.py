"""Lists orders, and exports them for the accounts."""

import argparse
import csv
import sys
from collections.abc import AsyncIterator
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Final

from bookstore.shop.book_lists.files import as_text, workbook
from bookstore.shop.privacy import CustomerData
from utils.domain import spelling
from utils.domain.money import format_cents
from utils.pb import fulfilment_pb2 as pb
from utils.pb.order_queue_pb2 import OrderRecord

TIMEOUT_S: Final = 15.0
STATES: Final = {
    OrderRecord.STATE_PENDING: "pending",
    OrderRecord.STATE_APPROVED: "approved",
    OrderRecord.STATE_REJECTED: "rejected",
}
_COLUMNS: Final = (
    "order", "placed", "state", "books", "copies", "shipping", "total", "payment", "confirmation code", "refunded",
    "refund code", "sent",
)  # fmt: skip
_NUMBERS: Final = ("copies", "shipping", "total")


def add_filters(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--state", choices=STATES.values())
    sent = parser.add_mutually_exclusive_group()
    sent.add_argument("--sent", action="store_true", help="only orders that are sent")
    sent.add_argument("--unsent", action="store_true", help="only orders that have to be packed and sent")
    parser.add_argument("--day", type=_day, metavar="YYYY-MM-DD", help="the day on which it was placed")
    parser.add_argument("--title", help="a part of a book's title")
    parser.add_argument("--id", help="how the order's id begins")
    parser.add_argument("--customer", metavar="CONTACT", help="the customer's email address or phone number")


async def orders(stub: Any, **wanted: Any) -> AsyncIterator[OrderRecord]:
    """Yields all orders from the earliest on, or those that meet the conditions of ListOrdersRequest."""
    after = 0
    while True:
        page = await stub.ListOrders(pb.ListOrdersRequest(after=after, **wanted), timeout=TIMEOUT_S)
        for record in page.orders:
            yield record
        if not (after := page.next):
            return


async def filtered(stub: Any, arguments: argparse.Namespace, customers: CustomerData | None) -> list[OrderRecord]:
    """`customers` is needed for --customer."""
    found = [record async for record in orders(stub, to_be_sent=arguments.unsent) if _matches(record, arguments)]
    if arguments.customer:
        assert customers is not None
        return [record for record in found if customers.is_of(record, arguments.customer)]
    return found


def show(records: list[OrderRecord]) -> None:
    """Prints one line for each order, which other programs can read, too."""
    line = "{:32}  {:10}  {:8}  {:>10}  {:10}  {}"
    print(line.format("order", "placed", "state", "total", "sent", "books"))
    for record in records:
        row = _row(record)
        state = "refunded" if record.HasField("refund") else row["state"]
        print(line.format(row["order"], row["placed"][:10], state, row["total"], row["sent"][:10], row["books"]))


def export(records: list[OrderRecord], path: Path) -> None:
    """Writes a workbook if the name ends in .xlsx, else CSV. If the file cannot be written, exits with a message."""
    rows = [_row(record) for record in records]
    try:
        if path.suffix.lower() == ".xlsx":
            cells = [
                [Decimal(text) if text and name in _NUMBERS else text for name, text in row.items()] for row in rows
            ]
            path.write_bytes(workbook("Orders", _COLUMNS, cells))
            return
        # Spreadsheets open it as it is: with a byte order mark, and without formulas.
        with path.open("w", encoding="utf-8-sig", newline="") as file:
            writer = csv.DictWriter(file, _COLUMNS)
            writer.writeheader()
            writer.writerows({name: as_text(value) for name, value in row.items()} for row in rows)
    except OSError as error:
        sys.exit(f"{path} cannot be written: {error.strerror}")


def local_time(unix_ms: int) -> str:
    return f"{datetime.fromtimestamp(unix_ms / 1_000, UTC).astimezone():%Y-%m-%d %H:%M}" if unix_ms else ""


def _day(text: str) -> date:
    try:
        return date.fromisoformat(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is no day: write it like 2026-12-24") from None


def _matches(record: OrderRecord, arguments: argparse.Namespace) -> bool:
    title = spelling.key(arguments.title or "")
    return (
        (not arguments.state or STATES[record.state] == arguments.state)
        and (not arguments.sent or record.HasField("sent"))
        and (not arguments.day or local_time(record.order.accepted_at_ms).startswith(arguments.day.isoformat()))
        and (not title or any(title in spelling.key(item.title) for item in record.order.items))
        and record.order_id.startswith(arguments.id or "")
    )


def _row(record: OrderRecord) -> dict[str, str]:
    """An order that verification rejected has no content, and so no amounts."""
    order = record.order if record.HasField("order") else None
    return {
        "order": record.order_id,
        "placed": local_time(record.order.accepted_at_ms),
        "state": STATES[record.state],
        "books": "; ".join(f"{item.quantity} × {item.title}" for item in record.order.items),
        "copies": str(sum(item.quantity for item in order.items)) if order else "",
        "shipping": format_cents(order.shipping_cents) if order else "",
        "total": format_cents(order.amount_cents) if order else "",
        "payment": f"{order.instrument.brand} {order.instrument.last_four}".strip() if order else "",
        "confirmation code": record.confirmation_code,
        "refunded": local_time(record.refund.requested_at_ms),
        "refund code": record.refund.refund_code,
        "sent": local_time(record.sent.sent_at_ms),
    }
