"""TCP connections and DNS between simulated hosts, with the timeouts that `utils.rpc.transport` sets."""

import asyncio
import enum
import math
import random
import socket
from collections import defaultdict, deque
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from tests.faults.system.world.bandwidth import Link, LinkSpeed, SendBuffer
from tests.faults.system.world.loop import HostProcess, SystemLoop, current_process
from utils.rpc.transport import CONNECT_TIMEOUT_S

SLOW_LINK_US: Final = 400_000
_RESETS_PER_MESSAGE: Final = 0.5
_SYN_RETRANSMISSION_S: Final = 1.0
_DNS_TIMEOUT_S: Final = 10.0
_RETRANSMISSION_US: Final = 200_000
# TCP_USER_TIMEOUT: how long each side waits for the acknowledgement of its data.
_CLIENT_TIMEOUT_US: Final = 2_000_000
_SERVER_TIMEOUT_US: Final = 20_000_000
# The headers of gRPC, HTTP/2, TCP and IP.
_HEADER_BYTES: Final = 66
# The name of the DNS server, as the far end of a link.
DNS: Final = "DNS"


class LinkFault(enum.StrEnum):
    """A fault of the link from host A to host B.

    TCP needs packets in both directions. So the first three affect the connections that A opens, as a firewall does.
    The last two affect the data that A sends on any connection, as a proxy does.
    """

    # Connections are refused.
    DEAD = "dead"
    # Packets are dropped.
    SILENT = "silent"
    # Connections are reset after a few messages.
    ERRORING = "erroring"
    SLOW = "slow"
    # Data is acknowledged, but not delivered.
    HUNG = "hung"


class Network:
    def __init__(self, loop: SystemLoop, rng: random.Random, latency_us: int) -> None:
        self.loop = loop
        self.rng = rng
        self._latency_us = latency_us
        self.faults: defaultdict[tuple[str, str], list[LinkFault]] = defaultdict(list)
        self.links: defaultdict[tuple[str, str], Link] = defaultdict(Link)
        # The speed of each link between two hosts, or None if it is unlimited.
        self.speed: LinkSpeed | None = None
        # The process that accepts connections on each host.
        self.listeners: dict[str, HostProcess] = {}
        self.powered_off: set[str] = set()
        self._connections: defaultdict[HostProcess, list[Connection]] = defaultdict(list)
        self._ips: dict[str, str] = {}
        self._names: dict[str, str] = {}

    def add_host(self, name: str) -> None:
        # These addresses are reserved for documentation. No real socket is ever opened.
        ip = f"192.0.2.{len(self._ips) + 1}"
        self._ips[name] = ip
        self._names[ip] = name

    def delay_us(self, source: str, target: str) -> int:
        usual_us = 50 + int(self.rng.expovariate(1 / self._latency_us))
        if self.speed is not None and target in self._ips:
            usual_us += round(self.speed.delay_s * 1e6)
        return usual_us + (SLOW_LINK_US if LinkFault.SLOW in self.faults[source, target] else 0)

    def bytes_written_to(self, target: str) -> int:
        return sum(link.written_bytes for (_, far_end), link in self.links.items() if far_end == target)

    def is_reset(self, client: str, server: str) -> bool:
        """Decides whether the next message resets its connection."""
        faults = self.faults[client, server]
        return LinkFault.DEAD in faults or (LinkFault.ERRORING in faults and self.rng.random() < _RESETS_PER_MESSAGE)

    def is_unanswered(self, client: str, server: str) -> bool:
        outward = self.faults[client, server]
        is_hung = LinkFault.HUNG in outward or LinkFault.HUNG in self.faults[server, client]
        return is_hung or LinkFault.SILENT in outward or server in self.powered_off

    async def round_trip(self, client: str, server: str) -> None:
        await asyncio.sleep((self.delay_us(client, server) + self.delay_us(server, client)) / 1e6)

    async def resolve(self, host: str) -> str:
        """Returns the IP address. Raises OSError."""
        if host in self._names:
            return host
        faults = self.faults[current_process().name, DNS]
        for _ in range(int(_DNS_TIMEOUT_S)):
            if LinkFault.SILENT in faults:
                await asyncio.sleep(1)
        if faults or host not in self._ips:
            raise socket.gaierror(socket.EAI_AGAIN, f"DNS resolution failed for {host}")
        return self._ips[host]

    async def getaddrinfo(self, host: str, port: int, **_: Any) -> list[tuple[Any, ...]]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (await self.resolve(host), port))]

    async def handshake(self, ip: str, timeout_s: float = CONNECT_TIMEOUT_S) -> HostProcess:
        """Returns the process that has accepted the connection and responded. Raises OSError."""
        client = current_process().name
        name = self._names[ip]
        await self.round_trip(client, name)
        waited_s = 0.0
        while self.is_unanswered(client, name):
            await asyncio.sleep(_SYN_RETRANSMISSION_S)
            waited_s += _SYN_RETRANSMISSION_S
            if waited_s >= _CLIENT_TIMEOUT_US / 1_000_000:
                raise TimeoutError("connect timed out")
        server = self.listeners.get(name)
        if server is None or LinkFault.DEAD in self.faults[client, name]:
            raise ConnectionRefusedError("Connection refused")
        if server.is_stopped or name in self.loop.cpus:
            responded = asyncio.Event()
            self.loop.call_in(server, responded.set)
            async with asyncio.timeout(timeout_s):
                await responded.wait()
        return server

    async def connect(self, ip: str, timeout_s: float = CONNECT_TIMEOUT_S) -> "Connection":
        connection = Connection(self, current_process(), await self.handshake(ip, timeout_s))
        self._connections[connection.client].append(connection)
        self._connections[connection.server].append(connection)
        if self.listeners.get(connection.server.name) is not connection.server:
            connection.close(connection.server)
        return connection

    @property
    def sockets(self) -> "list[Socket]":
        """Both ends of each connection that its client still uses."""
        connections = [it for process, own in self._connections.items() for it in own if it.client is process]
        return [end for it in connections if it.is_open for end in (it.client_end, it.server_end)]

    def reset_connections(self, process: HostProcess) -> None:
        """The data on its way is lost. Both ends notice immediately, and can connect again."""
        for connection in self._connections.pop(process, []):
            connection.reset()

    def stop_listening(self, process: HostProcess) -> None:
        if self.listeners.get(process.name) is process:
            del self.listeners[process.name]

    def close_sockets(self, process: HostProcess) -> None:
        self.stop_listening(process)
        for connection in self._connections.pop(process, []):
            connection.close(process)


