"""`python -m bookstore db`: reads and writes the replicated database.

    python -m bookstore db list stock:
    python -m bookstore db get "stock:Book A"
    python -m bookstore db set "stock:Book A" 100 --if-version 3
    python -m bookstore db take "Book A" 2
    python -m bookstore db status

The command connects to the local shop, or to the nodes given by --nodes. Under Compose, the nodes are at
127.0.0.1:50066 to 50068.
"""

import argparse
import re
import sys
from collections.abc import Iterable
from pathlib import Path

from bookstore.cli import extension
from bookstore.cli.nodes import Commands, add_command, addressed_nodes, exit_on
from bookstore.cli.table import Cell, print_table, table_of
from bookstore.connection import TIMEOUT_S, ClusterConnection
from bookstore.errors import ShopError
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import OFFICE_PREFIX, PRICE_PREFIX, STOCK_PREFIX
from utils.rpc.errors import ServiceError


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "db", __doc__, run)
    get = actions.add_parser("get", help="show the value, version and reserved copies of a key")
    get.add_argument("key")
    list_keys = actions.add_parser("list", help="show all keys except the back office's, or those with a prefix")
    list_keys.add_argument("prefix", nargs="?", default="", help=f"such as {STOCK_PREFIX} or {PRICE_PREFIX}")
    for read in (get, list_keys):
        read.add_argument("--stale", action="store_true", help="read from any node, and show the maximum staleness")
    write = actions.add_parser("set", help="write a stock level, a price in cents, or a key of your own")
    write.add_argument("key")
    write.add_argument("value", help="an integer or a string")
    write.add_argument(
        "--if-version", type=int, help="write only if the key has this version; 0 means that it must not exist"
    )
    take = actions.add_parser("take", help="take copies of a book from the stock")
    take.add_argument("title", help="the id, SKU, ISBN or title of the book")
    take.add_argument("copies", type=int)
    actions.add_parser("status", help="show each node's role, last applied index and reservations")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    nodes = addressed_nodes(data_directory, arguments, "db_node")
    with exit_on(ShopError):
        if arguments.action == "take":
            left = extension.installed().take_copies(nodes, arguments.title, arguments.copies)
            print(f"{left} copies of {arguments.title} are left")
            return
        with ClusterConnection(database_nodes=nodes) as connection:
            _act(connection, arguments)


def _act(connection: ClusterConnection, arguments: argparse.Namespace) -> None:
    database = connection.database
    match arguments.action:
        case "get" if arguments.stale:
            response = connection.run(database.read_stale, arguments.key, timeout_s=TIMEOUT_S)
            _show(response.entries, response.stale_ms)
        case "get":
            _show([connection.run(database.read, arguments.key, timeout_s=TIMEOUT_S)])
        case "list" if arguments.stale:
            response = connection.run(database.read_all_stale, arguments.prefix, timeout_s=TIMEOUT_S)
            _show(_listed(response.entries), response.stale_ms)
        case "list":
            _show(_listed(connection.run(database.read_all, arguments.prefix, timeout_s=TIMEOUT_S)))
        case "set":
            key, value = arguments.key, arguments.value
            value = int(value) if re.fullmatch("-?[0-9]+", value) else value
            version = connection.run(
                database.write, key, value, expected_version=arguments.if_version, timeout_s=TIMEOUT_S
            )
            print(f"{key} = {value} (version {version})")
        case "status":
            _show_status(connection)


def _listed(entries: Iterable[DatabaseEntry]) -> list[DatabaseEntry]:
    """Leaves out the back office's keys, which hold its encrypted login."""
    return [entry for entry in entries if not entry.key.startswith(OFFICE_PREFIX)]


def _show(entries: Iterable[DatabaseEntry], stale_ms: int | None = 0) -> None:
    table = table_of("key", "value", "version", "reserved", numbers=("value", "version", "reserved"))
    for entry in entries:
        table.add_row(entry.key, str(entry.value), str(entry.version), str(entry.reserved))
    print_table(table)
    if stale_ms != 0:
        print(f"At most {stale_ms} ms old." if stale_ms is not None else "The age of this data is unknown.")


def _show_status(connection: ClusterConnection) -> None:
    numbers = ("term", "applied", "keys", "reservations", "staleness")
    table = table_of("address", "node", "role", *numbers, numbers=numbers)
    statuses = connection.run(connection.database.node_statuses, timeout_s=TIMEOUT_S)
    for address, status in statuses.items():
        if isinstance(status, ServiceError):
            table.add_row(address, "-", Cell("does not answer", "red"))
            continue
        table.add_row(
            address,
            status.node_id,
            "primary" if status.is_primary else f"replica of {status.primary_id or 'an unknown primary'}",
            str(status.term),
            str(status.last_applied),
            str(status.keys),
            str(len(status.reservations)),
            f"{status.stale_ms} ms" if status.HasField("stale_ms") else "unknown",
        )
    print_table(table)
    failures = [status.message for status in statuses.values() if isinstance(status, ServiceError)]
    for message in failures:
        print(message)
    if len(failures) == len(statuses):
        sys.exit("no node answers")
