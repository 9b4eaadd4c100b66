"""Backs up the shared bookstore, and restores it into empty volumes as in containers. No restored shop is started."""

import contextlib
import shutil
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import psycopg
import pytest

from bookstore.back_office.store import Store
from bookstore.backup import archive, contents, create, restore, tables
from bookstore.backup.ownership import ORDER_ID_KEY
from bookstore.backup.target import Target
from bookstore.launcher import postgres
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.system import POSTGRES
from bookstore.shop.books import catalogue
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import set_stock
from db_node import stock_history
from db_node.database_machine import DatabaseMachine
from tests.support.postgres import running_postgres
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body
from utils.cluster.engines import UNFINISHED_RESTORE, claim
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.config import ConfigError
from utils.db_client.keys import stock_key
from utils.domain.movements import MovementKind
from utils.raft.io.storage import FileStorage, StoredState

# Every test is in the shared bookstore's group, so that the module's fixtures are made once.
pytestmark = [pytest.mark.system, pytest.mark.usefixtures("system")]

STORED_SECRETS = {"STRIPE_SECRET_KEY": "sk_live_hunter2", "SMTP_URL": "smtp://shop:hunter2@mail.example.org"}


def source_of(system: RunningSystem, data_directory: Path | None = None) -> create.Source:
    addresses = {
        name: [system.address(node) for node in system.state.nodes(name)] for name in (*NODE_PREFIXES, PAYMENT)
    }
    database_url = postgres.database_url(system.data_directory, system.state.process(POSTGRES).port)
    return create.Source(data_directory or system.data_directory, addresses, database_url, "on")


def rows(database_url: str, query: str, *parameters: object) -> list[tuple[object, ...]]:
    with psycopg.connect(database_url) as connection:
        return connection.execute(query.encode(), parameters).fetchall()


