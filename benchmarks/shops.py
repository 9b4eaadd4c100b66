"""Starts each of the shops that the benchmarks compare, with new data and on free ports."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx2
import psutil
import psycopg

from benchmarks.costs import service_of, settle
from benchmarks.drive import APPROVED, COPIES, TITLES, running_bookstore
from benchmarks.processes import running, running_postgres, wait_until
from benchmarks.standbys import running_standbys
from benchmarks.store import create_tables
from bookstore.launcher import postgres
from bookstore.launcher.system import POSTGRES, QUEUE_NODES, free_ports
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import RPC_TIMEOUT_S, database_of, runtime, with_channel
from utils.cluster.topology import HOST, ORCHESTRATOR
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import stock_key
from utils.pb.fulfilment_pb2 import SumSalesRequest
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import Unimplemented

# Further clients wait in the server's queue, where they do not compete for the GIL.
_HTTP_THREADS: Final = 32


@dataclass(frozen=True)
class Shop:
    port: int
    # Maps the id of each process to its service. Child processes need no entry.
    services: Mapping[int, str]
    # These two read the shop's storage.
    approved_ids: Callable[[], set[str]]
    copies_sold: Callable[[], int]


@contextmanager
def running_ours() -> Iterator[Shop]:
    """Runs the bookstore of the current directory, with default settings."""
    with running_bookstore() as system:
        yield our_shop(system)


def our_shop(system: RunningSystem) -> Shop:
    """Prepares a bookstore from `running_bookstore` for measurements."""

    async def count_sold(database: DatabaseClient) -> int:
        entries = [await database.read(stock_key(title), timeout_s=RPC_TIMEOUT_S) for title in TITLES]
        return sum(COPIES - int(entry.value) for entry in entries)

    async def open_ledger(queue: ClusterChannel) -> None:
        stub = FulfilmentServiceStub(queue)
        # An earlier commit has no ledger.
        with suppress(Unimplemented):
            await stub.SumEntries(SumSalesRequest(boundaries_ms=[0, 1]), timeout=RPC_TIMEOUT_S)

    # The owner's first report opens the ledger, and only then does each order store its entries.
    queue_nodes = [system.address(node) for node in QUEUE_NODES]
    runtime().run(with_channel(lambda: ClusterChannel(queue_nodes), open_ledger))
    settle(system)
    state = system.state
    url = postgres.database_url(system.data_directory, state.process(POSTGRES).port)
    services = {system.pid(process.name): service_of(process.name) for process in state.processes}
    return Shop(
        state.process(ORCHESTRATOR).port,
        {state.pid: "launcher", **services},
        lambda: set(_column(url, "SELECT order_id FROM order_records WHERE state = %s", "approved")),
        lambda: runtime().run(with_channel(lambda: database_of(system), count_sold)),
    )


def running_plain_shop() -> AbstractContextManager[Shop]:
    return running_flask_shop("benchmarks.plain_shop:create_app")


@contextmanager
def running_flask_shop(factory: str, *prefix: str) -> Iterator[Shop]:
    """Runs a PostgreSQL and the app that `factory` ("module:function") returns. `prefix` precedes the app's command."""
    with _running_store() as store, _serving(factory, store, {}, *prefix) as shop:
        yield shop


def running_pinned_shop(factory: str, *prefix: str) -> AbstractContextManager[Shop]:
    """Is `running_flask_shop` with all threads of the app on one core. It needs Linux."""
    this: Any = psutil.Process()
    return running_flask_shop(factory, "taskset", "--cpu-list", str(this.cpu_affinity()[-1]), *prefix)


@contextmanager
def running_replicated_shop(factory: str) -> Iterator[Shop]:
    """Is `running_flask_shop` with two synchronous standbys."""
    with (
        _running_store() as store,
        running_standbys(store.directory, store.url) as standbys,
        _serving(factory, store, dict.fromkeys(standbys, "standby")) as shop,
    ):
        yield shop


@contextmanager
def running_temporal_shop() -> Iterator[Shop]:
    """Also runs Temporal's development server, which keeps its state in an SQLite file, and a worker."""
    module = "benchmarks.rivals.temporal_shop"
    with _running_store() as store:
        [port] = free_ports(("temporal",)).values()
        settings = {"TEMPORAL_ADDRESS": f"{HOST}:{port}"}
        # Without the second variable, the server would ask temporal.io for its latest version.
        environment = {**os.environ, "DATABASE_URL": store.url, "TEMPORAL_VERSION_CHECK_DISABLED": "1", **settings}
        command = (
            "temporal", "server", "start-dev", "--headless", "--ip", HOST, "--port", str(port),
            "--db-filename", str(store.directory / "temporal.db"),
        )  # fmt: skip
        probe = (
            "temporal",
            "operator",
            "namespace",
            "describe",
            "--namespace",
            "default",
            "--address",
            f"{HOST}:{port}",
        )
        with running(command, environment, store.directory / "temporal.log") as server:
            wait_until(lambda: subprocess.run(probe, capture_output=True, check=False).returncode == 0, (server,))
            with running((sys.executable, "-m", module), environment, store.directory / "worker.log") as worker:
                others = {server.pid: "temporal", worker.pid: "worker"}
                with _serving(f"{module}:create_app", store, others, **settings) as shop:
                    yield shop


@dataclass(frozen=True)
class _Store:
    directory: Path
    url: str
    pid: int


@contextmanager
def _running_store() -> Iterator[_Store]:
    """Runs a PostgreSQL with the bookstore's settings and the tables of benchmarks/store.py."""
    with (
        tempfile.TemporaryDirectory(prefix="bookstore-bench-") as directory,
        running_postgres(Path(directory)) as (url, database),
    ):
        wait_until(lambda: _succeeds(lambda: _column(url, "SELECT %s", 1)), (database,))
        with psycopg.connect(url) as connection:
            create_tables(connection)
        try:
            yield _Store(Path(directory), url, database.pid)
        except Exception as error:
            for log in Path(directory).rglob("*.log"):
                error.add_note(f"The end of {log.relative_to(directory)}:\n{log.read_text(errors='replace')[-2_000:]}")
            raise


@contextmanager
def _serving(factory: str, store: _Store, others: Mapping[int, str], *prefix: str, **settings: str) -> Iterator[Shop]:
    [port] = free_ports(("shop",)).values()
    command = (
        *prefix, sys.executable, "-m", "granian", "--interface", "wsgi", "--host", HOST, "--port", str(port),
        "--blocking-threads", str(_HTTP_THREADS), "--log-level", "error", "--workers-kill-timeout", "1",
        "--factory", factory,
    )  # fmt: skip
    with running(command, {**os.environ, "DATABASE_URL": store.url, **settings}, store.directory / "shop.log") as shop:
        wait_until(lambda: _succeeds(lambda: httpx2.get(f"http://{HOST}:{port}/", trust_env=False)), (shop,))
        yield Shop(
            port,
            {shop.pid: "flask", store.pid: POSTGRES, **others},
            lambda: set(_column(store.url, "SELECT order_id FROM orders WHERE status = %s", APPROVED)),
            lambda: sum(_column(store.url, "SELECT %s - stock FROM books", COPIES)),
        )


def _column(url: str, query: str, parameter: object) -> list[Any]:
    with psycopg.connect(url) as connection:
        return [value for (value,) in connection.execute(query, (parameter,))]


def _succeeds(request: Callable[[], object]) -> bool:
    try:
        request()
    except (psycopg.OperationalError, httpx2.HTTPError):
        return False
    return True
