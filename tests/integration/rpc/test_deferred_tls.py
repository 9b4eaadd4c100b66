"""A server and its callers switch from clear text to mutual TLS while they run, and no call fails."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest

from tests.support.identities import Identities
from tests.support.rpc.payment_double import PaymentDouble
from utils.etcd.member import EtcdMember
from utils.pb import payment_pb2, payment_pb2_grpc
from utils.rpc import errors, transport
from utils.rpc.channel import Channel
from utils.rpc.server import RpcServer
from utils.rpc.transport import CLEAR_TEXT, DeferredTls

OPERATOR = "operator/operator"


def deferred(folder: Path, name: str) -> DeferredTls:
    return DeferredTls(Identities(folder).files_of(name), folder / "switch")


async def call(channel: Channel, order_id: str = "a") -> str:
    request = payment_pb2.GetPaymentRequest(order_id=order_id)
    return (await payment_pb2_grpc.PaymentServiceStub(channel).GetPayment(request, timeout=60)).order_id


@pytest.fixture
def double() -> PaymentDouble:
    return PaymentDouble()


@pytest.fixture
async def address(tmp_path: Path, double: PaymentDouble, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[str]:
    monkeypatch.setattr(transport, "SWITCH_S", 60)
    credentials = deferred(tmp_path, "payment/payment-service")
    server = RpcServer("127.0.0.1:0", node_id="payment-service", credentials=credentials)
    payment_pb2_grpc.add_PaymentServiceServicer_to_server(double, server)
    await server.start()
    yield f"127.0.0.1:{server.port}"
    await server.stop(0)


async def test_calls_during_the_switch_succeed_once_each(address: str, double: PaymentDouble, tmp_path: Path) -> None:
    async with aclosing(Channel(address, deferred(tmp_path, OPERATOR))) as channel:
        double.block("slow")
        in_flight = asyncio.create_task(call(channel, "slow"))
        await double.entered.wait()
        (tmp_path / "switch").touch()
        assert await call(channel) == "a"
        double.release()
        assert await in_flight == "slow"
    assert double.calls == 2


@pytest.fixture
def without_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "_SWITCH_POLL_S", 3_600)


async def test_a_server_switches_as_soon_as_a_caller_has(without_poll: None, address: str, tmp_path: Path) -> None:
    async with aclosing(Channel(address, deferred(tmp_path, OPERATOR))) as channel:
        assert await call(channel) == "a"
        (tmp_path / "switch").touch()
        assert await call(channel) == "a"


async def test_afterwards_neither_an_open_connection_nor_another_service_gets_in(address: str, tmp_path: Path) -> None:
    async with (
        aclosing(Channel(address, CLEAR_TEXT)) as stranger,
        aclosing(Channel(address, deferred(tmp_path, "suggestions/suggestions"))) as other_service,
    ):
        assert await call(stranger) == "a"
        (tmp_path / "switch").touch()
        with pytest.raises(errors.PermissionDenied):
            await call(other_service)
        with pytest.raises(errors.Unavailable):
            await call(stranger)


async def test_the_connection_to_etcd_does_not_switch(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "_own", deferred(tmp_path, "db_node/db-node1"))
    (tmp_path / "switch").touch()
    member = EtcdMember("127.0.0.1:1", None, grace_s=0)
    await member.close()
    assert member._own is CLEAR_TEXT
