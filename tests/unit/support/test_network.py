"""Tests what the partitionable test network delivers, and when."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest

from tests.support import packet_loss
from tests.support.network import Network

# A test waits this long to confirm that nothing arrives. Normal delivery is much faster.
SILENCE_S = 0.5
ARRIVAL_S_MAX = 30.0
needs_linux = pytest.mark.skipif(bool(packet_loss.why_no_packet_loss()), reason="severing needs packet filters")


@dataclass
class End:
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter

    def send(self, text: bytes) -> None:
        self.writer.write(text)

    async def receives(self, text: bytes) -> None:
        async with asyncio.timeout(ARRIVAL_S_MAX):
            assert await self.reader.readexactly(len(text)) == text

    async def receives_nothing(self) -> None:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(self.reader.read(1), SILENCE_S)


class Pair:
    """Two endpoints: "caller" opens connections to "server" through the caller's proxy."""

    def __init__(self) -> None:
        self.network = Network(["caller", "server"], lambda: {"server": self.address})
        self.accepted: asyncio.Queue[End] = asyncio.Queue()
        self._ends: list[End] = []

    async def connect(self) -> End:
        host, _, port = self.network.proxy_of("caller").rpartition(":")
        end = End(*await asyncio.open_connection(host, int(port)))
        self._ends.append(end)
        end.send(f"CONNECT {self.address} HTTP/1.1\r\n\r\n".encode())
        return end

    async def connected(self) -> tuple[End, End]:
        end = await self.connect()
        await end.receives(b"HTTP/1.1 200 Connection established\r\n\r\n")
        return end, await self.accepted.get()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._ends.append(End(reader, writer))
        self.accepted.put_nowait(self._ends[-1])

    @contextlib.asynccontextmanager
    async def listening(self) -> AsyncIterator[None]:
        server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield
        for end in self._ends:
            end.writer.transport.abort()
        server.close()
        await server.wait_closed()


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    pair = Pair()
    await pair.network.start()
    async with pair.listening():
        yield pair
    await pair.network.close()


async def test_a_one_way_partition_holds_only_one_direction(pair: Pair) -> None:
    caller, server = await pair.connected()
    pair.network.cut(["caller"], ["server"])
    caller.send(b"lost")
    server.send(b"delivered")
    await caller.receives(b"delivered")
    await server.receives_nothing()
    pair.network.heal()
    await server.receives(b"lost")


async def test_a_one_way_partition_holds_responses_on_inbound_connections(pair: Pair) -> None:
    caller, server = await pair.connected()
    pair.network.cut(["server"], ["caller"])
    caller.send(b"request")
    await server.receives(b"request")
    server.send(b"response")
    await caller.receives_nothing()
    pair.network.heal()
    await caller.receives(b"response")


async def test_a_close_is_not_delivered_during_a_partition(pair: Pair) -> None:
    caller, server = await pair.connected()
    pair.network.cut(["server"], ["caller"])
    server.writer.transport.abort()
    await caller.receives_nothing()
    pair.network.heal()
    async with asyncio.timeout(ARRIVAL_S_MAX):
        assert await caller.reader.read() == b""


@pytest.mark.parametrize(("sender", "receiver"), [("caller", "server"), ("server", "caller")])
async def test_connecting_hangs_while_either_direction_is_partitioned(pair: Pair, sender: str, receiver: str) -> None:
    pair.network.cut([sender], [receiver])
    caller = await pair.connect()
    await caller.receives_nothing()
    assert pair.accepted.empty()
    pair.network.heal()
    await caller.receives(b"HTTP/1.1 200 Connection established\r\n\r\n")


async def test_held_bytes_arrive_when_tcp_would_retransmit_them(pair: Pair) -> None:
    """Bytes that a partition held back do not arrive as soon as the partition heals.

    The bytes arrive at the next TCP retransmission (after 0.2 s, 0.6 s or 1.4 s).
    """
    caller, server = await pair.connected()
    loop = asyncio.get_running_loop()
    pair.network.cut(["caller"], ["server"])
    sent_at = loop.time()
    caller.send(b"late")
    # The retransmission timer starts only when the proxy reads b"late". To be sure that the timer is running, send a
    # message in the other direction and wait for it to arrive.
    server.send(b"barrier")
    await caller.receives(b"barrier")
    partition_s = 0.8
    await asyncio.sleep(partition_s)
    pair.network.heal()
    await server.receives(b"late")
    assert loop.time() - sent_at >= 1.4


async def test_a_partition_fails_if_traffic_bypasses_the_proxies(pair: Pair) -> None:
    pair.network.settings_of("caller")
    with pytest.raises(RuntimeError, match="bypass their proxies"):
        pair.network.cut(["caller"], ["caller"])


@needs_linux
@pytest.mark.parametrize(("dead", "survivor"), [("caller", "server"), ("server", "caller")])
async def test_a_severed_connection_stays_silent_while_new_ones_work(pair: Pair, dead: str, survivor: str) -> None:
    ends = dict(zip(("caller", "server"), await pair.connected(), strict=True))
    pair.network.sever([dead], [survivor])
    ends[dead].writer.transport.abort()
    pair.network.heal()
    ends[survivor].send(b"lost")
    await ends[survivor].receives_nothing()
    caller, server = await pair.connected()
    caller.send(b"new")
    await server.receives(b"new")


@needs_linux
async def test_a_severed_connection_acknowledges_nothing_so_that_tcp_timeouts_work(pair: Pair) -> None:
    caller, _ = await pair.connected()
    caller.writer.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 100)
    pair.network.sever(["server"], ["caller"])
    caller.send(b"lost")
    async with asyncio.timeout(ARRIVAL_S_MAX):
        with pytest.raises(TimeoutError, match="timed out"):
            await caller.reader.read()
