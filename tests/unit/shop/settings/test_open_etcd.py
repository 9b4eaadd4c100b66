"""A local shop does not go live on an etcd that is open to every program. One that is live already shows a fault."""

from pathlib import Path

import pytest

from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.commands import SetLive
from tests.support.back_office.local_office import local_office
from tests.support.back_office.selling import LIVE
from tests.support.bookstore.runners import unstarted
from tests.support.order_queue.in_memory import Context, MemoryQueue
from tests.unit.shop.example_settings import store
from utils.cluster.topology import BACK_OFFICE
from utils.pb.billing_pb2 import SetLiveRequest
from utils.rpc.errors import FailedPrecondition
from utils.settings.schema import ShopSettings


@pytest.mark.parametrize(
    ("variables", "is_open"),
    [
        ({"ETCD_ENDPOINTS": "127.0.0.1:1"}, False),
        ({"STORE": "etcd"}, True),
        ({"ELECTION": "etcd"}, True),
        ({"QUEUE": "etcd", "MUTUAL_TLS": "on"}, False),
        ({"QUEUE": "etcd", "MUTUAL_TLS": "on", "ETCD_CA": "ca"}, True),
        ({"QUEUE": "etcd", "ETCD_CERTIFICATE": "ours", "ETCD_KEY": "key"}, True),
        ({"QUEUE": "etcd", "ETCD_CA": "ca", "ETCD_CERTIFICATE": "ours", "ETCD_KEY": "key"}, False),
    ],
)
def test_the_launcher_tells_the_services_whether_etcd_gets_a_certificate(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, variables: dict[str, str], is_open: bool
) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr("bookstore.launcher.runner.use_credentials", lambda _: None)
    runner = unstarted(tmp_path)
    told = {runner.supervisor.processes[name].spec.environment["OPEN_ETCD"] for name in ("order_queue_1", BACK_OFFICE)}
    assert (told, runner._system_state(is_ready=True).is_etcd_open) == ({"on" if is_open else "off"}, is_open)


async def test_only_a_shop_that_is_live_already_may_be_live() -> None:
    queue = MemoryQueue()
    bills = BillServicer(queue.replica, read_interval_s=30, is_etcd_open=True)
    await bills.SetLive(SetLiveRequest(live=False), Context())
    with pytest.raises(FailedPrecondition, match="client certificate for etcd"):
        await bills.SetLive(SetLiveRequest(live=True), Context())
    assert not queue.machine.is_live

    queue.commit(SetLive(live=True))
    await bills.SetLive(SetLiveRequest(live=True), Context())
    assert queue.machine.is_live


@pytest.mark.parametrize("settings", [LIVE, ShopSettings()], ids=["live", "demonstration"])
def test_today_shows_the_fault_only_in_a_live_shop(tmp_path: Path, settings: ShopSettings) -> None:
    with local_office(tmp_path, open_etcd="on") as office:
        office.log_in()
        store(office.shop, settings)
        assert ("client certificate for etcd" in office.get("/office/").text) == settings.is_live
