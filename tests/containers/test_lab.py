"""Despite its limited permissions, the lab container can show the other containers' status and place orders."""

import json
import re

import httpx
import pytest

from tests.containers.compose import Compose, docker
from tests.support.waiting import eventually

pytestmark = pytest.mark.system

PARTS = {"node order_queue_1", "node order_executor_1", "node db-node1", "processes", "promise charges"}


def test_the_lab_shows_the_containers_and_an_approved_order(compose: Compose) -> None:
    lab = ("--profile", "lab")
    try:
        compose(*lab, "up", "--detach", "--no-deps", "lab")
        container = compose(*lab, "ps", "--quiet", "lab").strip()
        eventually(lambda: "http://" in docker("logs", container), "its log has the link")
        link = re.findall(r"http://\S+", docker("logs", container))[0]
        shown: dict[str, object] = {}
        with httpx.stream("GET", f"{link}events", timeout=60, trust_env=False) as events:
            assert httpx.post(f"{link}customers/order", timeout=60, trust_env=False).status_code == 202
            for line in events.iter_lines():
                if line.startswith("data: "):
                    shown |= json.loads(line.removeprefix("data: "))
                if shown.keys() >= PARTS and "1 approved and charged once" in str(shown["promise charges"]):
                    break
        assert all(process["healthy"] for process in shown["processes"])
    finally:
        compose(*lab, "rm", "--stop", "--force", "lab")
