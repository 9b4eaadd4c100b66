"""A whole shop on a server that is set up as docs/operate/postgresql.md says, with a role that is no superuser."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import httpx
import psycopg
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.command import bookstore
from tests.support.etcd import etcd_members, needs_etcd
from tests.support.patroni import needs_patroni, running_patroni
from tests.support.postgres import running_postgres
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, WITHOUT_MODEL
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import HOST

# Not in CI: each test needs a server and a shop of its own, and CI does not install Patroni.
pytestmark = [pytest.mark.system, pytest.mark.not_in_ci]


def sql(dsn: str, statement: str) -> list[Any]:
    with psycopg.connect(dsn, autocommit=True, target_session_attrs="read-write") as connection:
        cursor = connection.execute(statement)
        return [row[0] for row in cursor] if cursor.description else []


def create_database(administrator_dsn: str) -> str:
    """Returns the shop's connection string."""
    sql(administrator_dsn, "CREATE ROLE owner LOGIN")
    sql(administrator_dsn, "CREATE DATABASE shop OWNER owner ENCODING 'UTF8'")
    sql(f"{administrator_dsn} dbname=shop", "CREATE EXTENSION vector")
    return f"{administrator_dsn} dbname=shop user=owner"


def shop_on(dsn: str, directory: Path) -> RunningSystem:
    own_settings = {name: {"DATABASE_URL": dsn} for name in ("order_queue_1", "suggestions")}
    return RunningSystem(directory, FIXED_PAYMENT_OUTCOMES | WITHOUT_MODEL | {"CLUSTER_NODES": "1"}, own_settings)


def sell(shop: RunningSystem) -> str:
    order = httpx.post(f"{shop.orchestrator_url}/checkout", json=order_body(("Book A", 1)), timeout=60).json()
    assert order["status"] == "Order Approved"
    return str(order["orderId"])


def assert_works(shop: RunningSystem, dsn: str, sold: set[str]) -> None:
    def is_recorded() -> bool:
        # Patroni names the new primary just before that accepts writes.
        with contextlib.suppress(psycopg.OperationalError):
            return set(sql(dsn, "SELECT order_id::text FROM order_records")) == sold
        return False

    eventually(is_recorded, "the server has every order", 60, pause_s_min=0.5)
    # Only a suggestions service that can write to this server brings the books back.
    sql(dsn, "DELETE FROM books")
    eventually(lambda: sql(dsn, "SELECT title FROM books"), "the server has the books", 60, pause_s_min=0.5)
    eventually(lambda: bookstore(shop.data_directory, "audit").returncode == 0, "the audit passes", 60, pause_s_min=1)


def test_an_unprivileged_role_runs_the_shop(tmp_path: Path) -> None:
    with running_postgres() as server:
        dsn = create_database(server.dsn)
        with shop_on(dsn, tmp_path) as shop:
            assert_works(shop, dsn, {sell(shop)})


@pytest.fixture
async def etcd(tmp_path: Path) -> AsyncIterator[str]:
    async with etcd_members(tmp_path, 1) as members:
        yield members.endpoints["etcd_1"]


@needs_etcd
@needs_patroni
def test_the_shop_follows_patroni_through_a_switchover_and_a_failover(tmp_path: Path, etcd: str) -> None:
    with running_patroni(tmp_path, etcd) as (first, second):
        dsn = create_database(f"host={HOST},{HOST} port={first.port},{second.port} user=postgres")
        with shop_on(dsn, tmp_path / "shop") as shop:
            sold = {sell(shop)}
            first.switch_over()
            sold.add(sell(shop))
            first.wait_until("synchronous")
            assert_works(shop, dsn, sold)

            second.kill()
            sold.add(sell(shop))
            first.wait_until("primary")
            assert_works(shop, dsn, sold)
