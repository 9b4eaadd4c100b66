"""When a peer's stream closes, the node probes the peer's port, and suspects the peer only if no server is running."""

import asyncio

import pytest

from bookstore.launcher.ports import reserve_ports
from utils.raft.io.suspicion import Suspicion

_WAIT_S_MAX = 20.0


def address_of(server: asyncio.Server) -> str:
    host, port = server.sockets[0].getsockname()
    return f"{host}:{port}"


async def test_a_peer_at_whose_address_nobody_listens_is_suspected() -> None:
    suspected: asyncio.Queue[str] = asyncio.Queue()
    suspicion = Suspicion(suspected.put_nowait)
    [port] = reserve_ports(1)
    suspicion.stream_ended("node_2", f"127.0.0.1:{port}")
    async with asyncio.timeout(_WAIT_S_MAX):
        assert await suspected.get() == "node_2"
    await suspicion.stop()


async def test_a_peer_that_dies_during_the_probe_is_suspected() -> None:
    """A dying peer's port may still accept a connection, because the kernel closes a process's sockets one by one."""
    suspected: asyncio.Queue[str] = asyncio.Queue()
    suspicion = Suspicion(suspected.put_nowait)
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as dying:
        suspicion.stream_ended("node_2", address_of(dying))
        async with asyncio.timeout(_WAIT_S_MAX):
            assert await suspected.get() == "node_2"
    await suspicion.stop()


@pytest.mark.parametrize("greeting", [b"SETTINGS", b""], ids=["in clear text", "one that TLS or a stop keeps silent"])
async def test_a_peer_that_still_serves_is_not_suspected(greeting: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.io.suspicion._PROBE_TIMEOUT_S", 0.2)
    suspected: list[str] = []
    suspicion = Suspicion(suspected.append)
    left = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)
        await reader.read()
        writer.close()
        left.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as serving:
        await suspicion._check("node_2", address_of(serving))
        async with asyncio.timeout(_WAIT_S_MAX):
            await left.wait()
    assert suspected == []


async def test_a_peer_whose_name_does_not_resolve_is_not_suspected() -> None:
    suspected: list[str] = []
    suspicion = Suspicion(suspected.append)
    await suspicion._check("node_2", "no-such-host.invalid:1")
    assert suspected == []
