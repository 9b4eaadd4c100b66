"""The lab polls the bookstore only while its page is open in a browser, and cleans up after the last tab closes."""

import asyncio
import contextlib
import socket
from types import SimpleNamespace

import httpx
import pytest

from lab import session
from lab.board import Board
from lab.faults.injector import Faults
from utils.cluster.topology import ORCHESTRATOR, PAYMENT


async def test_the_lab_polls_only_while_a_page_is_open(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session, "RELOAD_GRACE_S", 0.01)
    board, started, ended = Board(), asyncio.Event(), asyncio.Event()

    async def watch() -> None:
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    looking = asyncio.create_task(session._watch_while_open(board.pages, [watch], lambda: None))
    board.put("queue", None)
    await asyncio.sleep(0)
    assert not started.is_set()
    shown = board.changes()
    assert await anext(shown) == {"queue": None}
    await started.wait()
    assert not ended.is_set()
    await shown.aclose()
    await ended.wait()
    looking.cancel()


async def test_faults_and_streams_end_when_the_last_page_closes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session, "RELOAD_GRACE_S", 0.01)
    board, left = Board(), asyncio.Event()
    staying = asyncio.create_task(session._watch_while_open(board.pages, [], left.set))
    with board.pages:
        await asyncio.sleep(0.05)
    with board.pages:
        await asyncio.sleep(0.05)
        assert not left.is_set()
    await left.wait()
    staying.cancel()


async def test_the_next_page_is_served_although_a_watch_has_lost_its_cancellation(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(session, "RELOAD_GRACE_S", 0.01)
    monkeypatch.setattr("utils.runtime.tasks._CANCEL_AGAIN_S", 0.01)
    board, starts, left = Board(), asyncio.Semaphore(0), asyncio.Event()

    async def watch() -> None:
        starts.release()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    watching = asyncio.create_task(session._watch_while_open(board.pages, [watch], left.set))
    with board.pages:
        await starts.acquire()
    await left.wait()
    with board.pages:
        await asyncio.wait_for(starts.acquire(), 10)
    watching.cancel()
    await asyncio.wait([watching])


async def test_the_server_stops_although_a_second_cancellation_interrupts_the_clean_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise the lab could still inject faults after the shop has gone live."""
    closing = asyncio.Event()

    async def close_slowly(_) -> None:
        closing.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(session.Experiments, "close", close_slowly)
    with socket.create_server(("127.0.0.1", 0)) as listening:
        address = f"127.0.0.1:{listening.getsockname()[1]}"
        processes = dict.fromkeys(("db-node1", ORCHESTRATOR, PAYMENT), SimpleNamespace(address=address))
        running = asyncio.create_task(session.run(Board(), Faults(processes, lambda: None), listening, "token"))
        async with httpx.AsyncClient(base_url=f"http://{address}", trust_env=False, timeout=30) as page:
            assert (await page.get("/token/")).status_code == 200
            running.cancel()
            await closing.wait()
            running.cancel()
            await asyncio.wait([running])
            with pytest.raises(httpx.TransportError):
                await page.get("/token/")


async def test_a_watch_that_ends_just_before_the_clean_up_does_not_block_the_event_loop() -> None:
    """The supervisor of `up` shares this loop, and would restart no process."""
    board = Board()

    async def watch() -> None:
        # The clean-up then runs after this task has ended, but before its done callbacks.
        watching.cancel()

    with board.pages:
        watching = asyncio.create_task(session._watch_while_open(board.pages, [watch], lambda: None))
        await asyncio.wait([watching])
    assert watching.cancelled()
