"""A running bookstore records a customer's order for the lab, without the customer's data."""

import json
import time
from collections.abc import Callable

import httpx
import pytest

from bookstore.launcher.system import recording_file
from bookstore.testing.running import RunningSystem
from lab.pairing import Event
from tests.support.secrets.marks import Mark, report, search
from tests.support.secrets.shopper import Shopper
from tests.support.waiting import TIMEOUT_S, eventually
from utils.cluster.topology import NODE_PREFIXES, nodes_of
from utils.verification.events import CAUSAL_ORDER

pytestmark = pytest.mark.system

NODES = {node for cluster in NODE_PREFIXES for node in nodes_of(cluster)}


def test_an_order_is_recorded_in_causal_order_while_a_page_is_open(system: RunningSystem) -> None:
    file, events = recording_file(system.data_directory), list[Event]()
    with (
        httpx.Client(base_url=system.state.lab, timeout=60, trust_env=False) as lab,
        lab.stream("GET", "events") as page,
    ):
        lines = page.iter_lines()

        def read_until(condition: Callable[[], bool], what: str) -> None:
            deadline = time.monotonic() + TIMEOUT_S
            while not condition():
                assert time.monotonic() < deadline, what
                if (line := next(lines)).startswith("data: "):
                    events.extend(json.loads(line.removeprefix("data: ")).get("recorded", ()))

        read_until(lambda: {event["node"] for event in events} >= NODES, "every node has a state")
        assert file.parent.stat().st_mode & 0o077 == 0
        with file.open("rb") as raw, Shopper(system.orchestrator_url) as shop:
            response = shop.checkout("an order", shop.order("card")).json()
            written = raw.read() + file.read_bytes()
        assert response["status"] == "Order Approved"
        order_id = response["orderId"]
        names = {"order_id": order_id, "order_number": response["orderNumber"]}
        completed = {**names, "approved": True}
        read_until(lambda: any(event.get("fields") == completed for event in events), "the order is completed")
        own = lab.get(f"orders/{order_id}/recorded").json()["events"]

    assert list(search(written, [Mark("the order's id", order_id)], "the file"))
    assert report(search(written, shop.marks, "the file")) == ""
    assert b"Book A" not in written

    created = [event["fields"]["contents"] for event in events if event.get("what") == "entries created"]
    summaries = "; ".join(summary for contents in created for _, _, summary in contents)
    for command in ("Enqueue:", "Prepare:", "RecordDecision: commit", "Decide: commit", "Complete:"):
        assert f"{command} order {order_id[:8]}" in summaries

    own = [event for event in own if event.get("fields", {}).get("order_id") == order_id]
    assert [event["fields"]["event"] for event in own if event.get("what") == "verified"] == list(CAUSAL_ORDER)
    assert {**names, "books": 1} in [event["fields"] for event in own if event.get("what") == "accepted"]
    (decided, *_) = (event for event in own if event.get("what") in ("decided", "decision found"))
    by_number = {event["number"]: event for event in own}
    for participant in ("database", "payment"):
        fields = {"participant": participant, **{name: decided["fields"][name] for name in ("epoch", "attempt")}}
        received = [event for event in own if event["kind"] == "received" and fields.items() <= event["fields"].items()]
        assert all(by_number[event["sent"]]["node"] == event["peer"] for event in received)
        first = {event["message"]: event["number"] for event in reversed(received)}
        assert first["Prepare"] < first["Vote"] < decided["number"] < first["Decide"] < first["Acknowledgement"]
    eventually(lambda: not file.exists(), "the recording ends with the last page")


def test_a_page_learns_of_an_order_that_was_placed_before_it_opened(system: RunningSystem) -> None:
    with Shopper(system.orchestrator_url) as shop:
        order = shop.checkout("an order", shop.order("card")).json()
    expected = {"id": order["orderId"], "orderNumber": order["orderNumber"], "books": 1, "outcome": "approved"}
    deadline = time.monotonic() + TIMEOUT_S
    with httpx.stream("GET", f"{system.state.lab}events", timeout=60, trust_env=False) as page:
        parts = (json.loads(line.removeprefix("data: ")) for line in page.iter_lines() if line.startswith("data: "))
        while expected not in next(parts).get("completed", ()):
            assert time.monotonic() < deadline, "the order is listed"
