"""Programs that run the code of releases 1.0 and 1.1 get the right values from a current shop."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import order_body
from tests.support.released import NEW_CODE, released_code
from utils.cluster.topology import nodes_of

pytestmark = pytest.mark.system

TEXTS = ("ZOE-40TH", "https://post.example/RR1GB", "Zoë has it already.")


def run_client(code: Path, system: RunningSystem, action: str, *order_ids: str) -> list[dict[str, Any]]:
    nodes = [",".join(map(system.address, nodes_of(cluster, 3))) for cluster in ("order_queue", "db_node")]
    command = [sys.executable, "-P", str(Path(__file__).with_name("released_client.py")), *nodes, action, *order_ids]
    environment = {"PYTHONPATH": str(code), "ORDER_ID_KEY_FILE": str(system.data_directory / "secrets/order_id_key")}
    return json.loads(subprocess.check_output(command, cwd=code, env=environment, timeout=300))


def texts_in(views: dict[str, Any]) -> set[tuple[str, ...]]:
    fields = (("order", "discount_code"), ("sent", "tracking_url"), ("refund", "reason"))
    return {tuple(record[part].get(name, "") for part, name in fields) for record in views.values()}


def without_newer_fields(current: Any, released: Any) -> Any:
    if isinstance(released, dict):
        return {name: without_newer_fields(current[name], value) for name, value in released.items()}
    if isinstance(released, list):
        return [without_newer_fields(*pair) for pair in zip(current, released, strict=True)]
    return current


@pytest.mark.parametrize("commit", ["3636c48", "a8c005e"], ids=["1.0", "1.1"])
def test_a_released_client_and_a_current_one_read_what_either_wrote(
    commit: str, system: RunningSystem, http: httpx.Client, tmp_path: Path
) -> None:
    old_code = released_code(tmp_path, ".", ":!tests", ":!docs", commit=commit)
    body = order_body(("Pride and Prejudice", 2), discountCode=TEXTS[0])
    by_old, by_new = (http.post("/checkout", json=body).raise_for_status().json()["orderId"] for _ in range(2))

    run_client(NEW_CODE, system, "change", by_new)
    released = run_client(old_code, system, "change", by_old, by_new)
    assert [texts_in(views) for views in released] == [{TEXTS}, {TEXTS}]
    assert "sealed:" not in json.dumps(released)
    assert without_newer_fields(run_client(NEW_CODE, system, "read", by_old, by_new), released) == released
    assert http.get(f"/v2/orders/{by_old}").json()["refund"]["reason"] == TEXTS[2]

    (erased,) = run_client(old_code, system, "erase", by_new)
    assert texts_in(erased) == {("", "", "")}
