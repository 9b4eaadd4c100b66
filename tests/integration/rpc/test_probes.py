"""The HTTP health checks on HEALTH_PORT, as the containers' probe script and misbehaving clients see them."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from bookstore.launcher.ports import reserve_ports
from deploy.compose_file import ROOT
from tests.support.identities import Identities
from utils.config import ConfigError
from utils.rpc import probes
from utils.rpc.server import RpcServer


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> int:
    [port] = reserve_ports(1)
    monkeypatch.setenv("HEALTH_PORT", str(port))
    return port


@pytest.fixture
async def server(port: int, tmp_path: Path) -> AsyncIterator[RpcServer]:
    credentials = Identities(tmp_path).of("payment/payment-service")
    server = RpcServer("127.0.0.1:0", node_id="payment-service", credentials=credentials)
    await server.start()
    yield server
    await server.stop(0)


async def passing(port: int) -> list[str]:
    """Returns the checks that pass. The script has an empty PATH, so it can start no other program."""
    passed = []
    for path in ("/livez", "/readyz", "/readyz?full"):
        script = await asyncio.create_subprocess_exec(ROOT / "docker/probe.sh", str(port), path, env={"PATH": ""})
        if await script.wait() == 0:
            passed.append(path)
    return passed


async def rest_of(reader: asyncio.StreamReader) -> bytes:
    with contextlib.suppress(ConnectionResetError):
        return await asyncio.wait_for(reader.read(), 20)
    return b""


async def test_readiness_follows_the_health_status_and_needs_no_certificate(server: RpcServer, port: int) -> None:
    await server.set_serving(True, part="one-part")
    assert await passing(port) == ["/livez"]
    await server.set_serving(True)
    assert await passing(port) == ["/livez", "/readyz", "/readyz?full"]
    await server.set_serving(False)
    assert await passing(port) == ["/livez"]
    server.stay_ready()
    assert await passing(port) == ["/livez", "/readyz"]
    await server.stop(0)
    assert await passing(port) == []


@pytest.mark.usefixtures("server")
@pytest.mark.parametrize(
    ("request_bytes", "status"),
    [
        (b"GET /metrics HTTP/1.1\r\n\r\n", b"404"),
        (b"POST /livez HTTP/1.1\r\n\r\n", b"404"),
        (b"\x16\x03\xff\r\n\r\n", b"400"),
        (b"GET /livez HTTP/1.1\r\n".ljust(probes.REQUEST_BYTES_MAX, b"x"), b"400"),
    ],
    ids=["another path", "another method", "junk", "too long"],
)
async def test_nothing_else_is_served(port: int, request_bytes: bytes, status: bytes) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        writer.write(request_bytes)
        assert (await rest_of(reader)).split()[1] == status


@pytest.mark.usefixtures("server")
async def test_a_silent_client_is_disconnected(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "TIMEOUT_S", 0.01)
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    with contextlib.closing(writer):
        assert await rest_of(reader) == b""


@pytest.mark.usefixtures("server")
async def test_idle_connections_make_room_for_a_probe(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "TIMEOUT_S", 3_600)
    idle = [await asyncio.open_connection("127.0.0.1", port) for _ in range(probes.CONNECTIONS_MAX)]
    assert await passing(port) == ["/livez"]
    assert await rest_of(idle[0][0]) == b""
    for _, writer in idle:
        writer.close()


@pytest.mark.usefixtures("server")
async def test_a_port_in_use_is_a_configuration_error() -> None:
    second = RpcServer("127.0.0.1:0", node_id="second")
    with pytest.raises(ConfigError, match="HEALTH_PORT"):
        await second.start()
    await second.stop(0)