class Connection:
    def __init__(self, network: Network, client: HostProcess, server: HostProcess) -> None:
        self.network = network
        self.client = client
        self.server = server
        self.client_end = Socket(self, client, server, _CLIENT_TIMEOUT_US)
        self.server_end = Socket(self, server, client, _SERVER_TIMEOUT_US)
        self._is_closed = False

    @property
    def is_open(self) -> bool:
        return not (self._is_closed or self.client_end.has_failed or self.server_end.has_failed)

    def reset(self) -> None:
        self.client_end.fail("Connection reset by peer")
        self.server_end.fail("Connection reset by peer")

    def close(self, process: HostProcess) -> None:
        """The other side learns of it after the data that is on its way."""
        self._is_closed = True
        own = self.client_end if process is self.client else self.server_end
        own.send(self.other_end(own).fail, "Socket closed")

    def other_end(self, end: "Socket") -> "Socket":
        return self.server_end if end is self.client_end else self.client_end


class Socket:
    """One end of a connection. A message is a callback, which runs in the peer's process, in the order of sending."""

    def __init__(self, connection: Connection, owner: HostProcess, peer: HostProcess, timeout_us: int) -> None:
        self.connection = connection
        self._network = connection.network
        self._loop = connection.network.loop
        self._owner = owner
        self._peer = peer
        self._timeout_us = timeout_us
        self._buffer = SendBuffer(self._loop, self._network.links[owner.name, peer.name], lambda: self._network.speed)
        self._in_flight: deque[tuple[int, Callable[..., None], tuple[Any, ...]]] = deque()
        self.has_failed = False
        # Each is called with the reason.
        self.on_failure: list[Callable[[str], None]] = []
        # While this is True, a proxy acknowledges whatever this end sends, and forwards nothing.
        self.swallows = False
        self.swallowed_at_s: list[float] = []
        self.written_at_s = -math.inf

    def __repr__(self) -> str:
        return f"the connection from {self.connection.client.name} to {self.connection.server.name}"

    def send(self, receive: Callable[..., None], *arguments: Any) -> None:
        """Sends a control message, which waits behind the data but has no size."""
        self._buffer.put(0, partial(self._depart, receive, arguments))

    async def write(self, receive: Callable[[bytes], None], data: bytes) -> None:
        """Returns when the last byte is in the send buffer. A cancelled write never arrives."""
        self.written_at_s = self._loop.now_s
        if self.swallows:
            self.swallowed_at_s.append(self.written_at_s)
        left_bytes = len(data) + _HEADER_BYTES
        while True:
            size_bytes = await self._buffer.reserve(left_bytes)
            if self.has_failed and left_bytes > size_bytes:
                return
            left_bytes -= size_bytes
            if not left_bytes:
                self._buffer.put(size_bytes, partial(self._depart, receive, (data,)))
                return
            self._buffer.put(size_bytes, lambda: None)

    def fail(self, why: str) -> None:
        self.has_failed = True
        self._buffer.clear()
        while self.on_failure:
            self._loop.call_in(self._owner, self.on_failure.pop(), why)

    def _depart(self, receive: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if self.swallows:
            return
        delay_us = self._network.delay_us(self._owner.name, self._peer.name)
        self._in_flight.append((self._loop.now_us + delay_us, receive, arguments))
        if len(self._in_flight) == 1:
            self._loop.schedule(delay_us, self._transmit)

    def _transmit(self, waited_us: int = 0) -> None:
        if self.has_failed or self._owner.has_vanished:
            return
        link = (self.connection.client.name, self.connection.server.name)
        other_end = self.connection.other_end(self)
        if self._peer.has_vanished or LinkFault.SILENT in self._network.faults[link]:
            self._retransmit(waited_us)
        elif LinkFault.HUNG in self._network.faults[self._owner.name, self._peer.name]:
            self._loop.schedule(_RETRANSMISSION_US, self._transmit)
        elif other_end.has_failed or self._network.is_reset(*link):
            self.fail("Connection reset by peer")
            other_end.fail("Connection reset by peer")
        else:
            self._deliver()

    def _retransmit(self, waited_us: int) -> None:
        if waited_us >= self._timeout_us:
            self.fail("Connection timed out")
            return
        backoff_us = min(waited_us + _RETRANSMISSION_US, self._timeout_us - waited_us)
        self._loop.schedule(backoff_us, self._transmit, waited_us + backoff_us)

    def _deliver(self) -> None:
        while self._in_flight:
            due_us, receive, arguments = self._in_flight[0]
            if due_us > self._loop.now_us:
                self._loop.schedule(due_us - self._loop.now_us, self._transmit)
                return
            self._in_flight.popleft()
            self._loop.call_in(self._peer, receive, *arguments)
