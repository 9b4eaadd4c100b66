"""Access control and input validation of the lab's HTTP API."""

from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from lab.faults.fault import Fault, FaultKind
from tests.support.lab.fake_lab import FakeLab
from tests.support.waiting import eventually

KILL = {"kind": "kill", "process": "order_queue_1", "duration_s": 3}


@pytest.fixture
def http(lab: FakeLab) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=lab.url, trust_env=False) as client:
        yield client


def test_the_link_opens_the_page_and_its_files(http: httpx.Client) -> None:
    page = http.get("")
    assert (page.status_code, page.headers["Referrer-Policy"]) == (200, "no-referrer")
    assert "connect-src 'self'" in page.headers["Content-Security-Policy"]
    assert http.get("js/main.js").headers["Content-Type"].startswith("text/javascript")


def test_an_open_page_gets_what_is_on_the_board(http: httpx.Client, lab: FakeLab) -> None:
    lab.put({"queue": None})
    with http.stream("GET", "events") as shown:
        assert next(line for line in shown.iter_lines() if line) == 'data: {"queue":null}'
    eventually(lab.board.pages.none.is_set, "no page is open")


def test_a_listed_fault_is_passed_on(http: httpx.Client, lab: FakeLab) -> None:
    point = {"kind": "die-at", "point": "queue-dequeue-after-service"}
    for body in (KILL, KILL | point):
        assert http.post("faults", json=body).status_code == 202
    assert lab.requests == [
        Fault(FaultKind.KILL, "order_queue_1", 3),
        Fault(FaultKind.DIE_AT, "order_queue_1", 3, point="queue-dequeue-after-service"),
    ]


@pytest.mark.parametrize("path", ["/", "/faults", "/wrong/faults", "/secre/faults", "/wrong/events"])
def test_without_the_token_nothing_happens(lab: FakeLab, path: str) -> None:
    url = f"http://127.0.0.1:{lab.port}{path}"
    response = httpx.get(url, trust_env=False)
    assert (response.status_code, "`docker compose logs lab`" in response.text) == (404, True)
    assert httpx.post(url, json=KILL, trust_env=False).status_code == 404
    assert lab.requests == []


@pytest.mark.parametrize(
    "headers",
    [
        {"Host": "evil.example"},
        {"Host": "localhost.evil.example"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "http://evil.example"},
        {"Origin": "null"},
    ],
)
def test_cross_site_requests_are_rejected(http: httpx.Client, lab: FakeLab, headers: dict[str, str]) -> None:
    for path in ("faults", "heal", "customers/order"):
        assert http.post(path, json=KILL, headers=headers).status_code == 403
    assert http.get("", headers=headers).status_code == 403
    assert lab.requests == []


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("faults", KILL | {"process": "sshd"}),
        ("faults", KILL | {"process": "/bin/sh"}),
        ("faults", KILL | {"kind": "rm"}),
        ("faults", KILL | {"point": "queue-dequeue-after-service"}),
        ("faults", KILL | {"kind": "die-at"}),
        ("faults", KILL | {"kind": "die-at", "point": "../armed-slow-disk"}),
        ("faults", KILL | {"kind": "die-at", "point": "log-record-after-executor"}),
        ("faults", KILL | {"message": "Heartbeat"}),
        ("faults", KILL | {"kind": "drop"}),
        ("faults", KILL | {"kind": "drop", "message": "Prepare"}),
        ("faults", KILL | {"duration_s": 0}),
        ("faults", KILL | {"duration_s": 61}),
        ("faults", KILL | {"process": "x" * 2_000}),
        ("faults", "kill"),
        ("customers/rob", {}),
        ("experiments/rm", {}),
    ],
)
def test_unknown_or_invalid_requests_are_rejected(http: httpx.Client, lab: FakeLab, path: str, body: Any) -> None:
    refused = http.post(path, json=body)
    assert refused.status_code == 400
    assert refused.json()["error"]
    assert lab.requests == []


@pytest.mark.parametrize("host", ["localhost:9082", "127.0.0.1:9082", "[::1]:9082", "localhost"])
def test_the_lab_works_at_another_local_port(http: httpx.Client, host: str) -> None:
    assert http.get("", headers={"Host": host}).status_code == 200
    assert http.post("faults", json=KILL, headers={"Host": host, "Origin": f"http://{host}"}).status_code == 202
