"""A network that tests can partition: each process connects through its own HTTP proxy.

gRPC reads the proxy's address from `grpc_proxy` and names the target in a CONNECT request (RFC 9110, 9.3.6). Our
services normally ignore that variable, so tests/support/inside/sitecustomize.py patches them to use it.

A partition behaves like packet loss: the proxy accepts bytes but delivers none, and neither refuses nor closes
connections. After healing, the buffered bytes arrive when TCP would have retransmitted them.

A severed connection is what a power failure leaves behind. The survivor gets no data, FIN or RST, and its packets are
not acknowledged, so only its own timeouts and TCP keepalives can end the connection. Healing does not revive it.
"""

import asyncio
import itertools
from collections.abc import Callable, Collection, Coroutine, Mapping
from typing import Any

from tests.support import inside
from utils.rpc.blocking import BlockingRuntime
from utils.runtime import portability

_CHUNK_BYTES = 64 * 1024
_FIRST_RETRANSMISSION_S = 0.2


class _Direction:
    """One direction of the traffic between a process and a target address, across all their connections."""

    def __init__(self) -> None:
        self._open = asyncio.Event()
        self.heal()

    def cut(self) -> None:
        self._open.clear()

    def heal(self) -> None:
        self._open.set()

    async def opened(self) -> None:
        await self._open.wait()

    async def passed(self) -> None:
        """Waits until data sent now would arrive: immediately, or at the first retransmission after healing."""
        if self._open.is_set():
            return
        loop = asyncio.get_running_loop()
        retransmitted_at, timeout_s = loop.time(), _FIRST_RETRANSMISSION_S
        while not self._open.is_set():
            await self._open.wait()
            # The retransmission timeout doubles each time (RFC 6298, section 5.5).
            while retransmitted_at < loop.time():
                retransmitted_at, timeout_s = retransmitted_at + timeout_s, 2 * timeout_s
            await asyncio.sleep(retransmitted_at - loop.time())


class _Tunnel:
    """An established connection. `near` leads to the process that opened it, and `far` to its target."""

    def __init__(self, near: asyncio.StreamWriter, far: asyncio.StreamWriter) -> None:
        self.near, self.far = near, far
        self.pumps: list[asyncio.Task[None]] = []
        self.is_severed = False

    def sever(self, *, survivor: asyncio.StreamWriter) -> None:
        self.is_severed = True
        for pump in self.pumps:
            pump.cancel()
        if not survivor.is_closing():
            portability.drop_incoming(survivor.get_extra_info("socket"))
        (self.far if survivor is self.near else self.near).transport.abort()


class _Link:
    def __init__(self) -> None:
        self.outbound = _Direction()
        self.inbound = _Direction()
        self.tunnels: set[_Tunnel] = set()

    async def opened(self) -> None:
        await self.outbound.opened()
        await self.inbound.opened()


class _Proxy:
    """The proxy for one process.

    `is_bypassed` is True if the process should connect through this proxy, but has never done so.
    """

    def __init__(self) -> None:
        self._links: dict[str, _Link] = {}
        self._connections: set[asyncio.Task[None]] = set()
        self._servers: list[asyncio.Server] = []
        self.proxy = ""
        self.is_bypassed = False

    def link(self, address: str) -> _Link:
        return self._links.setdefault(address, _Link())

    def heal(self) -> None:
        for link in self._links.values():
            link.outbound.heal()
            link.inbound.heal()

    async def start(self) -> None:
        self.proxy = f"127.0.0.1:{await self._listen(self._open_tunnel)}"

    async def entrance(self, target_of: Callable[[], str | None]) -> int:
        """Opens and returns a port for clients that cannot use a proxy. It forwards connections to `target_of()`."""

        async def enter(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            if target := target_of():
                await self._forward(reader, writer, target, greeting=b"")
            else:
                writer.transport.abort()

        return await self._listen(enter)

    async def close(self) -> None:
        for server in self._servers:
            server.close()
        for connection in self._connections:
            connection.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    async def _listen(
        self, serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[Any, Any, None]]
    ) -> int:
        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            connection = asyncio.create_task(serve(reader, writer))
            self._connections.add(connection)
            connection.add_done_callback(self._connections.discard)

        server = await asyncio.start_server(accept, "127.0.0.1", 0)
        self._servers.append(server)
        port: int = server.sockets[0].getsockname()[1]
        return port

    async def _open_tunnel(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            head = await reader.readuntil(b"\r\n\r\n")
        except (OSError, asyncio.IncompleteReadError):
            writer.transport.abort()
            return
        target = head.split()[1].decode()
        self.is_bypassed = False
        await self._forward(reader, writer, target, greeting=b"HTTP/1.1 200 Connection established\r\n\r\n")

    async def _forward(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, target: str, *, greeting: bytes
    ) -> None:
        """Forwards data until one side disconnects. The other side does not see the disconnect during a partition."""
        link, writers = self.link(target), [writer]
        try:
            await link.opened()
            host, _, port = target.rpartition(":")
            far_reader, far_writer = await asyncio.open_connection(host, int(port))
            writers.append(far_writer)
            writer.write(greeting)
            tunnel = _Tunnel(writer, far_writer)
            link.tunnels.add(tunnel)
            pumps = tunnel.pumps = [
                asyncio.create_task(_pump(reader, far_writer, link.outbound)),
                asyncio.create_task(_pump(far_reader, writer, link.inbound)),
            ]
            try:
                await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
                await link.opened()
                if tunnel.is_severed:
                    # Closing the survivor's socket would notify it, so the socket stays until the network closes.
                    await asyncio.Event().wait()
            finally:
                link.tunnels.discard(tunnel)
                for pump in pumps:
                    pump.cancel()
                await asyncio.gather(*pumps, return_exceptions=True)
        except OSError:
            # The target is down, or the client has disconnected.
            return
        finally:
            for one in writers:
                one.transport.abort()


async def _pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, direction: _Direction) -> None:
    while data := await reader.read(_CHUNK_BYTES):
        await direction.passed()
        writer.write(data)
        await writer.drain()


