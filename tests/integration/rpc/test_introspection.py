import tomllib
from pathlib import Path

from utils.pb.introspection_pb2 import GetCountersRequest
from utils.pb.introspection_pb2_grpc import IntrospectionServiceStub
from utils.rpc.server import RpcServer
from utils.rpc.transport import open_channel


async def test_a_server_reports_the_version_of_its_package() -> None:
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    server = RpcServer("127.0.0.1:0", node_id="payment-service")
    await server.start()
    try:
        async with open_channel(f"127.0.0.1:{server.port}", server.credentials) as channel:
            response = await IntrospectionServiceStub(channel).GetCounters(GetCountersRequest(), timeout=10)
    finally:
        await server.stop(0)
    assert response.version == project["version"]
