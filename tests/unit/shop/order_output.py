"""Reads the lists and exports of orders."""

import argparse
import contextlib
import csv
import io
from unittest import mock

from structlog.testing import capture_logs

from bookstore.shop.commands import ledger as cli
from bookstore.shop.errors import UnavailableError
from tests.support.bookstore.local_queue import LocalQueue
from utils.domain.order import BillTerms, Seller

DAY_MS = 86_400_000
TERMS = BillTerms(10**14, seller=Seller("1 Quay St", "", "", "en", "UTC"), country="GB")


def listed(queue: LocalQueue, *filters: str) -> list[str]:
    return [line.split()[1] for line in queue.output("list", *filters).splitlines()[1:] if not line.startswith(" ")]


def exported(queue: LocalQueue, *filters: str) -> dict[str, dict[str, str]]:
    queue.output("export", file := queue.folder / "orders.csv", *filters)
    return {row["number"]: row for row in csv.DictReader(file.read_text("utf-8-sig").splitlines())}


def ledger(queue: LocalQueue, *arguments: object) -> str:
    parser = argparse.ArgumentParser()
    cli.add_parser(parser.add_subparsers())
    parsed = parser.parse_args(["ledger", "--nodes", "127.0.0.1:1", *map(str, arguments)])
    with (
        mock.patch("bookstore.connection.ClusterChannel", return_value=queue),
        mock.patch.object(cli, "read_settings", side_effect=[queue.settings or UnavailableError("no database")]),
        capture_logs(),
        contextlib.redirect_stdout(io.StringIO()) as output,
    ):
        parsed.run(queue.folder, parsed)
    return output.getvalue()
