"""`python -m bookstore audit`: compares the replicas of each cluster, and the stores with one another.

    python -m bookstore audit
    python -m bookstore audit --accept-lost-orders 12
    python -m bookstore audit --accept-loss order_queue

Orders continue meanwhile. The exit status is 0 if everything agrees, 1 if there is a mismatch, and 2 if the audit could
not be completed.
"""

import argparse
import contextlib
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NoReturn

from bookstore.cli import warnings
from bookstore.cli.nodes import Commands, add_described, addressed_nodes, error_text
from bookstore.connection import ClusterConnection
from bookstore.errors import ShopError
from bookstore.operation import executor_setups, order_archive, replicas, witnesses
from bookstore.operation.clusters import FormatCommand
from utils.cluster.witnesses import ACCEPTABLE
from utils.extensions import SHOP_IS_MISSING

MISMATCH: Final = 1
_INCOMPLETE: Final = 2


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "audit", __doc__)
    add_options(parser)
    parser.set_defaults(run=_run)


def add_options(parser: argparse.ArgumentParser) -> None:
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


def _count(text: str) -> int:
    if not text.isdecimal() or not 0 < int(text) < 2**63:
        raise argparse.ArgumentTypeError("expected the number of lost orders that the audit reports")
    return int(text)


def _run(data_directory: Path, arguments: argparse.Namespace) -> None:
    (queue,) = nodes_of(data_directory, arguments, "order_queue")
    with ClusterConnection(queue_nodes=queue) as connection:
        if accept_losses(connection, data_directory, arguments):
            return
        with giving_up():
            compared = check_clusters(connection, data_directory)
    print(f"Not checked: the orders, the payments, the reservations and the stock, because {SHOP_IS_MISSING}.")
    print(f"Replicas that were compared with their peers: {compared.replicas}. Mismatches: {len(compared.mismatches)}.")
    if compared.mismatches:
        sys.exit(MISMATCH)


def nodes_of(data_directory: Path, arguments: argparse.Namespace, *services: str) -> list[list[str]]:
    """Like `addressed_nodes` for each service, but exits with the status of an incomplete audit."""
    try:
        return [addressed_nodes(data_directory, arguments, service) for service in services]
    except SystemExit as stopped:
        _give_up(str(stopped.code))


def accept_losses(connection: ClusterConnection, data_directory: Path, arguments: argparse.Namespace) -> bool:
    """Accepts the loss that the options name. Returns False if they name none, and ask for an audit instead."""
    with giving_up("The loss could not be accepted"):
        if arguments.accept_loss:
            _accept_loss(connection, arguments.accept_loss, warnings.command_for(data_directory))
        elif arguments.accept_lost_orders:
            _exit_if_stopped(connection, data_directory)
            order_archive.accept_loss(connection, arguments.accept_lost_orders)
            print("No lost order is reported any more. Make a backup now.")
    return bool(arguments.accept_loss or arguments.accept_lost_orders)


def check_clusters(connection: ClusterConnection, data_directory: Path) -> replicas.ReplicaComparison:
    """Prints the advice, and how the replicas differ. Exits if the witnesses object. Raises ShopError."""
    _exit_if_stopped(connection, data_directory)
    addresses = warnings.cluster_addresses(data_directory)
    connection.run(warnings.print_advice, data_directory, addresses)
    compared = connection.run(replicas.compare, addresses)
    for finding in (*compared.mismatches, *compared.notes):
        print(finding)
    if participants := connection.run(executor_setups.added_participants, addresses.get("order_executor", ())):
        print(f"Not checked: the data of the added participants ({', '.join(participants)}).")
    return compared


@contextlib.contextmanager
def giving_up(failure: str = "The audit could not be completed") -> Iterator[None]:
    """Exits with the status of an incomplete audit if the block raises ShopError."""
    try:
        yield
    except ShopError as error:
        _give_up(f"{failure}: {error_text(error)}")


def _accept_loss(connection: ClusterConnection, stores: list[str], command: FormatCommand) -> None:
    accepted = witnesses.accept_loss(connection, stores)
    if accepted.missing:
        print(*accepted.missing, witnesses.next_steps(accepted, command), sep="\n")
    else:
        print("There is nothing to accept: no store reports a loss.")


def _exit_if_stopped(connection: ClusterConnection, data_directory: Path) -> None:
    """The queue shows no orders while the witnesses object, so there is nothing more to audit."""
    verdict = connection.run(witnesses.ask, connection.cross_check)
    if waiting := witnesses.why_waiting(verdict):
        _give_up(waiting)
    if verdict.findings:
        print(*witnesses.losses(verdict, warnings.command_for(data_directory)), sep="\n")
        sys.exit(MISMATCH)


def _give_up(message: str) -> NoReturn:
    print(message, file=sys.stderr)
    sys.exit(_INCOMPLETE)
