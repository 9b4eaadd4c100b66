"""A detour gives no caller a permission that it lacks on the direct link."""

import contextlib
from pathlib import Path
from typing import Any

import pytest
import structlog

from tests.support.identities import Identities
from utils.identity.permissions import may_relay
from utils.identity.spiffe import Identity
from utils.observe.counters import counters
from utils.pb import witness_pb2 as pb
from utils.pb.servicers import add_servicers
from utils.pb.witness_pb2_grpc import WitnessServiceServicer, WitnessServiceStub
from utils.rpc.channel import Channel
from utils.rpc.detours import Origin
from utils.rpc.errors import ServiceError
from utils.rpc.links import Links
from utils.rpc.server import RpcServer


class Witness(WitnessServiceServicer):
    async def GetMarks(self, request: pb.GetMarksRequest, context: Any) -> pb.Marks:
        return pb.Marks(identity=context.caller.node_id)


async def test_the_callee_authorises_the_original_caller(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.rpc.gate._logged_at", {})
    identities = Identities(tmp_path)
    names = ("callee", "relay", "stranger")
    servers = [RpcServer("127.0.0.1:0", node_id=name, credentials=identities.of(f"db_node/{name}")) for name in names]
    callee, relay, stranger = (f"127.0.0.1:{server.port}" for server in servers)

    async def call(caller: str, address: str) -> str:
        credentials = identities.of(caller)
        channel = Channel(address, credentials, origin=Origin(caller))
        async with contextlib.aclosing(Channel(relay, credentials)), contextlib.aclosing(channel):
            channel.peer.health.relay = relay
            stub = WitnessServiceStub(channel)
            try:
                return (await stub.GetMarks(pb.GetMarksRequest(), timeout=20)).identity
            except ServiceError as error:
                return error.message

    async with contextlib.AsyncExitStack() as stack:
        for server in servers:
            add_servicers(server, Witness())
            stack.push_async_callback(Links(server, peers={"callee": callee, "relay": relay}, callees=()).close)
            await server.start()
            stack.push_async_callback(server.stop, 0)
        assert await call("order_queue/queue1", callee) == "queue1"
        denied = counters().get("rpc.server.denied", 0)
        with structlog.testing.capture_logs() as logged:
            assert "executor1 may not call" in await call("order_executor/executor1", callee)
            assert "relay has no link to" in await call("order_queue/queue1", stranger)
        refused = [line["caller"].rpartition("/")[2] for line in logged if line["event"] == "a call was refused"]
        assert refused == ["executor1", "queue1"]
        assert counters()["rpc.server.denied"] == denied + 2


@pytest.mark.parametrize(
    ("relay", "caller", "method", "is_allowed"),
    [
        ("db_node", "order_executor", "ParticipantService/Decide", True),
        ("order_executor", "order_executor", "ParticipantService/Decide", True),
        ("order_queue", "order_executor", "ParticipantService/Decide", False),
        ("db_node", "operator", "DatabaseService/Write", False),
        ("db_node", "db_node", "BullyService/Tell", True),
        ("db_node", "db_node", "raft.RaftAdminService/Join", False),
        ("db_node", "order_executor", "LinkService/Forward", False),
    ],
)
def test_only_a_peer_of_either_end_relays_between_services(
    relay: str, caller: str, method: str, is_allowed: bool
) -> None:
    callee = Identity("db_node", "callee")
    assert may_relay(Identity(relay, "a"), Identity(caller, "b"), callee, f"/bookstore.v1.{method}") == is_allowed
