"""`bookstore logs` merges the processes' logs by time, as text."""

import json
import os
from datetime import datetime
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from bookstore.launcher import supervisor
from bookstore.launcher.merged_logs import MergedLogs
from bookstore.shop.sales import orders
from tests.support.command import bookstore, output_of
from utils.domain.order_number import position_of
from utils.observe import log_text

ORDER = "f1059860" + "a" * 24


def append(log: Path, text: str) -> None:
    log.parent.mkdir(exist_ok=True)
    with log.open("a") as file:
        file.write(text)


@pytest.fixture(params=["json", "text"])
def shop(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A data directory whose logs span a midnight."""

    def log(file: str, at: str, event: str, **fields: str) -> None:
        path = tmp_path / "logs" / file
        timestamp = f"2026-03-{at}.000000Z"
        entry = {"event": event, "level": "info", "node_id": file.partition(".")[0], "timestamp": timestamp, **fields}
        append(path, json.dumps(entry) + "\n" if request.param == "json" else log_text.render(entry))
        os.utime(path, (0, datetime.fromisoformat(timestamp).timestamp()))

    log("db-node1.log.1", "01T23:59:58", "one", order_id=ORDER)
    log("payment-service.log", "01T23:59:59", "two")
    append(tmp_path / "logs/db-node1.log", "printed\x1b\n")
    log("db-node1.log", "02T00:00:01", "three")
    log("payment-service.log", "02T00:00:02", "four", order_id=ORDER, exception="Traceback\nKeyError")
    local_time = datetime.fromisoformat("2026-03-02T00:00:00Z").astimezone()
    append(tmp_path / "logs/postgres.log", f"{local_time:%Y-%m-%d %H:%M:%S}.000 LOCAL [7] LOG:  ready\n")
    return tmp_path


def test_the_logs_are_merged_by_time_with_tracebacks_and_other_output(shop: Path) -> None:
    assert output_of(shop, "logs").splitlines() == [
        "23:59:58.000000 INFO  db-node1                 f1059860 one",
        "23:59:59.000000 INFO  payment-service          -        two",
        "00:00:00.000000 -     postgres                 -        [7] LOG:  ready",
        "00:00:01.000000 -     db-node1                 -        printed\\x1b",
        "00:00:01.000000 INFO  db-node1                 -        three",
        "00:00:02.000000 INFO  payment-service          f1059860 four",
        "    | Traceback",
        "    | KeyError",
    ]


def test_a_service_or_an_order_is_selected(shop: Path) -> None:
    def last_words(*selection: str) -> list[str]:
        return [line.split()[-1] for line in output_of(shop, "logs", *selection).splitlines()]

    assert last_words("--order", ORDER) == ["one", "four", "Traceback", "KeyError"]
    assert last_words("db_node", "--order", ORDER[:8]) == ["one"]
    assert last_words("payment", "postgres") == ["two", "ready", "four", "Traceback", "KeyError"]


@pytest.mark.parametrize("is_json", [True, False])
def test_an_order_is_selected_by_its_number_while_the_shop_is_stopped(shop: Path, *, is_json: bool) -> None:
    for order_id, position in ((ORDER, 3), ("b" * 32, 33)):
        entry = {"event": "order registered", "level": "info", "node_id": "order_queue_1", "order_id": order_id}
        entry |= {"timestamp": "2026-03-01T23:59:57.000000Z", "position": position}
        append(shop / "logs/order_queue_1.log", json.dumps(entry) + "\n" if is_json else log_text.render(entry))
    for number in ("000-037", "#37"):
        assert output_of(shop, "logs", "db_node", "--order", number).endswith("f1059860 one\n")
    assert "a valid order number" in bookstore(shop, "logs", "--order", "000-038").stderr
    assert "do not mention the number 001-041" in bookstore(shop, "logs", "--order", "001-041").stderr


def test_a_running_shop_is_asked_for_a_number_that_the_logs_lack(shop: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("cli.logs.read_state", "cli.logs.addressed_nodes", "connection.ClusterConnection"):
        monkeypatch.setattr(f"bookstore.{name}", MagicMock())
    monkeypatch.setattr(orders, "id_at", lambda _, position: {position_of("000-037"): ORDER}[position])
    assert output_of(shop, "logs", "db_node", "--order", "000-037").endswith("f1059860 one\n")


def test_a_selection_that_finds_nothing_is_explained(shop: Path) -> None:
    assert "Choose from db-node1, payment-service, postgres." in bookstore(shop, "logs", "db").stderr
    assert "'7' is not an order's id" in bookstore(shop, "logs", "--order", "7").stderr
    assert "do not mention the order 12345678" in bookstore(shop, "logs", "--order", "12345678").stderr
    assert "There are no logs in" in bookstore(shop / "other", "logs").stderr


@pytest.mark.parametrize("read_before", [3_003, 4_503])
def test_following_shows_each_line_once_across_a_rotation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, read_before: int
) -> None:
    monkeypatch.setattr(supervisor, "LOG_BYTES_MAX", 4_096)
    text = "".join(f"line-{number:04}\n" for number in range(500))
    log = tmp_path / "frontend.log"
    logs = MergedLogs([log])
    append(log, text[:read_before])
    shown = logs.read()
    append(log, text[read_before:])
    supervisor._rotate(log)
    shown += logs.read() + logs.read()
    assert [line.split()[-1] for line in shown] == text.split()
