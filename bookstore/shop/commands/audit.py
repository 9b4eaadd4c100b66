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

from bookstore.cli import audit as cluster_audit
from bookstore.cli.nodes import Commands, add_described
from bookstore.shop.checks.audit import audit
from bookstore.shop.connection import Shop
from utils.cluster.topology import PAYMENT


def add_parser(commands: Commands) -> None:
    parser = add_described(commands, "audit", __doc__)
    cluster_audit.add_options(parser)
    parser.set_defaults(run=run)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    queue, database, payment = cluster_audit.nodes_of(data_directory, arguments, "order_queue", "db_node", PAYMENT)
    with Shop(queue_nodes=queue, database_nodes=database, payment_node=",".join(payment)) as shop:
        if cluster_audit.accept_losses(shop, data_directory, arguments):
            return
        with cluster_audit.giving_up():
            # These lines come first, because a wrong replica may be why the rest fails.
            compared = cluster_audit.check_clusters(shop, data_directory)
            report = audit(shop)
    for line in (*report.mismatches, *report.notes):
        print(line)
    if compared.replicas:
        print(f"Replicas that were compared with their peers: {compared.replicas}.")
    if report.books:
        print(f"Books whose stock was compared with their movements: {report.books:,}.")
    mismatches = len(compared.mismatches) + len(report.mismatches)
    print(f"Orders: {report.orders:,}. Payments: {report.payments:,}. Mismatches: {mismatches:,}.")
    if mismatches:
        sys.exit(cluster_audit.MISMATCH)
