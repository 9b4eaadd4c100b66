"""`orders show` finds the orchestrator of a remote shop and prints the event history."""

import argparse
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from bookstore.launcher.system import PORTS
from bookstore.shop.commands import orders
from tests.support.lab.scenes import trace
from utils.cluster.topology import HOST, ORCHESTRATOR

UNKNOWN = "abc"
LIVE = "live"


class Orchestrator(BaseHTTPRequestHandler):
    """Serves a trace for every order except UNKNOWN and LIVE."""

    def do_GET(self) -> None:
        if self.path == f"/v2/orders/{LIVE}/trace":
            self.send_response(404)
            self.end_headers()
            self.wfile.write(b'{"error": {"code": "not_public", "message": "The history is private."}}')
            return
        is_known = self.path != f"/v2/orders/{UNKNOWN}/trace"
        self.send_response(200 if is_known else 404)
        self.end_headers()
        self.wfile.write(json.dumps(trace() | {"pending": ["payment"], "missing": [{"part": "database"}]}).encode())

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture(autouse=True)
def shop(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Replaces the call to the queue with a stub, and makes a fake orchestrator's port the default port."""
    monkeypatch.setattr(orders, "_act", lambda *_: None)
    with HTTPServer((HOST, 0), Orchestrator) as server:
        monkeypatch.setitem(PORTS, ORCHESTRATOR, server.server_port)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield
        server.shutdown()


def show(folder: Path, order_id: str) -> None:
    orders.run(folder, argparse.Namespace(action="show", nodes=[f"{HOST}:50071"], order_id=order_id))


def test_the_history_comes_from_the_host_of_the_nodes(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    show(tmp_path, "def")
    output = capsys.readouterr().out
    assert "  1. The shop received the order.\n" in output
    assert output.endswith("Pending: payment.\n     database did not respond, so its events are missing.\n")


def test_a_missing_history_is_reported_with_its_url(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    show(tmp_path, UNKNOWN)
    assert f"GET http://{HOST}:{PORTS[ORCHESTRATOR]}/v2/orders/abc/trace" in capsys.readouterr().out


def test_the_history_of_a_live_shop_is_left_out(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    show(tmp_path, LIVE)
    assert capsys.readouterr().out == ""
