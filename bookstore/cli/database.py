"""`python -m bookstore db`: reads and writes the replicated database.

    python -m bookstore db list stock:
    python -m bookstore db get "stock:Book A"
    python -m bookstore db set "stock:Book A" 100 --if-version 3
    python -m bookstore db take "Book A" 2
    python -m bookstore db status

It calls the bookstore that runs here, or the nodes that --nodes names. Compose publishes them at 127.0.0.1:50066 to
50068.
"""

import argparse
import asyncio
import contextlib
import re
import sys
from collections.abc import Iterable
from pathlib import Path

from bookstore.cli.nodes import Commands, add_command, addressed_nodes
from bookstore.cli.table import print_table, table_of
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import PRICE_PREFIX, STOCK_PREFIX
from utils.rpc.errors import ServiceError

TIMEOUT_S = 10.0


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "db", "read and write the database", __doc__, run)
    get = actions.add_parser("get", help="show the value, version and reserved copies of a key")
    get.add_argument("key")
    list_keys = actions.add_parser("list", help="show all keys, or those with a prefix")
    list_keys.add_argument("prefix", nargs="?", default="", help=f"such as {STOCK_PREFIX} or {PRICE_PREFIX}")
    for read in (get, list_keys):
        read.add_argument("--stale", action="store_true", help="ask any node, and say how old the answer can be")
    write = actions.add_parser("set", help="write a key")
    write.add_argument("key")
    write.add_argument("value", help="a whole number, or a text")
    write.add_argument("--if-version", type=int, help="write only if the key has this version; 0: if it is new")
    take = actions.add_parser("take", help="take copies of a book from the stock")
    take.add_argument("title")
    take.add_argument("copies", type=int)
    actions.add_parser("status", help="show each node: its role, what it has applied, its reservations")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """If the command fails, exits with a message."""
    nodes = addressed_nodes(data_directory, arguments, "db_node")
    try:
        asyncio.run(_act(nodes, arguments))
    except ServiceError as error:
        sys.exit(f"{error.message} ({error.code})")


async def _act(nodes: list[str], arguments: argparse.Namespace) -> None:
    async with contextlib.aclosing(DatabaseClient(nodes)) as database:
        match arguments.action:
            case "get" if arguments.stale:
                answer = await database.read_stale(arguments.key, timeout_s=TIMEOUT_S)
                _show(answer.entries, answer.stale_ms)
            case "get":
                _show([await database.read(arguments.key, timeout_s=TIMEOUT_S)])
            case "list" if arguments.stale:
                answer = await database.read_all_stale(arguments.prefix, timeout_s=TIMEOUT_S)
                _show(answer.entries, answer.stale_ms)
            case "list":
                _show(await database.read_all(arguments.prefix, timeout_s=TIMEOUT_S))
            case "set":
                value = int(arguments.value) if re.fullmatch("-?[0-9]+", arguments.value) else arguments.value
                version = await database.write(
                    arguments.key, value, expected_version=arguments.if_version, timeout_s=TIMEOUT_S
                )
                print(f"{arguments.key} = {value} (version {version})")
            case "take":
                left = await database.decrement_stock(arguments.title, arguments.copies, timeout_s=TIMEOUT_S)
                print(f"{left} copies of {arguments.title} are left")
            case "status":
                await _show_status(database)


def _show(entries: Iterable[DatabaseEntry], stale_ms: int | None = 0) -> None:
    table = table_of("key", "value", "version", "reserved", numbers=("value", "version", "reserved"))
    for entry in entries:
        table.add_row(entry.key, str(entry.value), str(entry.version), str(entry.reserved))
    print_table(table, markup=False)
    if stale_ms != 0:
        print(f"At most {stale_ms} ms old." if stale_ms is not None else "How old this is, is not known.")


async def _show_status(database: DatabaseClient) -> None:
    numbers = ("term", "applied", "keys", "reservations", "at most old")
    table = table_of("address", "node", "role", *numbers, numbers=numbers)
    statuses = await database.node_statuses(timeout_s=TIMEOUT_S)
    for address, status in statuses.items():
        if isinstance(status, ServiceError):
            table.add_row(address, "-", "[red]does not answer[/]")
            continue
        table.add_row(
            address,
            status.node_id,
            "primary" if status.is_primary else f"replica of {status.primary_id or 'nobody known'}",
            str(status.term),
            str(status.last_applied),
            str(status.keys),
            str(len(status.reservations)),
            f"{status.stale_ms} ms" if status.HasField("stale_ms") else "not known",
        )
    print_table(table)
    silent = [status.message for status in statuses.values() if isinstance(status, ServiceError)]
    for message in silent:
        print(message)
    if len(silent) == len(statuses):
        sys.exit("no node answers")
