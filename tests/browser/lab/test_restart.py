"""Tests the lab's server without a running bookstore."""

import asyncio
from types import SimpleNamespace
from typing import Any

import httpx
import pytest

from lab import session
from lab.server import Lab
from utils.cluster.topology import ORCHESTRATOR, PAYMENT


async def test_after_an_error_the_same_link_shows_the_lab_again(monkeypatch: pytest.MonkeyPatch) -> None:
    run, failing, failed = session.run, asyncio.Event(), asyncio.Event()

    async def run_until_it_fails(*arguments: Any) -> None:
        serving = asyncio.create_task(run(*arguments))
        await failing.wait()
        serving.cancel()
        await asyncio.wait((serving,))
        monkeypatch.setattr(session, "run", run)
        failed.set()
        raise RuntimeError("a defect")

    monkeypatch.setattr(session, "run", run_until_it_fails)
    names = ("db-node1", "order_queue_1", ORCHESTRATOR, PAYMENT)
    processes: Any = {name: SimpleNamespace(address="127.0.0.1:1") for name in names}
    lab = Lab(processes, on_free_port=True)
    running = asyncio.create_task(lab.run())
    async with asyncio.timeout(60):
        await _expect_page(lab.link)
        failing.set()
        await failed.wait()
        await _expect_page(lab.link)
    running.cancel()
    await asyncio.wait((running,))
    lab._listening.close()


async def _expect_page(link: str) -> None:
    async with httpx.AsyncClient(trust_env=False, timeout=60) as browser:
        assert "The lab" in (await browser.get(link)).text