def files_in(directory: Path) -> dict[str, bytes]:
    return {str(path.relative_to(directory)): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def restored_queue(target: Target) -> tuple[ShopMachine, StoredState]:
    storage = FileStorage(target.directory / "order_queue_3/raft", cluster_id="order_queue", node_id="order_queue_3")
    with contextlib.closing(storage):
        stored, machine = storage.open(), ShopMachine()
    machine.restore(stored.snapshot.data)
    return machine, stored


@pytest.fixture(scope="module")
def backed_up(system: RunningSystem, tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """Returns an archive, and the id of an order in it."""
    folder = tmp_path_factory.mktemp("backup")
    shutil.copytree(system.data_directory / "secrets", folder / "secrets")
    for name, value in STORED_SECRETS.items():
        OWNER_SECRETS[name].store(folder, value)
    Store(folder / "back_office").new_link()
    source = source_of(system, folder)
    set_stock(system, {"Emma": 3})
    with Shop(database_nodes=source.addresses["db_node"]) as shop:
        catalogue.change_stock(shop, "Emma", 2)
    with shop_http(system) as http:
        order_id = http.post("/checkout", json=order_body(("Emma", 1))).json()["orderId"]
    is_recorded = "SELECT 1 FROM order_records WHERE order_id = %s"
    eventually(lambda: rows(source.database_url, is_recorded, order_id), "PostgreSQL has the order")

    def backup() -> create.Backup | None:
        # On a busy machine the queue's pause can expire, and a new payment service refuses until its journal is ready.
        try:
            return create.back_up(source, folder / "shop.backup")
        except (UnavailableError, RefusedError) as error:
            failures.append(str(error))
            return None

    failures: list[str] = []
    return eventually(backup, lambda: f"a backup is written, after {failures[-1]}", 120).path, order_id


@pytest.fixture(scope="module")
def server() -> Iterator[str]:
    with running_postgres() as started:
        yield started.dsn


@pytest.fixture
def volumes(tmp_path: Path, server: str) -> Target:
    with psycopg.connect(server) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    for name in ("secrets", "order_queue_1/lost+found", PAYMENT):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "secrets/order_id_key").write_text("a key that has never been used")
    (tmp_path / "system.lock").touch()
    return Target(tmp_path, database_url=server, sample_books="on")


def test_empty_volumes_get_the_order_its_payment_and_the_keys(
    system: RunningSystem, backed_up: tuple[Path, str], volumes: Target
) -> None:
    path, order_id = backed_up
    captured = restore.restore(path, volumes).manifest.clusters["order_queue"]
    folder, (machine, stored) = volumes.directory, restored_queue(volumes)
    assert getattr(machine.record(order_id), "state", None) == "approved"
    assert (stored.base.index, stored.hard_state.current_term) == (captured.index + 100_000, captured.term)
    with contextlib.closing(sqlite3.connect(folder / PAYMENT / "payment.sqlite")) as journal:
        assert journal.execute("SELECT captured FROM payments WHERE order_id = ?", (order_id,)).fetchall() == [(1,)]
    with contextlib.closing(sqlite3.connect(folder / contents.BACK_OFFICE)) as office:
        assert office.execute("SELECT count(*) FROM secrets UNION ALL SELECT count(*) FROM tokens").fetchall() == [
            (1,),
            (0,),
        ]
    row = "SELECT * FROM order_records WHERE order_id = %s"
    assert rows(volumes.database_url, row, order_id) == rows(source_of(system).database_url, row, order_id)
    assert (folder / ORDER_ID_KEY).read_text() == (system.data_directory / ORDER_ID_KEY).read_text()

    before = files_in(folder)
    with pytest.raises(RefusedError, match="never overwrites"):
        restore.restore(path, volumes)
    assert files_in(folder) == before
    (other := folder / "other volumes").mkdir()
    with pytest.raises(RefusedError, match="PostgreSQL has the orders"):
        restore.restore(path, Target(other, database_url=volumes.database_url, sample_books="on"))


def test_a_restored_book_keeps_its_movements_and_the_position_from_which_orders_explain_its_stock(
    backed_up: tuple[Path, str], volumes: Target
) -> None:
    path, order_id = backed_up
    restore.restore(path, volumes)
    storage = FileStorage(volumes.directory / "db-node1/raft", cluster_id="db_node", node_id="db-node1")
    database, (queue, stored) = DatabaseMachine(), restored_queue(volumes)
    with contextlib.closing(storage):
        database.restore(storage.open().snapshot.data)
    stock = database.keyspace.stored[stock_key("Emma")]
    history = stock_history.unpack(stock.history)
    assert (stock.value, history.movements[-1].kind, history.movements[-1].difference) == (4, MovementKind.DELIVERY, 2)
    # The order stays on its side of the history's position, and so does every new order.
    assert history.since_position <= queue.record(order_id).position < stored.base.index


def test_every_table_is_either_backed_up_or_derived(system: RunningSystem, backed_up: tuple[Path, str]) -> None:
    found = rows(source_of(system).database_url, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
    derived = {
        "books",
        "book_embeddings",
        "books_epoch",
        "schema_versions",
        "last_backup",
        "shop_marks",
        "lost_changes",
    }
    assert {name for (name,) in found} - derived <= {"order_records", "covers"}
    assert "order_records" in contents.verify(backed_up[0]).tables


def test_a_refused_restore_changes_nothing(backed_up: tuple[Path, str], volumes: Target) -> None:
    path, before = backed_up[0], files_in(volumes.directory)
    (damaged := path.with_name("damaged")).write_bytes(path.read_bytes()[:-1])
    with pytest.raises(InvalidInputError, match="damaged"):
        restore.restore(damaged, volumes)
    with pytest.raises(RefusedError, match="SAMPLE_BOOKS=on"):
        restore.restore(path, Target(volumes.directory, database_url=volumes.database_url, sample_books="off"))
    with pytest.raises(RefusedError, match="never overwrites"):
        restore.restore(path, Target(volumes.directory))
    assert files_in(volumes.directory) == before


def test_a_failed_restore_leaves_no_shop_and_a_killed_one_can_be_repeated(
    backed_up: tuple[Path, str], volumes: Target
) -> None:
    failing = mock.patch.object(tables, "commit", side_effect=psycopg.OperationalError("it has crashed"))
    with failing, pytest.raises(UnavailableError, match="PostgreSQL: it has crashed"):
        restore.restore(backed_up[0], volumes)
    assert files_in(volumes.directory).keys() == {*contents.KEYS, "system.lock"}
    # A killed process deletes nothing.
    with failing, mock.patch("bookstore.backup.target.delete_paths"), pytest.raises(UnavailableError):
        restore.restore(backed_up[0], volumes)
    with pytest.raises(ConfigError, match="did not finish"):
        claim(volumes.directory / "db-node1", "engine", "STORE", "raft", "")
    restore.restore(backed_up[0], volumes)
    assert not list(volumes.directory.rglob(UNFINISHED_RESTORE))


# Not in CI: it restores several times, for a rare condition. In CI, the test above repeats a killed restore.
@pytest.mark.slow
def test_a_restore_that_was_killed_after_postgresql_s_commit_is_repeated_only_over_its_own_rows(
    backed_up: tuple[Path, str], volumes: Target
) -> None:
    path, marker = backed_up[0], volumes.directory / "db-node1" / UNFINISHED_RESTORE

    def repeat() -> None:
        for cluster in NODE_PREFIXES:
            for node in volumes.nodes(cluster):
                (volumes.directory / node / UNFINISHED_RESTORE).touch()
        restore.restore(path, volumes)

    restore.restore(path, volumes)
    repeat()
    assert not marker.exists()
    assert rows(volumes.database_url, "UPDATE order_records SET changed_index = 1 RETURNING 1")
    with pytest.raises(RefusedError, match="PostgreSQL has the orders"):
        repeat()
    assert rows(volumes.database_url, "SELECT DISTINCT changed_index FROM order_records") == [(1,)]


def test_a_restore_that_was_killed_while_it_removed_its_markers_is_finished_and_reports_again(volumes: Target) -> None:
    path = Path(__file__).with_name("version-1.backup")
    with mock.patch.object(Target, "_remove_markers"):
        first = restore.restore(path, volumes)
    (volumes.directory / "db-node1" / UNFINISHED_RESTORE).unlink()
    assert restore.restore(path, volumes) == first
    assert not list(volumes.directory.rglob(UNFINISHED_RESTORE))


def test_a_backup_has_none_of_the_secrets_that_the_owner_has_stored(backed_up: tuple[Path, str]) -> None:
    with archive.reading(backed_up[0], ()) as (_, parts):
        contents = {name: b"".join(pieces) for name, pieces in parts}
    assert {name for name in contents if name.startswith("secrets")} == {"secrets/order_id_key", "secrets/fraud_key"}
    assert [name for name, content in contents.items() if b"hunter2" in content] == []


def test_a_failed_local_restore_removes_only_its_own_files(backed_up: tuple[Path, str], tmp_path: Path) -> None:
    (tmp_path / "db-node1").mkdir()
    (tmp_path / "db-node1" / UNFINISHED_RESTORE).touch()
    (tmp_path / "notes.txt").touch()
    no_postgres = mock.patch.object(postgres, "prepare", side_effect=PostgresError("it is not installed"))
    with no_postgres, pytest.raises(UnavailableError, match="not installed"):
        restore.restore(backed_up[0], Target(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == {"notes.txt", "system.lock", ".gitignore"}


def test_lost_records_are_added_only_to_their_own_shop_and_replace_only_older_rows(
    system: RunningSystem, backed_up: tuple[Path, str], volumes: Target
) -> None:
    (path, order_id), database_url = backed_up, volumes.database_url
    with pytest.raises(RefusedError, match="another shop"):
        restore.restore_records(path, volumes.directory, database_url)
    assert restore.restore_records(path, system.data_directory, database_url)["order_records"] > 0
    rows(database_url, "UPDATE order_records SET delivery = '' WHERE order_id = %s RETURNING 1", order_id)
    assert restore.restore_records(path, system.data_directory, database_url)["order_records"] == 0
    assert rows(database_url, "SELECT delivery FROM order_records WHERE order_id = %s", order_id) == [(b"",)]
    rows(database_url, "UPDATE order_records SET changed_index = 1 WHERE order_id = %s RETURNING 1", order_id)
    assert restore.restore_records(path, system.data_directory, database_url)["order_records"] == 1
    row = "SELECT * FROM order_records WHERE order_id = %s"
    assert rows(database_url, row, order_id) == rows(source_of(system).database_url, row, order_id)


def test_a_backup_of_format_1_restores_its_covers_and_does_not_send_its_waiting_email(volumes: Target) -> None:
    """The sample is a live shop with one order, and must never change."""
    restored = restore.restore(Path(__file__).with_name("version-1.backup"), volumes)
    assert (restored.is_live, restored.dropped_mail) == (True, ["000-021"])
    assert list(restored_queue(volumes)[0].work.mails()) == []
    assert rows(volumes.database_url, "SELECT digest, image FROM covers") == [("c0ffee", b"\x00\xff")]
