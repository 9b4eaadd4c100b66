"""/readyz follows a real etcd that reaches its quota, and that an operator then repairs (docs/operate/etcd.md)."""

import base64
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime
from tests.support.etcd import WAIT_S_MAX, EtcdMembers, needs_etcd
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, executor_leader
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body

# Not in CI: it needs a shop of its own, with an engine that is off by default.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_etcd]

QUOTA_BYTES: Final = 4 * 1024**2
FILLER_KEY: Final = base64.b64encode(b"filler").decode()


class Operator:
    def __init__(self, members: EtcdMembers) -> None:
        self.endpoints = list(members.endpoints.values())

    def fill(self) -> None:
        value = base64.b64encode(bytes(QUOTA_BYTES // 16)).decode()
        eventually(lambda: "space exceeded" in self._post("kv/put", key=FILLER_KEY, value=value).text, "etcd is full")

    def free_space(self) -> None:
        revision = self._do("kv/deleterange", key=FILLER_KEY)["header"]["revision"]
        self._do("kv/compaction", revision=revision, physical=True)

        def is_small(member: int) -> bool:
            # A follower may not have finished the compaction yet.
            self._do("maintenance/defragment", member)
            return int(self._do("maintenance/status", member)["dbSize"]) < QUOTA_BYTES // 4

        eventually(lambda: all(map(is_small, range(len(self.endpoints)))), "every member has freed its space")
        for alarm in self._do("maintenance/alarm", action="GET")["alarms"]:
            self._do("maintenance/alarm", action="DEACTIVATE", **alarm)

    def _do(self, path: str, member: int = 0, /, **request: object) -> Any:
        return self._post(path, member, **request).raise_for_status().json()

    def _post(self, path: str, member: int = 0, /, **request: object) -> httpx.Response:
        url = f"http://{self.endpoints[member]}/v3/{path}"
        return httpx.post(url, json=request, timeout=WAIT_S_MAX, trust_env=False)


@pytest.fixture
def etcd(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Operator]:
    monkeypatch.setenv("ETCD_QUOTA_BACKEND_BYTES", str(QUOTA_BYTES))
    members = EtcdMembers(tmp_path_factory.mktemp("etcd"))
    try:
        runtime().run(members.start_all())
        yield Operator(members)
    finally:
        runtime().run(members.close())


def test_an_idle_shop_is_not_ready_while_etcd_is_out_of_space(etcd: Operator, tmp_path: Path) -> None:
    engines = dict.fromkeys(("STORE", "QUEUE", "EXECUTOR_ELECTION"), "etcd")
    settings = {**FIXED_PAYMENT_OUTCOMES, **engines, "ETCD_ENDPOINTS": ",".join(etcd.endpoints)}
    with RunningSystem(tmp_path / "bookstore", settings) as system, shop_http(system) as http:

        def without_space() -> list[str]:
            components = http.get("/readyz").json()["components"].values()
            return [one["detail"] for one in components if not one["ready"] and "out of space" in one["detail"]]

        leader, _ = executor_leader(system)
        etcd.fill()
        eventually(lambda: len(without_space()) == len(engines), "every cluster names the cause")
        assert http.get("/readyz").status_code == 503
        # No node can be elected now, because a lease needs space too.
        os.kill(system.pid(leader), signal.SIGKILL)
        eventually(lambda: any("no leader" in detail for detail in without_space()), "followers name the cause")
        etcd.free_space()
        eventually(lambda: http.get("/readyz").status_code == 200, "the shop is ready again")
        assert http.post("/checkout", json=order_body(("Book A", 1))).json()["status"] == "Order Approved"
