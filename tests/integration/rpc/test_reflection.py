"""Tools such as grpcurl can list a server's services by reflection, if the permission table allows it."""

from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest, ServerReflectionResponse
from grpc_reflection.v1alpha.reflection_pb2_grpc import ServerReflectionStub

from tests.support.identities import Identities
from tests.support.rpc.payment_double import PaymentDouble
from utils.pb import payment_pb2_grpc
from utils.rpc.server import RpcServer
from utils.rpc.transport import Credentials, open_channel


@pytest.fixture
def identities(tmp_path: Path) -> Identities:
    return Identities(tmp_path)


@pytest.fixture
async def server(identities: Identities) -> AsyncIterator[RpcServer]:
    server = RpcServer("127.0.0.1:0", node_id="payment-service", credentials=identities.of("payment/payment-service"))
    payment_pb2_grpc.add_PaymentServiceServicer_to_server(PaymentDouble(), server)
    await server.start()
    yield server
    await server.stop(0)


async def reflect(server: RpcServer, caller: Credentials, **request: str) -> ServerReflectionResponse:
    async with open_channel(f"127.0.0.1:{server.port}", caller) as channel:
        call = ServerReflectionStub(channel).ServerReflectionInfo([ServerReflectionRequest(**request)], timeout=10)
        (response,) = [response async for response in call]
        return response


async def test_the_operator_lists_the_services_and_their_methods(server: RpcServer, identities: Identities) -> None:
    operator = identities.of("operator/operator")
    listed = await reflect(server, operator, list_services="")
    assert [service.name for service in listed.list_services_response.service] == [
        "bookstore.v1.IntrospectionService",
        "bookstore.v1.MultiplexService",
        "bookstore.v1.PaymentService",
        "grpc.health.v1.Health",
        "grpc.reflection.v1alpha.ServerReflection",
    ]
    described = await reflect(server, operator, file_containing_symbol="bookstore.v1.PaymentService")
    file = FileDescriptorProto.FromString(described.file_descriptor_response.file_descriptor_proto[0])
    assert [method.name for method in file.service[0].method] == ["GetPayment", "ListCaptures"]


async def test_a_service_may_not_use_reflection(server: RpcServer, identities: Identities) -> None:
    async with open_channel(f"127.0.0.1:{server.port}", identities.of("orchestrator/orchestrator")) as channel:
        with pytest.raises(grpc.aio.AioRpcError) as refused:
            await ServerReflectionStub(channel).ServerReflectionInfo(timeout=10).read()
    assert refused.value.code() is grpc.StatusCode.PERMISSION_DENIED