class Network:
    """Connects the processes in `names`.

    The `where` callback maps each listening process to its current host:port.
    """

    def __init__(self, names: Collection[str], where: Callable[[], Mapping[str, str]]) -> None:
        self._proxies = {name: _Proxy() for name in names}
        self._where = where

    async def start(self) -> None:
        for proxy in self._proxies.values():
            await proxy.start()

    def proxy_of(self, name: str) -> str:
        """Returns the host:port of the proxy that process `name` must use for all its connections."""
        return self._proxies[name].proxy

    async def entrance(self, source: str, target: str) -> int:
        """Returns a port that forwards connections from process `source` to process `target`.

        The target's address is looked up for each connection.
        """
        return await self._proxies[source].entrance(lambda: self._where().get(target))

    def settings_of(self, name: str) -> dict[str, str]:
        """Returns the environment variables that make gRPC in process `name` use its proxy."""
        self._proxies[name].is_bypassed = True
        # gRPC reads `no_proxy`, which exempts loopback, only if `no_grpc_proxy` is unset.
        proxy = {"grpc_proxy": f"http://{self.proxy_of(name)}", "no_grpc_proxy": ""}
        return {**inside.SETTINGS, **proxy}

    def cut(self, senders: Collection[str], receivers: Collection[str]) -> None:
        """Blocks data sent from `senders` to `receivers`, regardless of which side opened the connection."""
        if all(self._proxies[name].is_bypassed for name in (*senders, *receivers) if name in self._proxies):
            raise RuntimeError("these processes bypass their proxies, so they cannot be partitioned")
        addresses = self._where()
        for sender in senders:
            for receiver in receivers:
                if address := addresses.get(receiver):
                    self._proxies[sender].link(address).outbound.cut()
                if address := addresses.get(sender):
                    self._proxies[receiver].link(address).inbound.cut()

    def sever(self, dead: Collection[str], survivors: Collection[str]) -> None:
        """Silences the open connections between the two groups for ever. New ones are not affected. Needs Linux."""
        addresses = self._where()
        for one, survivor in itertools.product(dead, survivors):
            if address := addresses.get(one):
                for tunnel in self._proxies[survivor].link(address).tunnels:
                    tunnel.sever(survivor=tunnel.near)
            if address := addresses.get(survivor):
                for tunnel in self._proxies[one].link(address).tunnels:
                    tunnel.sever(survivor=tunnel.far)

    def heal(self) -> None:
        for proxy in self._proxies.values():
            proxy.heal()

    async def close(self) -> None:
        await asyncio.gather(*(proxy.close() for proxy in self._proxies.values()))


class NetworkThread:
    """A Network for synchronous tests. It runs in a background thread, which the constructor starts."""

    def __init__(self, names: Collection[str], where: Callable[[], Mapping[str, str]]) -> None:
        self._network = Network(names, where)
        self._runtime = BlockingRuntime()
        self._runtime.run(self._network.start())

    def close(self) -> None:
        self._runtime.run(self._network.close())
        self._runtime.close()

    def entrance(self, source: str, target: str) -> int:
        return self._runtime.run(self._network.entrance(source, target))

    def settings_of(self, name: str) -> dict[str, str]:
        return self._network.settings_of(name)

    def cut(self, senders: Collection[str], receivers: Collection[str]) -> None:
        async def cut() -> None:
            self._network.cut(senders, receivers)

        self._runtime.run(cut())

    def sever(self, dead: Collection[str], survivors: Collection[str]) -> None:
        async def sever() -> None:
            self._network.sever(dead, survivors)

        self._runtime.run(sever())

    def heal(self) -> None:
        async def heal() -> None:
            self._network.heal()

        self._runtime.run(heal())
