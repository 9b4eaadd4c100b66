"""Tests how the edge and the real routes behave under overload. The shop has one slot, so three checkouts may wait."""

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator
from concurrent.futures import Future
from unittest import mock

import pytest

from orchestrator.web import admission, canned
from orchestrator.web.admission import Admission
from orchestrator.web.edge import Edge
from tests.support.orchestrator.fakes import body, fail_first
from tests.support.orchestrator.raw_requests import Request
from tests.support.orchestrator.shop import PAGE, AppOnFakes
from utils.rpc.errors import ResourceExhausted

NEVER_S = 3_600


class BusyShop(AppOnFakes):
    def __init__(self) -> None:
        super().__init__()
        self.now = 0.0
        self.completions: list[Future[None]] = []
        self.queue.watch = self._watch
        self.flask = mock.Mock(wraps=self.app.wsgi_app)
        with mock.patch("orchestrator.web.edge.Admission", return_value=Admission(1, lambda: self.now)):
            self.edge = Edge(self.flask)

    def _watch(self, order_id: str, *, wait_s: float) -> Future[None]:
        self.completions.append(Future())
        return self.completions[-1]

    async def status_of(self, request: Request) -> int:
        return (await request.through(self.edge))[0]

    async def start(self, *requests: Request) -> list[asyncio.Task[int]]:
        tasks = [asyncio.create_task(self.status_of(request)) for request in requests]
        await asyncio.sleep(0)
        return tasks

    async def fill(self) -> list[asyncio.Task[int]]:
        """Leaves one order pending, and returns the checkouts that wait behind it."""
        assert await self.status_of(checkout(key="first")) == 200
        return await self.start(checkout(), checkout(), checkout())


def checkout(key: str = "", origin: str = PAGE) -> Request:
    headers = [(b"origin", origin.encode())]
    if key:
        headers.append((b"idempotency-key", key.encode()))
    return Request(json.dumps(body()).encode(), path=b"/v2/checkout", headers=headers)


