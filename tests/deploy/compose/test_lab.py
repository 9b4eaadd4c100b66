"""Despite its limited permissions, the lab container can show the other containers' status and place orders."""

import json
import re
import time
from typing import Any

import httpx
import pytest

from tests.deploy.compose.compose import Compose, docker
from tests.support.waiting import eventually
from utils.cluster.topology import NODE_PREFIXES, PAYMENT, VERIFICATION_SERVICES, nodes_of

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

PARTS = {"processes", "promise charges"}
# Each of these containers has to reach the lab through the shared volume.
RECORDING = {*(node for cluster in NODE_PREFIXES for node in nodes_of(cluster)), *VERIFICATION_SERVICES, PAYMENT}


def test_the_lab_shows_the_containers_and_an_approved_order(compose: Compose) -> None:
    lab = ("--profile", "lab")
    try:
        compose(*lab, "up", "--detach", "--no-deps", "lab")
        container = compose(*lab, "ps", "--quiet", "lab").strip()
        eventually(lambda: "http://" in docker("logs", container), "its log has the link")
        link = re.findall(r"http://\S+", docker("logs", container))[0]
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
    finally:
        compose(*lab, "rm", "--stop", "--force", "lab")
