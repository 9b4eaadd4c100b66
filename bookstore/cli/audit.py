"""`python -m bookstore audit`: checks that the orders agree with the payments, refunds and reservations.

    python -m bookstore audit

The shop keeps selling meanwhile. With Stripe, the audit also lists payments there that no order knows. The exit status
is 0 if everything agrees, 1 if there is a mismatch, and 2 if the audit could not be completed.
"""

import argparse
import sys
from pathlib import Path
from typing import Final, NoReturn

from bookstore.cli import hints
from bookstore.cli.nodes import Commands, addressed_nodes, error_text
from bookstore.launcher.system import PAYMENT
from bookstore.shop.audit import audit
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError

_MISMATCH: Final = 1
_INCOMPLETE: Final = 2


def add_parser(commands: Commands) -> None:
    commands.add_parser(
        "audit",
        help="check the orders against payments, refunds and reservations",
        description=hints.description(__doc__),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    ).set_defaults(run=run)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        queue, database, (payment, *_) = (
            addressed_nodes(data_directory, arguments, name) for name in ("order_queue", "db_node", PAYMENT)
        )
    except SystemExit as stopped:
        _give_up(str(stopped.code))
    with Shop(queue_nodes=queue, database_nodes=database, payment_node=payment) as shop:
        try:
            report = audit(shop)
        except ShopError as error:
            _give_up(f"The audit could not be completed: {error_text(error)}")
    for line in (*report.mismatches, *report.notes):
        print(line)
    print(f"Orders: {report.orders:,}. Payments: {report.payments:,}. Mismatches: {len(report.mismatches):,}.")
    if report.mismatches:
        sys.exit(_MISMATCH)


def _give_up(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(_INCOMPLETE)
