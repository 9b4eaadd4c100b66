"""The arguments that the checkout's `orders` shares with the shop's."""

import argparse
import math
from collections.abc import Callable
from typing import Final

from bookstore.cli import confirmation
from bookstore.cli.nodes import Commands

_WAIT_S: Final = 30.0
_WAIT_S_MAX: Final = 86_400


def add_in_doubt(actions: Commands) -> None:
    in_doubt = actions.add_parser("in-doubt", help="list the orders for which a participant waits for a decision")
    in_doubt.add_argument("--json", action="store_true", help="print JSON")


def add_change(actions: Commands, name: str, summary: str, change: Callable[..., None]) -> argparse.ArgumentParser:
    """Registers an action of `orders` that changes one order, and calls `change(connection, arguments, operator)`."""
    parser = actions.add_parser(name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.")
    parser.add_argument("order_id", metavar="ORDER", help="the order number or the order id")
    parser.add_argument("--operator", help="who is making the change (default: your user name)")
    parser.set_defaults(change=change)
    return parser


def add_waive(actions: Commands, change: Callable[..., None]) -> None:
    waive = add_change(actions, "waive", "complete a committed order without a participant that lost its vote", change)
    waive.add_argument("participant", metavar="PARTICIPANT", help="its name in PARTICIPANTS")
    confirmation.add_option(waive, "the order's number, to confirm without a prompt", metavar="NUMBER")


def add_wait(parser: argparse.ArgumentParser) -> None:
    summary = "how long to wait (default: 30)"
    parser.add_argument("--wait", type=_seconds, default=_WAIT_S, metavar="SECONDS", help=summary)


def _seconds(text: str) -> float:
    seconds = float(text)
    if math.isnan(seconds):
        raise ValueError(text)
    return min(max(seconds, 0), _WAIT_S_MAX)
