"""Local shops that share an etcd have their own keys, and `reset` deletes only those."""

import asyncio
import contextlib
import shutil
from argparse import Namespace
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from bookstore.cli.reset import _reset
from bookstore.launcher import etcd_keys, state, system
from bookstore.launcher.ports import reserve_ports
from db_node.config import DatabaseConfig
from tests.support.bookstore.stored_logs import LIVE, settings_command
from tests.support.etcd import etcd_members, needs_etcd
from tests.support.journal import Journal
from tests.support.waiting import eventually_async
from utils.cluster.engines import claim
from utils.config import ConfigError, from_environment
from utils.etcd.client import EtcdClient
from utils.etcd.layout import Layout
from utils.etcd.node import EtcdNode

pytestmark = [needs_etcd, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def endpoint(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[str]:
    async with etcd_members(tmp_path_factory.mktemp("etcd"), 1) as members:
        yield members.endpoints["etcd_1"]


@pytest.fixture(autouse=True)
def _on_etcd(endpoint: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STORE", "etcd")
    monkeypatch.setenv("ETCD_ENDPOINTS", endpoint)


def up(directory: Path) -> DatabaseConfig:
    """Prepares the directory like `up`, and returns the settings that the launcher gives the database's node."""
    state.lock(directory).close()
    etcd_keys.claim(directory)
    etcd_keys.remember_endpoints(directory)
    specs = system.processes(directory, system.usual_ports(1), "", {})
    config = from_environment(DatabaseConfig, next(spec for spec in specs if spec.name == "db-node1").environment)
    claim(Path(config.data_dir), "engine", "STORE", config.engine, "")
    return config


@contextlib.asynccontextmanager
async def leading(config: DatabaseConfig, *commands: bytes) -> AsyncIterator[list[bytes]]:
    """Appends the commands, and yields the whole log."""
    journal = Journal()
    node = EtcdNode(config, journal)
    await node.start()
    try:
        await eventually_async(lambda: node.status.ready, "the node leads")
        for command in commands:
            await node.propose(command, timeout_s=30)
        yield journal.commands
    finally:
        await node.stop()


async def log_of(config: DatabaseConfig, *commands: bytes) -> list[bytes]:
    async with leading(config, *commands) as log:
        return log


async def reset(directory: Path, capsys: pytest.CaptureFixture[str], confirm: str = "") -> str:
    """Returns the command's output."""
    with pytest.MonkeyPatch.context() as environment:
        environment.delenv("ETCD_ENDPOINTS")
        await asyncio.to_thread(_reset, directory, Namespace(confirm=confirm))
    return capsys.readouterr().out


async def test_two_shops_have_their_own_logs_and_reset_deletes_one(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    first, second = up(tmp_path / "first"), up(tmp_path / "second")
    assert await log_of(first, b"first") == [b"first"]
    assert await log_of(second, b"second") == [b"second"]
    assert "Warning" not in await reset(tmp_path / "first", capsys)
    assert await log_of(first) == []
    assert await log_of(up(tmp_path / "second")) == [b"second"]


async def test_a_shop_of_an_earlier_release_keeps_its_keys_and_its_successor_ignores_them(
    tmp_path: Path, endpoint: str, capsys: pytest.CaptureFixture[str]
) -> None:
    directory = tmp_path / "shop"
    system.secret(directory, "order_id_key")
    earlier = up(directory)
    await log_of(earlier, b"earlier")
    async with contextlib.AsyncExitStack() as stack:
        client = EtcdClient((endpoint,))
        stack.push_async_callback(client.close)
        layout = Layout("db_node")
        assert layout.view(await client.txn(layout.look(0), timeout_s=30)).head == 1
    warning = await reset(directory, capsys)
    assert f"delete it:\n  etcdctl --endpoints={endpoint} del --prefix /bookstore/v1/db_node/\nDeleted" in warning
    assert await log_of(earlier) == [b"earlier"]
    assert await log_of(up(directory)) == []


async def test_reset_finds_in_etcd_that_the_shop_is_live(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    await log_of(up(tmp_path / "shop"), settings_command(LIVE))
    with pytest.raises(SystemExit, match="--confirm 'Quay Books'"):
        await reset(tmp_path / "shop", capsys)
    assert "Deleted" in await reset(tmp_path / "shop", capsys, "Quay Books")


async def test_reset_leaves_the_keys_of_a_running_node(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    config = up(tmp_path / "shop")
    async with leading(config, b"kept"):
        assert "a running node still uses it" in await reset(tmp_path / "shop", capsys)
    assert await log_of(config) == [b"kept"]


async def test_reset_names_the_keys_if_etcd_is_down(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ETCD_ENDPOINTS", f"127.0.0.1:{reserve_ports(1)[0]}")
    monkeypatch.setattr(etcd_keys, "_TIMEOUT_S", 0.1)
    monkeypatch.setattr("utils.etcd.replica.CALL_TIMEOUT_S", 0.1)
    config = up(tmp_path / "shop")
    assert f"del --prefix /bookstore/v1/{config.etcd_namespace}/db_node/" in await reset(tmp_path / "shop", capsys)
    assert not (tmp_path / "shop").exists()


async def test_reset_does_not_contact_an_etcd_that_the_shop_does_not_use(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("STORE", "raft")
    monkeypatch.setenv("ETCD_ENDPOINTS", f"127.0.0.1:{reserve_ports(1)[0]}")
    up(tmp_path / "shop")
    assert "Warning" not in await reset(tmp_path / "shop", capsys)


@pytest.mark.parametrize("is_from_release_1_5", [False, True])
async def test_a_copy_neither_starts_on_the_keys_of_the_original_nor_deletes_them(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], is_from_release_1_5: bool
) -> None:
    original = up(tmp_path / "shop")
    await log_of(original, b"kept")
    if is_from_release_1_5:
        (tmp_path / "shop/last_start.json").unlink()
        (options := tmp_path / "shop/postgres/postmaster.opts").parent.mkdir()
        options.write_text(f'/usr/bin/postgres "-D" "{options.parent}" "-p" "5432"\n')
    copy = shutil.copytree(tmp_path / "shop", tmp_path / "copy")
    output = await reset(shutil.copytree(copy, tmp_path / "second copy"), capsys)
    assert await log_of(original) == [b"kept"]
    assert f"a copy of {tmp_path / 'shop'}" in output
    assert "etcdctl" not in output
    with pytest.raises(ConfigError, match=f"a copy of {tmp_path / 'shop'}"):
        up(copy)


async def test_a_copy_that_has_replaced_the_original_starts_and_neither_deletes_the_keys(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config = up(tmp_path / "shop")
    await log_of(config, b"kept")
    renamed = (tmp_path / "shop").rename(tmp_path / "renamed")
    up(shutil.copytree(renamed, tmp_path / "shop"))
    await reset(renamed, capsys)
    assert f"del --prefix /bookstore/v1/{config.etcd_namespace}/db_node/" in await reset(tmp_path / "shop", capsys)
    assert await log_of(config) == [b"kept"]


async def test_a_renamed_directory_still_owns_its_keys(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    await log_of(up(tmp_path / "shop"), b"first")
    config = up((tmp_path / "shop").rename(tmp_path / "renamed"))
    assert await log_of(config) == [b"first"]
    assert "Warning" not in await reset(tmp_path / "renamed", capsys)
    assert await log_of(config) == []
