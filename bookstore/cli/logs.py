"""`python -m bookstore logs`: shows the logs of the bookstore on this machine, also after it has stopped."""

import argparse
import re
import sys
import time
from pathlib import Path
from typing import Final

from bookstore.cli import hints
from bookstore.cli.nodes import Commands
from bookstore.launcher.merged_logs import MergedLogs
from utils.cluster.topology import PARTICIPANTS, cluster_of

_FOLLOW_INTERVAL_S: Final = 0.5


def add_parser(commands: Commands) -> None:
    parser = commands.add_parser("logs")
    parser.add_argument("services", nargs="*", metavar="service", help="such as order_queue, or its node order_queue_1")
    parser.add_argument("--order", type=_order_id, metavar="ID", help="an order's id, or its first eight characters")
    parser.add_argument("-f", "--follow", action="store_true", help="keep showing new lines until Ctrl-C")
    parser.set_defaults(run=_show)


def _order_id(text: str) -> str:
    if not re.fullmatch(r"[0-9a-f]{8,32}", text.lower()):
        raise argparse.ArgumentTypeError(f"{text!r} is not an order's id, nor its first eight characters")
    return text.lower()


def _show(data_directory: Path, arguments: argparse.Namespace) -> None:
    logs = MergedLogs(_chosen_logs(data_directory, arguments.services), arguments.order or "")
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
    return {log.stem, cluster_of(log.stem), PARTICIPANTS.get(log.stem, log.stem)}
