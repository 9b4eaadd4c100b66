"""The HTTP client of the end-to-end tests. It checks the causal order of every order's events."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import httpx

from bookstore.testing.running import RunningSystem
from tests.support.shiviz import LoggedEvent, parse
from tests.support.waiting import eventually
from utils.verification.events import CAUSAL_ORDER, OWNER, PREREQUISITES, SERVICES, SUGGESTIONS, Event, events_of

TIMEOUT_S = 60.0


@contextmanager
def shop_http(shop_or_url: RunningSystem | str) -> Iterator[httpx.Client]:
    """Yields a client of the orchestrator.

    A request raises AssertionError if the order's vector clock lacks an event. Leaving the block raises AssertionError
    if an order's exported events are not in causal order.
    """
    accepted = set()

    def check(response: httpx.Response) -> None:
        if (body := checked(response)) is not None:
            accepted.add(body["orderId"])

    url = shop_or_url if isinstance(shop_or_url, str) else shop_or_url.orchestrator_url
    client = httpx.Client(base_url=url, timeout=TIMEOUT_S, trust_env=False)
    with client as http:
        http.event_hooks = {"response": [check]}
        yield http
        for order_id in accepted:
            assert_each_happened_before_the_next(exported(http, order_id))


def exported(http: httpx.Client, order_id: str) -> list[LoggedEvent]:
    """Returns the order's events and clocks from the ShiViz export. Retries while the export is unavailable."""

    def export() -> httpx.Response | None:
        response = http.get(f"/v2/orders/{order_id}/clock", params={"format": "shiviz"})
        return response if response.status_code == 200 else None

    return parse(eventually(export, f"the clock of order {order_id} is available").text)


def checked(response: httpx.Response) -> dict[str, Any] | None:
    """Returns the response body if it describes an accepted order, and None otherwise.

    Raises AssertionError if an event is missing from the order's vector clock.
    """
    response.read()
    if response.headers.get("Content-Type") != "application/json":
        return None
    body: dict[str, Any] = response.json()
    if not {"clock", "suggestedBooks"} <= body.keys():
        return None
    assert_every_event_is_counted(body)
    return body


def assert_every_event_is_counted(body: dict[str, Any]) -> None:
    """Asserts that the order's vector clock counts each verification event exactly once.

    Event F suggests books, so it may be missing if the order has no suggestions.
    """
    clock = body["clock"]
    counted = {service: clock.get(service, 0) for service in SERVICES}
    expected = {service: len(events_of(service)) for service in SERVICES}
    if not body["suggestedBooks"]:
        expected[SUGGESTIONS] = min(counted[SUGGESTIONS], expected[SUGGESTIONS])
    assert counted == expected, f"order {body['orderId']} has the clock {clock}"


def assert_each_happened_before_the_next(exported: list[LoggedEvent]) -> None:
    """Checks the causal order by the events' vector clocks. Event F is missing if suggestions timed out."""
    found = {
        event: [logged for logged in exported if (logged.host, logged.text[:1]) == (OWNER[event], event)]
        for event in CAUSAL_ORDER
    }
    chain = [logged for event in CAUSAL_ORDER for logged in found[event]]
    happened = [event for event in CAUSAL_ORDER if found[event]]
    assert happened in (list(CAUSAL_ORDER), list(CAUSAL_ORDER[: CAUSAL_ORDER.index(Event.F)])), happened
    assert len(chain) == len(happened), f"an event happened twice: {chain}"
    logged = dict(zip(happened, chain, strict=True))
    for event, later in logged.items():
        for prerequisite in PREREQUISITES[event]:
            assert logged[prerequisite].happened_before(later), (logged[prerequisite], later)
