"""`python -m bookstore ledger`: adds up and exports the entries of sales and money.

    python -m bookstore ledger totals --from 2026-10-01 --to 2026-12-31
    python -m bookstore ledger export ledger.csv --from 2026-10-01 --to 2026-12-31

Each entry counts on its own day, in the shop's time zone, so a report about days that have ended never changes. --to
defaults to today, and --from to the first day of that month. Simulated money is never added to real money.

The command connects to the local shop, or to the order_queue nodes given by --nodes. With --nodes, add
--database-nodes to use the shop's time zone.
"""

import argparse
import functools
import sys
from datetime import date
from pathlib import Path

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, exit_on
from bookstore.cli.table import print_table, table_of
from bookstore.shop.commands.export_file import write_export
from bookstore.shop.commands.orders_lists import add_days, chosen_days
from bookstore.shop.connection import Shop
from bookstore.shop.errors import NotConfiguredError, ShopError
from bookstore.shop.sales import accounts, ledger_export
from bookstore.shop.storage import read_settings
from utils.settings.schema import ShopSettings
from utils.text.money_text import display_amount


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "ledger", __doc__, run, reads_settings=True)
    add_days(actions.add_parser("totals", help="add up the sales and the money received (default: this month)"))
    export = actions.add_parser("export", help="write the entries to a file (default: this month)")
    export.add_argument("file", type=Path, help="CSV, or an Excel workbook if its name ends in .xlsx")
    add_days(export)
    export.add_argument("--simulated", action="store_true", help="write the simulated entries instead of the real ones")
    actions.add_parser("reopen", help="reopen the future days that a wrong clock has closed")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    nodes, database = addressed_nodes(data_directory, arguments, "order_queue"), arguments.database_nodes or ()
    if not (database or arguments.nodes):
        database = addressed_nodes(data_directory, arguments, "db_node")
    with exit_on(ShopError), Shop(queue_nodes=nodes, database_nodes=database) as shop:
        if arguments.action == "reopen":
            print("New entries get today's date again." if accounts.reopen_future(shop) else "No future day is closed.")
            return
        settings = _settings(shop)
        days = chosen_days(arguments, settings.time_zone)
        if arguments.action == "export":
            _export(shop, arguments, *days, settings)
        else:
            _totals(shop, *days, settings)


def _settings(shop: Shop) -> ShopSettings:
    """Fails if the database is down, because the wrong time zone would put entries into the wrong period."""
    try:
        return read_settings(shop)
    except NotConfiguredError:
        print("Days are in this machine's time zone. Add --database-nodes to use the shop's.", file=sys.stderr)
        return ShopSettings()


def _export(shop: Shop, given: argparse.Namespace, first_day: date, last_day: date, settings: ShopSettings) -> None:
    path = given.file
    file = ledger_export.export_ledger(shop, first_day, last_day, path.suffix, settings, simulated=given.simulated)
    write_export(path, file.content)
    what = ("simulated " if file.is_simulated else "") + ("entry" if file.entries == 1 else "entries")
    print(f"Exported {file.entries} {what} ({first_day} to {last_day}) to {path}")
    if file.left_out and file.is_simulated:
        print(f"Real entries left out: {file.left_out}")
    elif file.left_out:
        print(f"Simulated entries left out: {file.left_out} (--simulated exports them)")


def _totals(shop: Shop, first_day: date, last_day: date, settings: ShopSettings) -> None:
    found = accounts.statements(accounts.entry_sums(shop, first_day, last_day, settings.time_zone))
    print(f"{'Entries' if found else 'No entries'} from {first_day} to {last_day}")
    for statement in found:
        amount = functools.partial(display_amount, currency=statement.currency)
        title = f"Simulated {statement.currency} (not real money)" if statement.is_simulated else statement.currency
        columns = ("total sales", "tax in them", "money received")
        table = table_of(title, *columns, numbers=columns)
        kinds = statement.sales | statement.money
        for heading, lines in {"kind": kinds, **statement.breakdowns}.items():
            table.add_row(f"By {heading}")
            for label, total in lines.items():
                table.add_row(f"  {label}", *map(amount, total.amounts_cents))
        table.add_row("Total", *map(amount, statement.total.amounts_cents))
        print()
        print_table(table)
