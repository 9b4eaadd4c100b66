"""The lab polls the bookstore only while its page is open in a browser, and cleans up after the last tab closes."""

import asyncio
import contextlib

import pytest

from lab import session
from lab.board import Board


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
    monkeypatch.setattr(session, "_CANCEL_AGAIN_S", 0.01)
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
