"""The permission table lists exactly the methods that this system serves."""

import pkgutil
from importlib import import_module

import pytest
from google.protobuf.descriptor import FileDescriptor
from grpc_health.v1 import health_pb2
from grpc_reflection.v1alpha import reflection_pb2

import utils.pb
from utils.identity.permissions import LAB, OPERATOR, SAME, SERVICES, TABLE, may_call
from utils.identity.spiffe import Identity
from utils.rpc.errors import PermissionDenied
from utils.rpc.gate import authorise

# The proto packages that we serve. Other packages, such as etcd's, are served by external programs.
OURS = ("bookstore.", "grpc.health.", "grpc.reflection.")


def methods() -> set[str]:
    names = [module.name for module in pkgutil.iter_modules(utils.pb.__path__) if module.name.endswith("_pb2")]
    ours: list[FileDescriptor] = [import_module(f"utils.pb.{name}").DESCRIPTOR for name in names]
    files = [health_pb2.DESCRIPTOR, reflection_pb2.DESCRIPTOR, *ours]
    return {
        f"/{service.full_name}/{method.name}"
        for file in files
        for service in file.services_by_name.values()
        if service.full_name.startswith(OURS)
        for method in service.methods
    }


def rows() -> dict[str, tuple[str, ...]]:
    return {f"/{service}/{method}": callers for service, of in TABLE.items() for method, callers in of.items()}


def test_the_table_has_exactly_the_methods_of_the_protos() -> None:
    assert rows().keys() == methods()
    assert [method for method, callers in rows().items() if not callers] == []
    assert {caller for callers in rows().values() for caller in callers} <= {*SERVICES, SAME}
    with pytest.raises(ValueError, match="SPIFFE"):
        Identity(SAME, "x")


@pytest.mark.parametrize("method", ["/bookstore.v1.OrderQueueService/Drop", "/x.Y/Z", "", "/", "Enqueue"])
def test_a_method_outside_the_table_is_refused_to_every_service(method: str) -> None:
    callee = Identity("order_queue", "order_queue_1")
    assert not [name for name in SERVICES if may_call(Identity(name, name), callee, method)]


def test_same_stands_for_the_called_service() -> None:
    deliver = "/bookstore.v1.raft.RaftService/Deliver"
    queue, other, database = Identity("order_queue", "a"), Identity("order_queue", "b"), Identity("db_node", "c")
    assert may_call(queue, other, deliver)
    assert not may_call(database, other, deliver)
    assert not may_call(Identity(OPERATOR, "operator"), other, deliver)


def test_the_lab_may_call_only_a_shop_that_has_a_lab_and_is_not_live(tmp_path, monkeypatch) -> None:
    def transfer_leadership() -> None:
        queue = Identity("order_queue", "order_queue_1")
        authorise(queue, Identity(LAB, LAB), "/bookstore.v1.raft.RaftAdminService/TransferLeadership")

    with pytest.raises(PermissionDenied, match="obeys no lab"):
        transfer_leadership()
    marker = tmp_path / "has_been_live"
    monkeypatch.setenv("LIVE_MARKER_PATH", str(marker))
    transfer_leadership()
    marker.touch()
    with pytest.raises(PermissionDenied, match="obeys no lab"):
        transfer_leadership()


def test_an_added_participant_may_only_ask_for_decisions() -> None:
    own, other = Identity("participant", "loyalty"), Identity("participant", "quota")
    allowed = {method.rpartition("/")[2] for method in rows() if may_call(own, Identity("db_node", "a"), method)}
    assert allowed == {"Resolve", "Ping", "Forward", "Exchange"}
    assert not may_call(own, other, "/bookstore.v1.LinkService/ServeForwarded")
