"""`python -m bookstore logs`: shows the logs of the bookstore on this machine, also after it has stopped."""

import argparse
import sys
import time
from pathlib import Path
from typing import Final

from bookstore.cli import extension, hints, order_argument
from bookstore.cli.nodes import Commands, addressed_nodes, exit_on
from bookstore.errors import ShopError
from bookstore.launcher.merged_logs import MergedLogs, logged_order_id
from bookstore.launcher.state import read_state
from utils.cluster.topology import PAYMENT, cluster_of
from utils.domain.order_number import position_of
from utils.identity import permissions

_FOLLOW_INTERVAL_S: Final = 0.5


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("logs")
    parser.add_argument("services", nargs="*", metavar="service", help="such as order_queue, or its node order_queue_1")
    order_argument.add_to(parser)
    parser.add_argument("-f", "--follow", action="store_true", help="keep showing new lines until Ctrl-C")
    parser.set_defaults(run=_show)


def _order_id(data_directory: Path, order: str) -> str:
    """Returns at least the start of the id."""
    position = position_of(order)
    if position is None or order_argument.is_id(order):
        return order
    queue_logs = [log for log in _chosen_logs(data_directory, []) if "order_queue" in _names(log)]
    if order_id := logged_order_id(queue_logs, position):
        return order_id
    # The queue's lines may have been rotated away, or be below LOG_LEVEL, while other lines remain.
    if read_state(data_directory) is None:
        sys.exit(f"These logs do not mention the number {order}. Give the order's id, or start the bookstore.")
    # Reading the logs must not depend on more code than it needs, because a developer may just have broken some.
    from bookstore.connection import ClusterConnection  # noqa: PLC0415

    queue = addressed_nodes(data_directory, argparse.Namespace(), "order_queue")
    with exit_on(ShopError, prefix="The order was not found: "), ClusterConnection(queue_nodes=queue) as connection:
        return extension.installed().order_id(connection, position)


def _show(data_directory: Path, arguments: argparse.Namespace) -> None:
    order_id = _order_id(data_directory, arguments.order) if arguments.order else ""
    logs = MergedLogs(_chosen_logs(data_directory, arguments.services), order_id)
    entries = logs.read()
    if arguments.order and not entries and not arguments.follow:
        sys.exit(f"These logs do not mention the order {arguments.order}.")
    sys.stdout.writelines(entries)
    while arguments.follow:
        sys.stdout.flush()
        time.sleep(_FOLLOW_INTERVAL_S)
        sys.stdout.writelines(logs.read())


def _chosen_logs(data_directory: Path, services: list[str]) -> list[Path]:
    logs = sorted(data_directory.glob("logs/*.log"))
    if not logs:
        sys.exit(f"There are no logs in {data_directory}: `{hints.command(data_directory, 'up')}` starts a bookstore.")
    for service in services:
        if not any(service in _names(log) for log in logs):
            sys.exit(f"There is no log of {service!r}. Choose from {', '.join(log.stem for log in logs)}.")
    return [log for log in logs if not services or _names(log).intersection(services)]


def _names(log: Path) -> set[str]:
    """Returns the names of the log's process and of its service."""
    return {log.stem, permissions.PAYMENT if log.stem == PAYMENT else cluster_of(log.stem)}
