"""The option --order of the commands that search logs. It takes an order's number, its id, or the id's start."""

import argparse
import re
from typing import TYPE_CHECKING, Final

from bookstore.cli import extension
from utils.domain.order_number import position_of

if TYPE_CHECKING:
    from bookstore.connection import ClusterConnection

_START_OF_ID: Final = re.compile(r"[0-9a-f]{8,32}")


def add_to(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--order", type=_order, help="an order's number, its id, or the id's first eight characters")


def is_id(order: str) -> bool:
    """Eight or more digits are an order number only with their hyphen."""
    return _START_OF_ID.fullmatch(order) is not None


def id_of(connection: "ClusterConnection", order: str) -> str:
    """Looks a number up in the queue, and returns any other text unchanged. Raises ShopError."""
    position = None if is_id(order) else position_of(order)
    return order if position is None else extension.installed().order_id(connection, position)


def _order(text: str) -> str:
    if not is_id(text.lower()) and position_of(text) is None:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not an order's id, its first eight characters, or a valid order number such as 001-041"
        )
    return text.lower()
