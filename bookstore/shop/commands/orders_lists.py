"""The actions of `bookstore orders` that list, export or add up orders."""

import argparse
import sys
from collections.abc import Iterable, Iterator
from datetime import date
from pathlib import Path
from typing import get_args

from msgspec.structs import replace

from bookstore.cli.nodes import Commands
from bookstore.shop.commands.export_file import export_file
from bookstore.shop.commands.orders_output import show_list
from bookstore.shop.connection import Shop
from bookstore.shop.rules.orders.order_status import Status
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import exports, orders, pending, reports
from utils.rpc.skipped_orders import SkippedOrders
from utils.text.money_text import display_amount


def add_parsers(actions: Commands) -> None:
    _add_filters(actions.add_parser("list", help="list orders, oldest first"))
    export = actions.add_parser("export", help="export orders as they are now (for accounting, see `ledger export`)")
    export.add_argument("file", type=Path, help="CSV, or an Excel workbook if its name ends in .xlsx")
    _add_filters(export)
    export.add_argument("--simulated", action="store_true", help="only the orders whose payment is simulated")
    add_days(actions.add_parser("totals", help="add up payments and refunds by their dates (default: this month)"))
    for name, report in (("list", _list), ("export", _export), ("totals", _totals)):
        actions.choices[name].set_defaults(report=report)


def _add_filters(parser: argparse.ArgumentParser) -> None:
    state = parser.add_mutually_exclusive_group()
    state.add_argument("--state", choices=get_args(Status))
    state.add_argument(
        "--unpaid", action="store_const", const="unpaid", dest="state", help="only orders with a due bill"
    )
    parser.add_argument("--overdue", action="store_true", help="only unpaid orders whose deadline has passed")
    _add_list(parser, "attention", "only owed refunds, notices, wrong amounts and undeliverable email")
    _add_list(parser, "review", "only orders that wait for a fraud review")
    _add_list(parser, "withdrawn", "only orders with an open withdrawal")
    parser.add_argument("--lab", action="store_true", help="only the lab's test orders, which are otherwise left out")
    sent = parser.add_mutually_exclusive_group()
    sent.add_argument("--sent", action="store_const", const=True, help="only shipped orders")
    sent.add_argument("--unsent", action="store_const", const=False, dest="sent", help="only orders waiting to ship")
    _add_list(parser, "to-pack", "only orders that need their packing slip")
    _add_list(parser, "ready", "only orders that are ready for collection")
    parser.add_argument("--day", type=_day, metavar="YYYY-MM-DD", help="the day on which the order was placed")
    add_days(parser)
    parser.add_argument("--title", dest="title_part", metavar="TITLE", help="part of a book's title, as it was sold")
    parser.add_argument("--id", dest="id_prefix", metavar="ID", help="the start of the order id")
    parser.add_argument("--customer", metavar="TEXT", help="an email address, a phone number, a name or a postcode")


def _add_list(parser: argparse.ArgumentParser, name: str, description: str) -> None:
    parser.add_argument(f"--{name}", action="append_const", const=name, dest="lists", default=[], help=description)


def add_days(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--from", dest="first_day", type=_day, metavar="YYYY-MM-DD", help="the first day of a range")
    parser.add_argument("--to", dest="last_day", type=_day, metavar="YYYY-MM-DD", help="the last day of a range")


def chosen_days(given: argparse.Namespace, time_zone: str) -> tuple[date, date]:
    """Returns the days of `add_days`. The last defaults to today, and the first to the start of the last's month."""
    last_day = given.last_day or reports.today(time_zone)
    first_day = given.first_day or last_day.replace(day=1)
    if last_day < first_day:
        sys.exit(f"the last day must not be before the first day (--from {first_day} --to {last_day})")
    return first_day, last_day


def _day(text: str) -> date:
    try:
        return date.fromisoformat(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a date like 2026-12-24") from None


def _list(shop: Shop, arguments: argparse.Namespace, time_zone: str) -> None:
    skipped = SkippedOrders()
    records = _filtered(shop, arguments, time_zone, lab=arguments.lab, skipped=skipped)
    show_list(pending.with_waits(shop, records), time_zone, skipped)
    if skipped:
        # The exit status keeps a script from taking the list for complete.
        sys.exit("\n".join(f"left out: {order}" for order in skipped))


def _filtered(
    shop: Shop, given: argparse.Namespace, time_zone: str, *, lab: bool | None, skipped: SkippedOrders | None = None
) -> Iterator[ShopRecord]:
    """The options of `_add_filters` are stored under the names of OrderFilter's fields."""
    fields = {name: value for name, value in vars(given).items() if name in orders.OrderFilter.__struct_fields__}
    wanted = replace(orders.OrderFilter(**fields), lists=tuple(given.lists), lab=lab)
    return orders.iter_matching(shop, wanted, time_zone, skipped=skipped)


class _Counted:
    """Counts the orders that pass through it."""

    def __init__(self, records: Iterable[ShopRecord]) -> None:
        self._records = records
        self.count = 0

    def __iter__(self) -> Iterator[ShopRecord]:
        for record in self._records:
            self.count += 1
            yield record


def _export(shop: Shop, arguments: argparse.Namespace, time_zone: str) -> None:
    # The lab's orders are fetched in any case, to report how many are left out.
    records = _filtered(shop, arguments, time_zone, lab=arguments.lab or None)
    if arguments.simulated or arguments.lab:
        found = chosen = _Counted(filter(exports.has_simulated_payment, records))
    else:
        is_kept = exports.export_rule(_filtered(shop, arguments, time_zone, lab=None))
        found = _Counted(records)
        chosen = _Counted(filter(is_kept, found))
    with export_file(arguments.file) as file:
        exports.write_orders(file, chosen, arguments.file.suffix, time_zone)
    print(f"Exported {chosen.count} orders to {arguments.file}")
    if found.count > chosen.count:
        print(f"Test orders left out: {found.count - chosen.count}")


def _totals(shop: Shop, given: argparse.Namespace, time_zone: str) -> None:
    first_day, last_day = chosen_days(given, time_zone)
    totals = reports.sales_totals(shop, first_day, last_day, time_zone)
    print(f"{'Payments and refunds' if totals else 'No payments or refunds'} from {first_day} to {last_day}")
    for sales in totals:
        amounts = {"paid": sales.paid_cents, "refunded": sales.refunded_cents, "net": sales.net_cents}
        amounts |= {"tax": sales.tax_cents, "tax refunded": sales.tax_refunded_cents}
        listed = ", ".join(f"{name} {display_amount(cents, sales.currency)}" for name, cents in amounts.items())
        print(f"  {sales.currency}: orders {sales.orders}, {listed}")
