"""`python -m bookstore audit`: checks that the orders agree with the payments, refunds, reservations and stock.

    python -m bookstore audit
    python -m bookstore audit --accept-lost-orders 12
    python -m bookstore audit --accept-loss order_queue

It also compares the replicas of each cluster, and with Stripe, it lists payments there that no order knows. The shop
keeps selling meanwhile. The exit status is 0 if everything agrees, 1 if there is a mismatch, and 2 if the audit could
not be completed.
"""

import argparse
import sys
from pathlib import Path
from typing import Final, NoReturn

from bookstore.cli import warnings
from bookstore.cli.nodes import Commands, add_described, addressed_nodes, error_text
from bookstore.operation import order_archive, replicas, witnesses
from bookstore.operation.clusters import FormatCommand
from bookstore.shop.checks.audit import audit
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from utils.cluster.topology import PAYMENT
from utils.cluster.witnesses import ACCEPTABLE

_MISMATCH: Final = 1
_INCOMPLETE: Final = 2


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "audit", __doc__)
    instead = parser.add_mutually_exclusive_group()
    instead.add_argument(
        "--accept-lost-orders",
        type=_count,
        metavar="COUNT",
        help="instead of auditing, stop reporting the orders that PostgreSQL has lost and no backup has",
    )
    instead.add_argument(
        "--accept-loss",
        nargs="+",
        choices=ACCEPTABLE,
        metavar="STORE",
        help=f"instead of auditing, continue without the data that these stores have lost: {', '.join(ACCEPTABLE)}",
    )
    parser.set_defaults(run=run)


def _count(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < 2**63:
        raise argparse.ArgumentTypeError("expected the number of lost orders that the audit reports")
    return int(text)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        queue, database, payment = (
            addressed_nodes(data_directory, arguments, name) for name in ("order_queue", "db_node", PAYMENT)
        )
    except SystemExit as stopped:
        _give_up(str(stopped.code))
    with Shop(queue_nodes=queue, database_nodes=database, payment_node=",".join(payment)) as shop:
        try:
            if arguments.accept_loss:
                _accept_loss(shop, arguments.accept_loss, warnings.command_for(data_directory))
                return
            _exit_if_stopped(shop, data_directory)
            if arguments.accept_lost_orders:
                order_archive.accept_loss(shop, arguments.accept_lost_orders)
                print("No lost order is reported any more. Make a backup now.")
                return
            shop.run(warnings.print_advice, data_directory, warnings.cluster_addresses(data_directory))
            compared = shop.run(replicas.compare, warnings.cluster_addresses(data_directory))
            # These lines come first, because a wrong replica may be why the rest fails.
            for finding in (*compared.mismatches, *compared.notes):
                print(finding)
            report = audit(shop)
        except ShopError as error:
            if arguments.accept_loss or arguments.accept_lost_orders:
                _give_up(f"The loss could not be accepted: {error_text(error)}")
            _give_up(f"The audit could not be completed: {error_text(error)}")
    for line in (*report.mismatches, *report.notes):
        print(line)
    if compared.replicas:
        print(f"Replicas that were compared with their peers: {compared.replicas}.")
    if report.books:
        print(f"Books whose stock was compared with their movements: {report.books:,}.")
    mismatches = len(compared.mismatches) + len(report.mismatches)
    print(f"Orders: {report.orders:,}. Payments: {report.payments:,}. Mismatches: {mismatches:,}.")
    if mismatches:
        sys.exit(_MISMATCH)


def _accept_loss(shop: Shop, stores: list[str], command: FormatCommand) -> None:
    accepted = witnesses.accept_loss(shop, stores)
    if accepted.missing:
        print(*accepted.missing, witnesses.next_steps(accepted, command), sep="\n")
    else:
        print("There is nothing to accept: no store reports a loss.")


def _exit_if_stopped(shop: Shop, data_directory: Path) -> None:
    """The queue shows no orders while the witnesses object, so there is nothing more to audit."""
    verdict = shop.run(witnesses.ask, shop.cross_check)
    if waiting := witnesses.why_waiting(verdict):
        _give_up(waiting)
    if verdict.findings:
        print(*witnesses.losses(verdict, warnings.command_for(data_directory)), sep="\n")
        sys.exit(_MISMATCH)


def _give_up(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(_INCOMPLETE)
