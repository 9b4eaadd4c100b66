"""The orchestrator uses separate threads for requests forwarded by the storefront's web server."""

import asyncio
import threading
from collections.abc import Iterable
from wsgiref.types import StartResponse, WSGIEnvironment

import pytest

from orchestrator.model.problems import Overloaded
from orchestrator.web import lanes
from orchestrator.web.edge import Edge
from tests.support.orchestrator.raw_requests import Request, echo


async def test_slow_covers_from_one_address_hold_up_neither_orders_nor_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lanes, "WAIT_S", 60)
    released = threading.Event()

    def app(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if environ["PATH_INFO"].startswith("/covers/"):
            released.wait(60)
        return echo(environ, start_response)

    edge = Edge(app, requests_max=1, requests_per_address_max=1)
    covers = [asyncio.create_task(Request(path=b"/covers/a.webp").through(edge)) for _ in range(50)]
    others = await asyncio.gather(*(Request(path=path).through(edge) for path in (b"/checkout", b"/book/dune")))
    released.set()
    assert {status for status, _, _ in [*others, *await asyncio.gather(*covers)]} == {200}
    await edge.close()


@pytest.mark.parametrize(("waiting_max", "wait_s"), [(1, 60), (10, 0.01)], ids=["a full queue", "a long wait"])
async def test_a_busy_lane_refuses_a_request_and_recovers(
    monkeypatch: pytest.MonkeyPatch, waiting_max: int, wait_s: float
) -> None:
    monkeypatch.setattr(lanes, "WAITING_MAX", waiting_max)
    monkeypatch.setattr(lanes, "WAIT_S", wait_s)
    lane, released = lanes.Lane("test", ("/",), threads=1), threading.Event()
    receive = asyncio.Queue().get
    running, waiting, refused = (asyncio.create_task(lane.run(lambda: released.wait(60), receive)) for _ in range(3))
    with pytest.raises(Overloaded):
        await refused
    released.set()
    await asyncio.gather(running, waiting, return_exceptions=True)
    assert await lane.run(lambda: "served", receive) == "served"
    await lane.close()
