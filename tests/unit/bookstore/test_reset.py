"""`reset` deletes a live shop only after a confirmation, whichever of its records is left."""

import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from unittest import mock

import msgspec
import pytest

from bookstore.cli import hints
from bookstore.cli.reset import _reset
from bookstore.launcher import state
from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.commands import SetLive
from order_queue.machine import QueueMachine
from tests.support.bookstore.stored_logs import LIVE, settings_command, write_command, write_log
from tests.support.command import bookstore, output_of
from utils.db_client.keys import IDENTITY_KEY
from utils.domain.shop_identity import ShopIdentity
from utils.extensions import WRITTEN_WITHOUT_SHOP
from utils.settings.schema import ShopSettings
from utils.storage.format_levels import NEWEST_LEVEL

IN_TEST_MODE = settings_command(ShopSettings(name="Quay Books"))


def has_live_settings(shop: Path) -> None:
    write_log(shop, "db-node1", settings_command(LIVE))


def has_one_current_node(shop: Path) -> None:
    write_log(shop, "db-node1", IN_TEST_MODE)
    write_log(shop, "db-node2", IN_TEST_MODE)
    next(shop.glob("db-node2/raft/log-*")).write_bytes(b"damaged")
    write_log(shop, "db-node3", IN_TEST_MODE, settings_command(LIVE))


def has_only_the_database_of_test_mode(shop: Path) -> None:
    identity = msgspec.json.encode(ShopIdentity("a shop", version=3, test_below=7)).decode()
    write_log(shop, "db-node1", IN_TEST_MODE, write_command({IDENTITY_KEY: identity}))


def is_known_only_to_the_queue(shop: Path) -> None:
    write_log(shop, "db-node1", IN_TEST_MODE)
    write_log(shop, "order_queue_1", *(log_format.encode(SetLive(live)) for live in (True, False)))


def has_only_the_marker(shop: Path) -> None:
    write_log(shop, "db-node1", IN_TEST_MODE)
    state.mark_as_live(shop)


def has_only_the_backups_of_release_1_5(shop: Path) -> None:
    write_log(shop, "db-node1", IN_TEST_MODE)
    (shop / "backup_id").write_text("0123")


@pytest.mark.parametrize(
    "prepare",
    [
        has_live_settings,
        has_one_current_node,
        has_only_the_database_of_test_mode,
        is_known_only_to_the_queue,
        has_only_the_marker,
        has_only_the_backups_of_release_1_5,
    ],
)
def test_a_shop_that_is_live_is_deleted_only_with_its_name(tmp_path: Path, prepare: Callable[[Path], None]) -> None:
    prepare(shop := tmp_path / "shop")
    files = {file: file.read_bytes() for file in shop.rglob("*") if file.is_file()}
    for options in ((), ("--confirm", "Moor Books")):
        refused = bookstore(shop, "reset", *options)
        assert (refused.returncode, refused.stdout) == (1, "")
        assert "“Quay Books” is live" in refused.stderr
    assert {file: file.read_bytes() for file in shop.rglob("*") if file.is_file()} == files
    output_of(shop, "reset", "--confirm", "Quay Books")
    assert not shop.exists()


@pytest.mark.parametrize("command", [IN_TEST_MODE, b"a command of a student's broken code"], ids=["intact", "broken"])
def test_a_demonstration_is_deleted_without_a_question(tmp_path: Path, command: bytes) -> None:
    write_log(shop := tmp_path / "shop", "db-node1", command)
    assert output_of(shop, "reset") == f"No bookstore runs.\nDeleted {shop}.\n"


def test_the_data_of_a_checkout_alone_is_not_started_but_is_deleted_without_a_question(tmp_path: Path) -> None:
    write_log(shop := tmp_path / "shop", "order_queue_1", QueueMachine().activation(NEWEST_LEVEL))
    assert WRITTEN_WITHOUT_SHOP in bookstore(shop, "up", "--free-ports").stderr
    output_of(shop, "reset")
    assert not shop.exists()


def test_the_refusal_of_make_reset_names_a_command_that_takes_the_option(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_live_settings(shop := tmp_path / "shop")
    monkeypatch.setattr(hints, "DATA_DIRECTORY", shop)
    assert hints.command(shop, "reset") == "make reset"
    suggested = bookstore(shop, "reset").stderr.partition("run: ")[2]
    assert shlex.split(suggested) == [*shlex.split(hints.PROGRAM), "reset", "--confirm", "Quay Books"]


def test_a_terminal_is_prompted_for_the_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    has_live_settings(shop := tmp_path / "shop")
    monkeypatch.setattr(sys, "stdin", mock.Mock(isatty=lambda: True, readline=lambda: "Quay Books\n"))
    _reset(shop, mock.Mock(confirm=""))
    assert not shop.exists()


def test_a_shop_that_goes_live_while_it_is_being_stopped_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = tmp_path / "shop"
    monkeypatch.setattr("bookstore.launcher.lifecycle.stop", has_live_settings)
    with state.lock(shop):
        assert bookstore(shop, "reset").returncode == 1
    assert shop.exists()