@pytest.fixture
async def shop(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[BusyShop]:
    monkeypatch.setattr(admission, "LEASE_S", NEVER_S)
    monkeypatch.setattr(admission, "WAIT_S", NEVER_S)
    monkeypatch.setattr(canned, "FRESH_S", NEVER_S)
    monkeypatch.setattr("orchestrator.web.edge._REFUSAL_PAUSE_S", 0)
    shop = BusyShop()
    yield shop
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()
    await shop.edge.close()


async def test_each_completed_order_admits_the_checkout_that_has_waited_longest(shop: BusyShop) -> None:
    waiting = await shop.fill()
    assert await shop.status_of(checkout()) == 503
    for accepted, request in enumerate(waiting, 1):
        assert len(shop.queue.records) == accepted
        shop.completions[-1].set_result(None)
        assert await request == 200


async def test_orders_are_still_accepted_while_none_completes(shop: BusyShop, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(admission, "LEASE_S", 0.01)
    assert await asyncio.gather(*await shop.fill()) == [200, 200, 200]


async def test_a_repeated_checkout_does_not_wait_behind_new_ones(shop: BusyShop) -> None:
    await shop.fill()
    assert await shop.status_of(checkout(key="first")) == 200
    assert len(shop.queue.records) == 1


async def test_a_client_that_leaves_just_before_its_turn_orders_nothing_and_passes_its_slot_on(shop: BusyShop) -> None:
    await shop.status_of(checkout())
    impatient = checkout()
    waiting = await shop.start(impatient, checkout())
    impatient.leaves()
    shop.completions[0].set_result(None)
    assert [await request for request in waiting] == [503, 200]
    assert len(shop.queue.records) == 2


async def test_flask_renders_a_refusal_once_for_each_origin_and_every_refusal_is_counted(shop: BusyShop) -> None:
    await shop.fill()
    shop.flask.reset_mock()
    origins = [PAGE, "https://elsewhere.example"] * 5
    with mock.patch("utils.observe.metrics.record") as record:
        refusals = await asyncio.gather(*(checkout(origin=origin).through(shop.edge) for origin in origins))
    assert shop.flask.call_count == 2
    assert [headers.get(b"access-control-allow-origin") for _, _, headers in refusals] == [PAGE.encode(), None] * 5
    status, content, headers = refusals[-2]
    assert (status, content["error"]["code"], headers[b"connection"]) == (503, "overloaded", b"close")
    assert b"Retry-After" in headers[b"access-control-expose-headers"]
    labels = {"http.request.method": "POST", "http.route": "/v2/checkout", "http.response.status_code": 503}
    assert [call.args[2] for call in record.call_args_list] == [labels] * 10


async def test_a_preflight_is_never_refused(shop: BusyShop) -> None:
    await shop.fill()
    preflight = checkout()
    preflight.method = "OPTIONS"
    preflight.headers += [(b"access-control-request-method", b"POST"), (b"access-control-request-headers", b"prefer")]
    send = mock.AsyncMock()
    await preflight.to(shop.edge, send)
    start = send.call_args_list[0].args[0]
    assert (start["status"], dict(start["headers"])[b"access-control-allow-headers"]) == (200, b"prefer")


async def test_a_full_queue_gets_one_checkout_for_each_slot_and_lease(shop: BusyShop) -> None:
    shop.queue.before = fail_first(1, "enqueue", ResourceExhausted("full"))
    status, content, headers = await checkout().through(shop.edge)
    assert (status, content["error"]["code"], headers[b"retry-after"]) == (503, "queue_full", b"5")
    await shop.start(checkout(), checkout(), checkout())
    for _ in range(20):
        assert await shop.status_of(checkout()) == 503
    assert shop.queue.calls == ["enqueue"]


async def test_the_clients_of_a_full_queue_return_later_as_their_number_grows(
    shop: BusyShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission, "LEASE_S", 0.01)

    def full_for_a_second(_method: str, _number: int) -> None:
        shop.now += 1
        raise ResourceExhausted("full")

    shop.queue.before = full_for_a_second
    refusals = [await checkout().through(shop.edge) for _ in range(20)]
    delays_s = [int(headers[b"retry-after"]) for _, _, headers in refusals]
    assert min(delays_s) == 5 < max(delays_s)


async def test_a_full_queue_does_not_hide_an_order_from_before_a_restart(
    shop: BusyShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission, "LEASE_S", 0.01)
    # This request bypasses the edge, which therefore does not know its key.
    approved = shop.app.test_client().post("/checkout", json=body(), headers={"Idempotency-Key": "old"}).get_json()
    shop.queue.before = fail_first(10**9, "enqueue", ResourceExhausted("full"))
    assert await shop.status_of(checkout()) == 503
    status, content, _ = await checkout(key="old").through(shop.edge)
    assert (status, content.get("orderId")) == (200, approved["orderId"])


async def test_a_backlog_returns_fast_enough_to_keep_the_shop_busy_but_not_much_faster(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(admission, "random", random.Random(1))
    orders_per_s = 100
    customers = 30 * orders_per_s
    now = 0.0
    gate = Admission(1, lambda: now)
    async with gate.slot("", mock.AsyncMock()):
        now += 1 / orders_per_s
    due_at = [0] * customers
    refusals = 0
    for now in range(33):
        refused = max(0, due_at.count(now) - orders_per_s)
        due_at += [now + gate.schedule_retry(at_least_s=1) for _ in range(refused)]
        refusals += refused
    assert max(due_at) <= now
    # With a constant delay of one second, the average customer would be refused 14 times.
    assert refusals < 2 * customers
    assert gate.schedule_retry(at_least_s=1) == 1


async def test_the_latency_metric_includes_the_time_at_the_edge(shop: BusyShop) -> None:
    """The responses are an acceptance, a rendered refusal and a cached one."""
    with mock.patch("orchestrator.web.edge.time") as clock, mock.patch("utils.observe.metrics.record") as record:
        clock.monotonic.return_value = time.monotonic() - 100
        await shop.fill()
        assert [await shop.status_of(checkout()) for _ in range(2)] == [503, 503]
    durations_s = [call.args[1] for call in record.call_args_list if call.args[0] == "http.server.request.duration"]
    assert len(durations_s) == 3
    assert min(durations_s) >= 100
