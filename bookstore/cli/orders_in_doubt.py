"""`python -m bookstore orders in-doubt`: lists the orders for which a participant waits for a decision."""

import argparse
import asyncio
import json
import os
import sys
from datetime import timedelta
from pathlib import Path

import msgspec

from bookstore.cli.nodes import addressed_nodes
from bookstore.cli.participants import added_participants
from bookstore.cli.table import print_table, table_of
from bookstore.operation.clusters import and_list
from bookstore.operation.in_doubt import InDoubtReport, OrderInDoubt, orders_in_doubt
from utils.clocks.history import DATABASE, PAYMENT
from utils.cluster import topology
from utils.domain.order import PaymentMethod


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """Exits with status 1 if the list is incomplete."""
    participants = _participants(data_directory, arguments)
    report = asyncio.run(orders_in_doubt(participants))
    if arguments.json:
        print(json.dumps(msgspec.to_builtins(report), indent=2))
    else:
        _show(report, responded=[name for name in participants if name not in report.unknown])
    if report.unknown:
        sys.stdout.flush()
        sys.exit("\n".join(f"The list is incomplete: {name} {why}." for name, why in report.unknown.items()))


def _participants(data_directory: Path, arguments: argparse.Namespace) -> dict[str, list[str]]:
    # This also loads the operator's certificate.
    database = addressed_nodes(data_directory, arguments, "db_node")
    if arguments.nodes:
        # --nodes names the queue.
        database = arguments.database_nodes or []
        payment = list(topology.split_addresses(os.environ.get("PAYMENT_SERVICE", "")))
    else:
        payment = addressed_nodes(data_directory, arguments, topology.PAYMENT)
    added = {name: [address] for name, address in added_participants(data_directory, arguments).items()}
    return {DATABASE: database, PAYMENT: payment, **added}


def _show(report: InDoubtReport, responded: list[str]) -> None:
    if not report.orders:
        if responded:
            print(f"No order is in doubt at {and_list(responded)}.")
        return
    table = table_of("order", "id", "participant", "attempt", "age", "holds", numbers=("age",))
    for order in report.orders:
        attempt = f"{order.epoch}.{order.attempt}"
        table.add_row(order.order_number, order.order_id, order.participant, attempt, _age(order), _holds(order))
    print_table(table)
    if any(order.is_age_lower_bound for order in report.orders):
        print("An age with > is a lower bound: the participant does not know when it voted, as after a restart.")


def _age(order: OrderInDoubt) -> str:
    age = timedelta(seconds=int(order.age_s))
    return f"> {age}" if order.is_age_lower_bound else str(age)


def _holds(order: OrderInDoubt) -> str:
    if order.participant == DATABASE:
        return ", ".join(f"{copies} × {book_key}" for book_key, copies in order.holds.items())
    if order.participant == PAYMENT:
        # A real payment is collected only after the commit. Payment does not know the shop's currency.
        is_simulated = PaymentMethod(order.holds["instrument"]["method"]).is_simulated
        return f"an authorisation of {order.holds['amount_cents']:,} cents" if is_simulated else "nothing"
    return json.dumps(order.holds, ensure_ascii=False)
