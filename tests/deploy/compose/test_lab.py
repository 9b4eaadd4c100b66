"""Despite its limited permissions, the lab container can show the other containers' status and place orders."""

import json
import re
import time
from typing import Any

import httpx
import pytest

from tests.support.compose import READY_TIMEOUT_S, Compose
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES, PAYMENT, VERIFICATION_SERVICES, nodes_of

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

PARTS = {"processes", "promise charges"}
# Each of these containers has to reach the lab through the shared volume.
RECORDING = {*(node for cluster in NODE_PREFIXES for node in nodes_of(cluster)), *VERIFICATION_SERVICES, PAYMENT}


def announced_link(compose: Compose) -> str | None:
    """Returns the banner's link to the lab, if it works."""
    links = re.findall(r"Lab, to watch an election: (\S+)", compose("logs", "frontend"))
    is_current = links and httpx.get(links[-1], timeout=60, trust_env=False).is_success
    return links[-1] if is_current else None


def test_the_lab_shows_the_containers_and_an_approved_order(compose: Compose) -> None:
    # An earlier test may have restarted the lab, which changes its link.
    compose("restart", "frontend")
    link = eventually(lambda: announced_link(compose), "the banner has the lab's link", READY_TIMEOUT_S)
    shown: dict[str, Any] = {}
    heard: set[str] = set()
    orders = 0
    with httpx.stream("GET", f"{link}events", timeout=60, trust_env=False) as events:
        deadline = time.monotonic() + 120
        for line in events.iter_lines():
            assert time.monotonic() < deadline, f"nothing from {RECORDING - heard}; {shown.get('promise charges')}"
            if line.startswith("data: "):
                shown |= json.loads(line.removeprefix("data: "))
                heard |= {event["node"] for event in shown.pop("recorded", ())}
            is_charged = shown.keys() >= PARTS and f"{orders} approved and charged" in str(shown["promise charges"])
            if orders and is_charged and heard >= RECORDING:
                break
            # An order does not wait for a busy suggestions service, so it may take several to see event F.
            if "order_queue_1" in heard and (not orders or is_charged):
                orders += 1
                assert httpx.post(f"{link}customers/order", timeout=60, trust_env=False).status_code == 202
    assert heard >= RECORDING
    assert all(process["healthy"] for process in shown["processes"])
