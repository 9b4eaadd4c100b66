"""A whole shop whose payment service is a cluster, as on Kubernetes, with the commands of the operator's container."""

import asyncio
import contextlib
import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from bookstore.launcher import postgres
from bookstore.launcher.ports import reserve_ports
from bookstore.launcher.system import EXECUTOR_NODES, POSTGRES
from bookstore.shop.sales import orders, refunds
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime, set_stock
from tests.e2e.busy_shop import (
    BOOK,
    COPIES,
    SETTINGS,
    assert_is_whole,
    buy,
    client,
    command,
    library,
    repeating,
    run,
    start_movements,
)
from tests.support.payment.payment_process import PaymentProcess
from tests.support.shop import leader
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES, PAYMENT

# Not in CI: it starts two shops of its own, in a layout that only Kubernetes uses.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.slow]


@contextlib.contextmanager
def payment_nodes(system: RunningSystem, ports: dict[str, int]) -> Iterator[dict[str, PaymentProcess]]:
    shared = {
        "RAFT_PEERS": ",".join(f"{name}=127.0.0.1:{port}" for name, port in ports.items()),
        "ORDER_EXECUTOR": ",".join(map(system.address, EXECUTOR_NODES)),
    }

    async def start(name: str) -> PaymentProcess:
        await asyncio.to_thread((directory := system.data_directory / name).mkdir)
        node = PaymentProcess(directory, NODE_ID=name, PORT=str(ports[name]), **shared)
        await node.start()
        return node

    nodes = {name: runtime().run(start(name)) for name in ports}
    try:
        yield nodes
    finally:
        for node in nodes.values():
            runtime().run(node.close())


def operate(system: RunningSystem, addresses: dict[str, list[str]], *arguments: object) -> str:
    database_url = postgres.database_url(system.data_directory, system.state.process(POSTGRES).port)
    settings = {"REMOTE_SHOP": "on", "MUTUAL_TLS": "off", "DATABASE_URL": database_url}
    settings["ORDER_ID_KEY_FILE"] = str(system.data_directory / "secrets" / "order_id_key")
    settings |= {name: ",".join(nodes) for name, nodes in addresses.items()}
    done = subprocess.run(
        command(system.data_directory, *arguments),
        env=os.environ | settings,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def backup_with_orders_in_flight(directory: Path, backup: Path) -> list[str]:
    """Returns the orders that were confirmed before the backup."""
    with RunningSystem(directory, SETTINGS) as system, client(system) as http, library(system) as shop:
        set_stock(system, {BOOK: COPIES + 1})
        start_movements(shop)
        confirmed = [buy(http) for _ in range(15)]
        refunds.refund_order(shop, confirmed[0], operator="ada", reason="Returned unopened.", restock=True)

        def sell(_: threading.Event) -> None:
            buy(http)

        with repeating(*[sell] * 6):
            run(directory, "backup", backup)
    return confirmed


@pytest.mark.timeout(1_800)
def test_a_restored_shop_fills_an_empty_cluster_and_survives_the_silent_death_of_all_leaders(tmp_path: Path) -> None:
    first, second = tmp_path / "single.backup", tmp_path / "cluster.backup"
    confirmed = backup_with_orders_in_flight(tmp_path / "single", first)
    run(tmp_path / "cluster", "restore", first)
    ports = {f"payment_{number}": port for number, port in enumerate(reserve_ports(3), 1)}
    payment = {name: f"127.0.0.1:{port}" for name, port in ports.items()}
    # The launcher's own payment process runs too, but the executors never call it.
    own = {node: {"PAYMENT_SERVICE": ",".join(payment.values())} for node in EXECUTOR_NODES}
    own[PAYMENT] = {"ORDER_EXECUTOR": "127.0.0.1:1"}
    with (
        RunningSystem(tmp_path / "cluster", SETTINGS, own) as system,
        payment_nodes(system, ports) as nodes,
        client(system) as http,
        library(system) as shop,
    ):
        confirmed.append(buy(http))
        refunds.refund_order(shop, confirmed[1], operator="ada", reason="Returned unopened.", restock=True)
        eventually(
            lambda: all(record.state != "pending" for record in orders.iter_orders(shop)),
            "the orders that were in flight complete",
        )
        addresses = {"PAYMENT_SERVICE": list(payment.values())}
        payment_leader = operate(system, addresses, "cluster", "transfer", "payment").split()[0]
        addresses["PAYMENT_SERVICE"].sort(key=payment[payment_leader].__ne__)
        leaders = {cluster: leader(system, cluster) for cluster in NODE_PREFIXES}
        for cluster, dead in leaders.items():
            # The dead node comes first, so every command meets it.
            names = sorted(system.state.nodes(cluster), key=dead.__ne__)
            addresses["DB_NODES" if cluster == "db_node" else cluster.upper()] = list(map(system.address, names))
        pids = list(map(system.pid, leaders.values()))
        try:
            nodes[payment_leader].send(signal.SIGSTOP)
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            confirmed.append(buy(http))
            assert operate(system, addresses, "cluster", "status", "payment").count("does not answer") == 1
            report = operate(system, addresses, "audit")
            assert "Mismatches: 0." in report
            assert report.count("Not checked: the replica of payment") == 1
            operate(system, addresses, "orders", "list")
            operate(system, addresses, "backup", second)
        finally:
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGCONT)
    run(tmp_path / "single-again", "restore", second)
    assert_is_whole(tmp_path / "single-again", confirmed)
