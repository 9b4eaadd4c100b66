"""A live shop has no lab."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest import mock

import pytest

from lab import in_containers, live_shop
from lab.server import Lab
from tests.support.waiting import eventually_async
from utils.db_client.client import DatabaseEntry
from utils.rpc.errors import Unavailable
from utils.settings import stored
from utils.settings.schema import ShopSettings, Stripe

LIVE = stored.encode(ShopSettings(stripe=Stripe()))


class Database:
    """It is unavailable while `entries` is None."""

    def __init__(self) -> None:
        self.entries: Mapping[str, str] | None = None
        self.reads = 0

    async def read_all(self, prefix: str, *, timeout_s: float) -> list[DatabaseEntry]:
        self.reads += 1
        if self.entries is None:
            raise Unavailable("no node leads")
        return [DatabaseEntry(key, value, 1) for key, value in self.entries.items()]

    async def aclose(self) -> None:
        self.entries = None

    async def respond(self, entries: Mapping[str, str] | None) -> None:
        self.entries, reads = entries, self.reads
        await eventually_async(lambda: self.reads > reads + 1, "the lab has polled twice")


@pytest.fixture
def database(monkeypatch: pytest.MonkeyPatch) -> Database:
    database = Database()
    monkeypatch.setattr(live_shop, "DatabaseClient", lambda _: database)
    monkeypatch.setattr(live_shop, "POLL_INTERVAL_S", 0.001)
    return database


@pytest.mark.parametrize("entries", [LIVE, {stored.HEADER_KEY: '{"version":99}'}], ids=["live", "unreadable"])
async def test_the_lab_never_serves_a_shop_that_may_be_live(database: Database, entries: Mapping[str, str]) -> None:
    async def serve() -> None:
        raise AssertionError("the lab has started")

    running = asyncio.create_task(live_shop.serve_unless_live([], None, serve))
    await database.respond(None)
    database.entries = entries
    assert await running


async def test_the_lab_survives_a_database_outage_and_closes_when_the_shop_goes_live(database: Database) -> None:
    processes: Any = {"db-node1": SimpleNamespace(address="")}
    lab, links = Lab(processes, on_free_port=True), list[str]()
    link, listening = lab.link, lab._listening
    running = asyncio.create_task(lab.run_unless_live(links.append))
    await database.respond({})
    await database.respond(None)
    assert (links, lab.is_shop_live) == ([link], False)
    database.entries = LIVE
    await running
    assert (links, lab.is_shop_live, listening.fileno()) == ([link, ""], True, -1)


async def test_in_containers_the_banner_says_that_the_lab_is_off_once_the_shop_is_live(
    database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    line, stopping = tmp_path / "link", asyncio.Event()
    marker = tmp_path / "has_been_live"
    monkeypatch.setenv("LIVE_MARKER_PATH", str(marker))
    config = in_containers.Config(0, "127.0.0.1", *["service:1"] * 5, {}, {}, {}, "", "", str(line))
    monkeypatch.setattr(in_containers, "from_environment", lambda _: config)
    monkeypatch.setattr(in_containers, "configure_logging", mock.Mock())
    monkeypatch.setattr(in_containers.session, "run", lambda *_, **__: asyncio.Event().wait())
    monkeypatch.setattr(database, "aclose", mock.AsyncMock())
    running = asyncio.create_task(in_containers.main(stopping))
    await database.respond({})
    await eventually_async(lambda: line.read_text().startswith("http://"), "the lab has a link")
    marker.touch()
    await eventually_async(lambda: line.read_text() == live_shop.CLOSED, "the lab is off")
    stopping.set()
    await running
    assert line.read_text() == ""
