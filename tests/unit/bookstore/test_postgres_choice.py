"""Which PostgreSQL a shop uses when the download fails, and which shop may start without one."""

import asyncio
import os
import shutil
from pathlib import Path
from unittest import mock

import pytest

from bookstore.cli import up
from bookstore.launcher import postgres, postgres_installed, postgres_programs, runner
from bookstore.launcher.lifecycle import Plan
from bookstore.launcher.postgres_arrival import prepare_or_postpone
from bookstore.launcher.postgres_programs import PostgresError, programs
from bookstore.launcher.system import PORTS, secret
from tests.support.wording import Containing
from utils.storage.postgres_stand_in import StandIn


@pytest.fixture(autouse=True)
def download(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> mock.Mock:
    """The download fails, and only `tmp_path` is searched for installations."""
    failing = mock.Mock(side_effect=TimeoutError("it does not respond"))
    monkeypatch.setattr(postgres_programs, "_downloaded", failing)
    monkeypatch.setattr(postgres_installed, "_USUAL_FOLDERS", [f"{tmp_path.relative_to('/')}/*/bin"])
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("POSTGRES_BIN", raising=False)
    return failing


def install(root: Path, major: int, pgvector: str = "0.8.1") -> Path:
    """Writes programs that only describe an installation, and returns their folder."""
    home = root / str(major)
    (home / "bin").mkdir(parents=True)
    for name, output in {"postgres": f"postgres (PostgreSQL) {major}.4", "initdb": "", "pg_config": home}.items():
        (home / "bin" / name).write_text(f"#!/bin/sh\necho '{output}'\n")
        (home / "bin" / name).chmod(0o755)
    if pgvector:
        (home / "extension").mkdir()
        (home / "extension/vector.control").write_text(f"default_version = '{pgvector}'\n")
    return home / "bin"


def write_data(shop: Path, major: int) -> None:
    (shop / "postgres").mkdir()
    (shop / "postgres/PG_VERSION").write_text(f"{major}\n")
    (shop / "postgres" / postgres._PASSWORD_HASH).write_text(postgres._hash(secret(shop, "postgres")))


def test_the_newest_installation_with_pgvector_replaces_the_download(tmp_path: Path) -> None:
    install(tmp_path, 15)
    wanted = install(tmp_path, 16, pgvector="0.10.0")
    install(tmp_path, 17, pgvector="")
    assert programs() == wanted


def test_an_installation_may_be_newer_than_the_download(tmp_path: Path) -> None:
    folder = install(tmp_path, 19)
    assert programs() == folder


def test_a_link_on_the_path_leads_to_its_installation(tmp_path: Path) -> None:
    folder = install(tmp_path / "elsewhere", 17)
    (tmp_path / "postgres").symlink_to(folder / "postgres")
    assert programs() == folder


@pytest.mark.parametrize(
    ("major", "pgvector", "reason"),
    [(14, "0.8.1", "is not supported"), (15, "", "lacks pgvector"), (16, "0.7.4", "needs pgvector 0.8 or later")],
)
def test_an_unsuitable_installation_is_explained(tmp_path: Path, major: int, pgvector: str, reason: str) -> None:
    folder = install(tmp_path, major, pgvector)
    with pytest.raises(PostgresError, match=f"it does not respond. PostgreSQL {major} in {folder} {reason}. Install"):
        programs()


def test_a_shop_keeps_its_major_version_when_the_download_works_again(tmp_path: Path, download: mock.Mock) -> None:
    download.side_effect = lambda **_: Path("downloaded")
    folder = install(tmp_path, 16)
    newer = install(tmp_path, 17)
    assert programs() == Path("downloaded")
    write_data(tmp_path, 16)
    assert str(folder / "postgres") in prepare_or_postpone(tmp_path, 1).command
    shutil.rmtree(folder)
    with pytest.raises(PostgresError, match=r"data needs PostgreSQL 16\. Install PostgreSQL 16 with pgvector"):
        prepare_or_postpone(tmp_path, 1)
    with mock.patch.dict(os.environ, POSTGRES_BIN=str(newer)), pytest.raises(PostgresError, match="16, which is not"):
        prepare_or_postpone(tmp_path, 1)


@pytest.mark.parametrize("remains", ["postgres", "order_queue_2", "payment-service", "secrets/order_id_key"])
def test_a_shop_that_has_run_before_does_not_start_without_postgresql(tmp_path: Path, remains: str) -> None:
    (tmp_path / remains).mkdir(parents=True)
    with pytest.raises(PostgresError, match="Only a new demonstration can start without PostgreSQL"):
        prepare_or_postpone(tmp_path, 1)
    assert not StandIn.of(tmp_path).is_active()


def test_a_demonstration_restarts_without_postgresql_only_until_it_has_had_it(tmp_path: Path) -> None:
    assert not prepare_or_postpone(tmp_path, 1).command
    secret(tmp_path, "order_id_key")
    assert not prepare_or_postpone(tmp_path, 1).command
    folder = install(tmp_path, 17)
    write_data(tmp_path, 17)
    assert prepare_or_postpone(tmp_path, 1).command
    shutil.rmtree(folder)
    shutil.rmtree(tmp_path / "postgres")
    with pytest.raises(PostgresError, match="Only a new demonstration"):
        prepare_or_postpone(tmp_path, 1)


def test_a_wrong_postgres_bin_is_no_reason_to_do_without(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("POSTGRES_BIN", str(tmp_path))
    with pytest.raises(PostgresError, match="there is no program postgres"):
        prepare_or_postpone(tmp_path, 1)


def test_a_postgres_bin_without_pgvector_leaves_no_data(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("POSTGRES_BIN", str(install(tmp_path, 15, pgvector="")))
    with pytest.raises(PostgresError, match=r"lacks pgvector\. Install that, or unset POSTGRES_BIN"):
        prepare_or_postpone(tmp_path / "shop", 1)
    assert not (tmp_path / "shop").exists()


async def test_up_is_ready_without_postgresql_and_says_why(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    said: asyncio.Queue[object] = asyncio.Queue()
    monkeypatch.setattr(up, "_say", said.put_nowait)
    bookstore = runner.Runner(Plan(tmp_path, PORTS, {}), prepare_or_postpone(tmp_path, 1), str)
    for process in bookstore.supervisor.installed:
        process.healthy = True
    report = up._report(bookstore, mock.Mock(link=""), 0)
    tasks = [asyncio.create_task(work) for work in (report, bookstore._start_postgres_on_arrival())]
    output = str(await said.get())
    while not said.empty():
        output += str(said.get_nowait())
    for task in tasks:
        task.cancel()
    assert "Ready in" in output
    assert output == Containing("takes orders", "no search by meaning")
    assert "cannot be downloaded from conda-forge: it does not respond" in output
