"""The back office's process with BACK_OFFICE_STATE=database, on real database processes, under mutual TLS."""

import asyncio
import contextlib
import os
import re
import signal
import sys
from collections.abc import AsyncIterator, Mapping
from pathlib import Path

import httpx
import pytest

from bookstore.launcher.ports import reserve_ports
from tests.integration.db_node.database_cluster import NODE_IDS, DatabaseProcesses
from tests.support.identities import Identities
from tests.support.processes import kill, start_module
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.slow
PASSWORD = "correct horse battery"
ORIGIN = "http://books.example.org"
ACTIVITY = "/office/activity/"


@contextlib.asynccontextmanager
async def back_office(directory: Path, environment: Mapping[str, str]) -> AsyncIterator[None]:
    """Starts an instance on an empty directory, and kills it at the end."""
    settings = {**environment, "DATA_DIR": str(directory)}
    process = await start_module("bookstore.back_office", settings, log=directory.with_suffix(".log"))
    try:
        yield
    finally:
        await kill(process)


async def new_link(directory: Path, environment: Mapping[str, str]) -> str:
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "bookstore", "back-office", "link"),
        env={**environment, "DATA_DIR": str(directory)},
        stdout=asyncio.subprocess.PIPE,
    )
    return (await process.communicate())[0].decode().strip().removeprefix(ORIGIN)


async def shows(browser: httpx.AsyncClient, path: str, text: str) -> str:
    async def page() -> str | None:
        with contextlib.suppress(httpx.TransportError):
            return html if text in (html := (await browser.get(path)).text) else None
        return None

    return await eventually_async(page, f"{path} shows {text!r}", 60)


async def send_password(browser: httpx.AsyncClient, path: str) -> None:
    (token,) = re.findall(r'name="csrf_token" value="(.*?)"', await shows(browser, path, 'type="password"'))
    assert (
        await browser.post(path, data={"csrf_token": token, "password": PASSWORD, "repeated": PASSWORD})
    ).is_redirect


async def test_the_login_survives_the_loss_of_the_disk_and_an_outage_of_the_database(tmp_path: Path) -> None:
    identities, (port,) = Identities(tmp_path / "tls"), reserve_ports(1)
    database = DatabaseProcesses(tmp_path, "127.0.0.1:1", 60, {})
    environment = os.environ | {
        "BACK_OFFICE_STATE": "database", "BACK_OFFICE_URL": ORIGIN, "PORT": str(port), "ORDER_ID_KEY": "k" * 32,
        "DB_NODES": ",".join(database.addresses), "ORDER_QUEUE": "127.0.0.1:1",
        "TLS_DIR": str(identities.files_of("back_office/back_office")), "MUTUAL_TLS": "on",
    }  # fmt: skip

    def signal_database(number: signal.Signals) -> None:
        for node_id in NODE_IDS:
            database.send_signal(node_id, number)

    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(database.close)
        for node_id in NODE_IDS:
            database._settings |= {"TLS_DIR": str(identities.files_of(f"db_node/{node_id}")), "MUTUAL_TLS": "on"}
            await database.start(node_id)
        browser = httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}", timeout=120, trust_env=False)
        await stack.enter_async_context(browser)
        async with back_office(tmp_path / "first", environment):
            await shows(browser, "/office/login", "has no password yet")
            await send_password(browser, await new_link(tmp_path / "first", environment))

        signal_database(signal.SIGSTOP)
        async with back_office(tmp_path / "second", environment):
            await shows(browser, "/office/healthz", "ok")
            assert "database is not responding" in (await browser.get("/office/login")).text
            signal_database(signal.SIGCONT)
            await shows(browser, ACTIVITY, "Changed the password.")

            signal_database(signal.SIGSTOP)
            browser.cookies.clear()
            await send_password(browser, "/office/login")
            signal_database(signal.SIGCONT)
            log = tmp_path / "second.log"
            await eventually_async(lambda: log.read_text().count("for logins again") >= 2, log.read_text, 60)

        async with back_office(tmp_path / "third", environment):
            await shows(browser, ACTIVITY, "Logged in.")
