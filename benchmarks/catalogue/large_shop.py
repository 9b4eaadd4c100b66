"""Fills a running bookstore with books through its command line, and counts the elections that this causes."""

import contextlib
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Final

import httpx2
import psycopg

from benchmarks.catalogue.books import write_list
from benchmarks.catalogue.vectors import fill_vectors
from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import CLUSTERS, RPC_TIMEOUT_S, runtime
from utils.catalogue import load_catalogue
from utils.cluster.node_status import ask_status
from utils.rpc.channel import Channel

_TIMEOUT_S: Final = 1_800


def fill(system: RunningSystem, books: int) -> dict[str, float]:
    """Imports enough books to reach this total, takes snapshots, and stores a synthetic vector for each new book."""
    path = system.data_directory / "books.csv"
    write_list(path, books - len(load_catalogue()))
    url = postgres.database_url(system.data_directory, system.state.process(POSTGRES).port)
    terms, started_at = _terms(system), time.monotonic()
    run_command(system, "books", "import", str(path), "--yes")
    figures = {"import_s": time.monotonic() - started_at}
    _wait_until(lambda: _listed(system) == books)
    figures["listed_s"] = time.monotonic() - started_at
    _wait_until(lambda: _searchable(url) == books)
    figures["searchable_s"] = time.monotonic() - started_at
    run_command(system, "cluster", "snapshot", "db_node")
    figures["elections"] = _terms(system) - terms
    fill_vectors(url)
    run_command(system, "books", "progress")
    return figures


def run_command(system: RunningSystem, *arguments: str) -> None:
    command = [sys.executable, "-m", "bookstore", "--data-dir", str(system.data_directory), *arguments]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, timeout=_TIMEOUT_S)


def _listed(system: RunningSystem) -> object:
    return httpx2.get(f"{system.orchestrator_url}/books?limit=1", trust_env=False, timeout=60).json().get("total")


def _searchable(url: str) -> int:
    with psycopg.connect(url) as connection:
        [(books,)] = connection.execute("SELECT count(*) FROM books").fetchall()
    return int(books)


def _wait_until(is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + _TIMEOUT_S
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"the shop did not get all books within {_TIMEOUT_S} s")
        time.sleep(1)


def _terms(system: RunningSystem) -> int:
    """Returns the sum of the three clusters' Raft terms. Every election raises this sum."""

    async def term(node: str) -> int:
        async with contextlib.aclosing(Channel(system.address(node))) as channel:
            return (await ask_status(channel, timeout_s=RPC_TIMEOUT_S)).term

    return sum(max(runtime().run(term(node)) for node in system.state.nodes(cluster)) for cluster in CLUSTERS)
