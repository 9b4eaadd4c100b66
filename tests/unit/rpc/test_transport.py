"""A server can bind to each form of address that BIND_HOST allows."""

import pytest

from tests.support.platforms import needs_ipv6
from utils.rpc.server import RpcServer


@pytest.mark.parametrize(
    "address", ["127.0.0.1:0", pytest.param("::1:0", marks=needs_ipv6), pytest.param("[::1]:0", marks=needs_ipv6)]
)
async def test_a_server_listens_on_every_kind_of_address(address: str) -> None:
    server = RpcServer(address, node_id="payment-service")
    await server.start()
    assert server.port
    await server.stop(grace_s=0)
