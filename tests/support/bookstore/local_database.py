"""The real database client, servicer and state machine in one process, with faults that a test can inject."""

import argparse
import contextlib
import io
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bookstore.cli import database
from bookstore.shop.books import imports
from bookstore.shop.commands import books, settings
from bookstore.shop.connection import Shop
from db_node.book_index import BookIndexServicer
from db_node.database_machine import Command, DatabaseMachine, Decide, OrderedCopies, Prepare, Seed, encode
from db_node.freshness import Freshness
from db_node.servicer import DatabaseServicer
from tests.support.db_node.primary import Context
from tests.support.fake_consensus import FakeConsensus
from tests.support.two_phase_commit.builders import attempt
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import price_key, stock_key
from utils.rpc.errors import Unavailable
from utils.two_phase_commit.messages import Attempt, Decision, VoteKind

# A fault runs in place of one transaction. It is passed a function that applies the real transaction.
Fault = Callable[[Callable[[], Awaitable[Any]]], Awaitable[Any]]


async def no_fault(apply: Callable[[], Awaitable[Any]]) -> Any:
    return await apply()


async def lose_request(_: Callable[[], Awaitable[Any]]) -> Any:
    raise Unavailable("no node leads")


async def lose_response(apply: Callable[[], Awaitable[Any]]) -> Any:
    await apply()
    raise Unavailable("the primary crashed")


class LocalDatabase:
    """Stands in for the gRPC stub of the primary. Each transaction pops the next fault from `faults`."""

    def __init__(self) -> None:
        self.machine = DatabaseMachine()
        self.consensus = FakeConsensus(self.machine)
        self.faults: list[Fault] = []
        self.prefixes_read: list[str] = []
        self.keys_read: list[str] = []
        self._servicer = DatabaseServicer(self.consensus, self.machine, Freshness(self.consensus))
        self.book_index = BookIndexServicer(self.consensus, self.machine)
        self._orders = 0

    def __getattr__(self, method: str) -> Callable[..., Awaitable[Any]]:
        async def call(request: Any, timeout: float) -> Any:
            if method == "ReadAll":
                self.prefixes_read.append(request.prefix)
            if method == "Read":
                self.keys_read.append(request.key)
            if method == "ReadMany":
                self.keys_read += request.keys
            servicer = self.book_index if method == "FindBookKeys" else self._servicer
            fault = self.faults.pop(0) if method == "Transact" and self.faults else no_fault
            return await fault(lambda: getattr(servicer, method)(request, Context()))

        return call

    def apply(self, command: Command) -> Any:
        return self.consensus.apply(encode(command))

    def seed(self, key: str, *, price_cents: int = 1_250, copies: int = 5) -> None:
        """Sets a book's price and stock level but stores no BookDetails, as the database does for a sample book."""
        self.apply(Seed({price_key(key): price_cents, stock_key(key): copies}))

    def value(self, key: str) -> int | str | None:
        entry = self.machine.keyspace.get(key)
        return entry.value if entry else None

    def reserve(self, key: str, copies: int = 1) -> Attempt | None:
        """Prepares an order. Returns None if the database does not vote to commit it."""
        self._orders += 1
        order = attempt(order=self._orders)
        (vote,) = self.apply(Prepare((OrderedCopies(order, self._orders, {key: copies}),), 0))
        return order if vote.kind is VoteKind.COMMIT else None

    def decide(self, order: Attempt, *, commit: bool) -> None:
        self.apply(Decide((Decision(order, commit=commit, position=0),)))

    def sell(self, key: str, copies: int = 1) -> None:
        order = self.reserve(key, copies)
        assert order is not None
        self.decide(order, commit=True)

    def client(self, nodes: list[str], credentials: object) -> DatabaseClient:
        with (
            mock.patch("utils.pb.database_pb2_grpc.DatabaseServiceStub", return_value=self),
            mock.patch("utils.pb.book_index_pb2_grpc.BookIndexServiceStub", return_value=self),
        ):
            return DatabaseClient(nodes)


@contextlib.contextmanager
def local_shop(local: LocalDatabase) -> Iterator[Shop]:
    """Makes every Shop use the `local` database, even a Shop that a CLI command creates."""
    with mock.patch("bookstore.connection.DatabaseClient", local.client), Shop(database_nodes=["127.0.0.1:1"]) as shop:
        yield shop


def run(command: str, *arguments: object) -> None:
    """Runs `bookstore books`, `db` or `settings` inside `local_shop`."""
    parser = argparse.ArgumentParser()
    commands = parser.add_subparsers()
    books.add_parser(commands)
    database.add_parser(commands)
    settings.add_parser(commands)
    parsed = parser.parse_args([command, "--nodes", "127.0.0.1:1", *map(str, arguments)])
    parsed.run(Path(), parsed)


def type_in_terminal(monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO(text))
    for stream in (sys.stdin, sys.stdout):
        monkeypatch.setattr(stream, "isatty", lambda: True)


def preview(shop: Shop, text: str, **options: Any) -> imports.ImportPreview:
    return imports.preview_import(shop, imports.read_list(io.BytesIO(text.encode())), **options)


def import_text(shop: Shop, text: str, **options: Any) -> imports.ImportPreview:
    planned = preview(shop, text, **options)
    imports.apply_import(shop, planned)
    return planned
