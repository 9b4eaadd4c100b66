"""`orders show` for a bookstore that --nodes names."""

import argparse
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from bookstore.cli import orders
from bookstore.launcher.system import HOST, ORCHESTRATOR, PORTS
from tests.unit.lab.scenes import trace

UNKNOWN = "abc"


class Orchestrator(BaseHTTPRequestHandler):
    """Knows every order except UNKNOWN."""

    def do_GET(self) -> None:
        is_known = self.path != f"/v2/orders/{UNKNOWN}/trace"
        self.send_response(200 if is_known else 404)
        self.end_headers()
        self.wfile.write(json.dumps(trace()).encode())

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(autouse=True)
def shop(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A queue that shows nothing, and an orchestrator at the port where every deployment has it."""

    async def act(*_: object) -> None:
        pass

    monkeypatch.setattr(orders, "_act", act)
    with HTTPServer((HOST, 0), Orchestrator) as server:
        monkeypatch.setitem(PORTS, ORCHESTRATOR, server.server_port)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


def show(folder: Path, order_id: str) -> None:
    orders.run(folder, argparse.Namespace(action="show", nodes=[f"{HOST}:50071"], order_id=order_id))


def test_the_orchestrator_beside_the_nodes_tells_the_story(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    show(tmp_path, "def")
    assert "  1. The shop received the order.\n" in capsys.readouterr().out


def test_if_it_does_not_the_message_says_what_to_ask(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    show(tmp_path, UNKNOWN)
    assert "GET /v2/orders/abc/trace" in capsys.readouterr().out
