"""Programs that run the code of an earlier release get the right values from a current shop."""

import contextlib
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.released import NEW_CODE, released_code
from tests.support.shop import WITHOUT_MODEL, leader
from utils.api.sample_order import order_body
from utils.cluster.topology import nodes_of

pytestmark = pytest.mark.system

SETTINGS = {"PAYMENT_CARD_SUCCESS_RATE": "1", **WITHOUT_MODEL}
TEXTS = ("ZOE-40TH", "https://post.example/RR1GB", "Zoë has it already.")
# Releases before 1.0 have different libraries, but all have this stub.
GET_ORDER = """
import sys, grpc
from google.protobuf.json_format import MessageToJson
from utils.pb.order_queue_pb2 import GetOrderRequest
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
with grpc.insecure_channel(sys.argv[1]) as channel:
    response = OrderQueueServiceStub(channel).GetOrder(GetOrderRequest(order_id=sys.argv[2]), timeout=30)
print(MessageToJson(response.record, preserving_proto_field_name=True))
"""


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


@pytest.mark.parametrize(
    "commit", ["3636c48", "a8c005e", "73c8774", "e243b95", "cbb886e"], ids=["1.0", "1.1", "1.2", "1.3", "1.4"]
)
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


def sell_and_refund(code: Path, system: RunningSystem) -> str:
    body = order_body(("Pride and Prejudice", 1), discountCode=TEXTS[0])
    response = httpx.post(f"{system.orchestrator_url}/checkout", json=body, timeout=60, trust_env=False)
    order_id: str = response.raise_for_status().json()["orderId"]
    run_client(code, system, "change", order_id)
    return order_id


# The remaining tests are not in CI: each case needs another release from the git history, or a shop of its own.
@pytest.mark.not_in_ci
@pytest.mark.parametrize("commit", ["0b82a98", "64cdaf7", "237ea23", "34aec63", "62656be"])
def test_a_stub_from_before_1_0_reads_what_a_current_one_does(
    commit: str, system: RunningSystem, tmp_path: Path
) -> None:
    order_id = sell_and_refund(NEW_CODE, system)
    command = [sys.executable, "-c", GET_ORDER, system.address(leader(system, "order_queue")), order_id]
    old_code = released_code(tmp_path, "utils", commit=commit)

    released, current = (json.loads(subprocess.check_output(command, cwd=code)) for code in (old_code, NEW_CODE))

    assert (released["order"]["discount_code"], released["refund"]["reason"]) == (TEXTS[0], TEXTS[2])
    assert without_newer_fields(current, released) == released


@pytest.mark.not_in_ci
@pytest.mark.parametrize(
    "commit", ["3636c48", "a8c005e", "73c8774", "e243b95", "cbb886e"], ids=["1.0", "1.1", "1.2", "1.3", "1.4"]
)
def test_texts_stay_readable_when_a_shop_is_upgraded_and_goes_back(commit: str, tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old_code = released_code(tmp_path / "old", ".", ":!tests", commit=commit)
    system = RunningSystem(tmp_path / "shop", SETTINGS)
    with contextlib.chdir(old_code), system:
        before = sell_and_refund(old_code, system)
    with system:
        assert [texts_in(views) for views in run_client(old_code, system, "read", before)] == [{TEXTS}]
        during = sell_and_refund(NEW_CODE, system)
    with contextlib.chdir(old_code), system:
        assert [texts_in(views) for views in run_client(old_code, system, "read", during)] == [{TEXTS}]


@pytest.mark.not_in_ci
def test_a_shop_whose_queue_lacks_its_key_sells_and_warns(tmp_path: Path) -> None:
    missing = {"ORDER_ID_KEY": "", "TEXT_KEY_FILE": str(tmp_path / "missing")}
    own_settings = dict.fromkeys(nodes_of("order_queue", 3), missing)
    with RunningSystem(tmp_path, SETTINGS, own_settings) as system:
        order_id = sell_and_refund(NEW_CODE, system)
        assert [texts_in(views) for views in run_client(NEW_CODE, system, "read", order_id)] == [{TEXTS}]
    assert "TEXT_KEY is missing" in (tmp_path / "logs/order_queue_1.log").read_text()
