"""A leader's work runs once in each of its terms, and never on a follower."""

import asyncio
from unittest import mock

from tests.support.fake_consensus import FakeConsensus
from utils.cluster.leadership import whenever_leading
from utils.runtime.tasks import background


async def test_the_work_begins_and_ends_with_each_term_as_the_leader() -> None:
    node = FakeConsensus(mock.Mock())
    events: asyncio.Queue[str] = asyncio.Queue()

    async def work() -> None:
        events.put_nowait(f"begins in term {node.status.term}")
        try:
            await asyncio.Event().wait()
        finally:
            events.put_nowait("ends")

    async with asyncio.timeout(20), background(whenever_leading(node, work)):
        assert await events.get() == "begins in term 1"
        node.win_leadership()
        assert [await events.get(), await events.get()] == ["ends", "begins in term 2"]
        node.lose_leadership()
        assert await events.get() == "ends"
        node.win_leadership()
        assert await events.get() == "begins in term 4"
