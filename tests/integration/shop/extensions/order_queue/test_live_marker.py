"""The queue's nodes create the file that shuts the lab out."""

from pathlib import Path

import pytest

from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.extensions.order_queue.log_format import encode
from tests.support.order_queue.queue_cluster import TIMEOUT_S, local_queue
from tests.support.waiting import eventually_async


async def test_the_marker_appears_when_the_shop_goes_live_and_at_each_later_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    marker = tmp_path / "has_been_live"
    monkeypatch.setenv("LIVE_MARKER_PATH", str(marker))
    async with local_queue(tmp_path) as queue:
        leader = queue.nodes[await queue.leader()].consensus
        await queue.client.enqueue(1)
        assert not marker.exists()
        await leader.propose(encode(SetLive(live=True)), timeout_s=TIMEOUT_S)
        await eventually_async(marker.exists, "the marker exists", TIMEOUT_S)
    # A restored or upgraded shop has its data, but no marker.
    marker.unlink()
    async with local_queue(tmp_path):
        await eventually_async(marker.exists, "the marker exists again", TIMEOUT_S)
