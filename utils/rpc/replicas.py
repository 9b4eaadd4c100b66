"""A channel to any live replica of a stateless service.

| fault | effect | logged |
|---|---|---|
| a replica is unreachable, silent or stopping | calls move to another replica, and stay there | each move |
| a replica is slow, or returns an error | the caller gets the error, and may `leave` the replica | by the caller |
| a failed replica recovers | it answers the next ping, and may be chosen again | no |
| all replicas have failed | each call tries all of them, the least recently failed first | by the caller |
| DNS is slow, fails or has no address | the last known addresses stay in use | its start and its end |
| an address leaves DNS | its calls finish, and its channel is closed | the new addresses |
"""

import asyncio
import contextlib
import random
import socket
from collections.abc import Collection, Sequence

from utils.observe.logging import get_logger
from utils.rpc.channel import Channel, StubChannel
from utils.rpc.detours import Origin, Router
from utils.rpc.errors import DeadlineExceeded, Unavailable, Unreachable
from utils.rpc.transport import Credentials

log = get_logger()

DNS_PREFIX = "dns:///"
# Names are resolved and replicas are pinged at this interval. A failure shortens it, down to REFRESH_S_MIN.
REFRESH_S = 5.0
REFRESH_S_MIN = 0.5


class ReplicaChannel(StubChannel):
    """Keeps to one randomly chosen replica until that fails, so that calls share a stream and its batches.

    A call may be delivered to more than one replica, so its method must be idempotent.
    """

    def __init__(
        self,
        addresses: Sequence[str],
        credentials: Credentials | None = None,
        *,
        leaves_on_error: bool = False,
        linger_s: float = 0.0,
        origin: Origin | None = None,
    ) -> None:
        """An entry is host:port, or dns:///name:port if every IP address of the name is a replica.

        With `leaves_on_error`, later calls also move on after Unavailable or a timeout. Use it if one replica can lose
        a dependency that the others still reach. See `Channel` for `linger_s`, and `Router` for `origin`.
        """
        if not addresses:
            raise ValueError("a service has at least one address")
        self._service = ",".join(addresses)
        self._credentials = credentials
        self._leaves_on_error = leaves_on_error
        self._linger_s = linger_s
        self._fixed = [entry for entry in addresses if not entry.startswith(DNS_PREFIX)]
        # The last known replicas of each name:port.
        self._resolved: dict[str, list[str]] = {
            entry.removeprefix(DNS_PREFIX): [] for entry in addresses if entry.startswith(DNS_PREFIX)
        }
        self._unresolvable: set[str] = set()
        self._channels: dict[str, Channel] = {}
        self._router = Router(origin, self._channels.values())
        self._current: Channel | None = None
        # Set once there is a replica, or the first lookup has failed.
        self._looked_up = asyncio.Event()
        self._has_failure = asyncio.Event()
        self._needs_refresher = bool(self._resolved) or len(addresses) > 1
        self._tasks: set[asyncio.Task[None]] = set()
        self._retiring: set[Channel] = set()
        self._update_channels()

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Returns a replica's response or raises its error. Raises Unreachable if no replica can be reached."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        channel = await self.choose(timeout_s=timeout_s)
        tried: set[Channel] = set()
        while True:
            try:
                return await self._router.to(channel).call(method, request, timeout_s=deadline - loop.time())
            except Unreachable:
                tried.add(channel)
                self._has_failure.set()
                if tried.issuperset(self._channels.values()) or loop.time() >= deadline:
                    raise
                channel = self._pick(tried)
            except (Unavailable, DeadlineExceeded):
                if self._leaves_on_error:
                    self.leave(channel)
                raise

    async def choose(self, *, timeout_s: float) -> Channel:
        """Returns the channel to the current replica, for several calls that must reach the same one.

        Other processes can connect to the channel's `address`. Only the first DNS lookup is waited for. Raises
        Unreachable if no replica is known, or DeadlineExceeded.
        """
        await self.replicas(timeout_s=timeout_s)
        return self._pick()

    async def replicas(self, *, timeout_s: float) -> list[Channel]:
        """Returns the channels to all known replicas, whether they are live or not. Raises like `choose`."""
        if self._needs_refresher:
            self._needs_refresher = False
            self._tasks.add(asyncio.create_task(self._refresh_forever()))
        if not self._looked_up.is_set():
            try:
                await asyncio.wait_for(self._looked_up.wait(), timeout_s)
            except TimeoutError:
                raise DeadlineExceeded(f"{self._service} was not resolved within {timeout_s:.3f} s") from None
        if not self._channels:
            self._has_failure.set()
            raise Unreachable(f"{self._service} is unavailable: the name has no address")
        return list(self._channels.values())

    def is_current(self, channel: Channel | None) -> bool:
        """Returns whether later calls will stay with this replica."""
        return channel is not None and channel is self._current and channel.failed_at is None

    def leave(self, channel: Channel | None) -> bool:
        """Moves on from a replica that does not do its work, if it is current and another one is live.

        Returns whether it has moved.
        """
        if channel is None or channel is not self._current or not (others := self._live([channel])):
            return False
        self._move_to(random.choice(others))
        return True

    async def close(self) -> None:
        self._needs_refresher = False
        self._looked_up.set()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._router.close()
        await asyncio.gather(*(channel.close() for channel in (*self._channels.values(), *self._retiring)))

    # This alias lets contextlib.aclosing close the channel.
    aclose = close

    def _live(self, excluded: Collection[Channel]) -> list[Channel]:
        return [each for each in self._channels.values() if each.failed_at is None and each not in excluded]

    def _pick(self, tried: Collection[Channel] = ()) -> Channel:
        if self._current is not None and self.is_current(self._current) and self._current not in tried:
            return self._current
        self._has_failure.set()
        if live := self._live(tried):
            return self._move_to(random.choice(live))
        untried = (channel for channel in self._channels.values() if channel not in tried)
        return min(untried, key=lambda channel: channel.failed_at or 0.0)

    def _move_to(self, channel: Channel) -> Channel:
        if self._current is not None:
            log.warning("calls move to another replica", left=self._current.address, peer=channel.address)
        self._current = channel
        return channel

    async def _refresh_forever(self) -> None:
        while True:
            self._has_failure.clear()
            await asyncio.gather(*(self._resolve(name) for name in self._resolved))
            self._looked_up.set()
            for channel in self._channels.values():
                channel.ping()
            await asyncio.sleep(REFRESH_S_MIN)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(REFRESH_S - REFRESH_S_MIN):
                    await self._has_failure.wait()

    async def _resolve(self, name: str) -> None:
        try:
            replicas = await resolve(name)
        except (OSError, ValueError) as error:
            if name not in self._unresolvable:
                self._unresolvable.add(name)
                log.warning("a name cannot be resolved", name=name, kept=self._resolved[name], error=str(error))
            return
        if replicas != self._resolved[name] or name in self._unresolvable:
            log.info("a name was resolved", name=name, replicas=replicas)
            self._unresolvable.discard(name)
            self._resolved[name] = replicas
            self._update_channels()

    def _update_channels(self) -> None:
        addresses = [*self._fixed, *(address for replicas in self._resolved.values() for address in replicas)]
        for address in self._channels.keys() - addresses:
            channel = self._channels.pop(address)
            if channel is self._current:
                self._current = None
            self._retiring.add(channel)
            task = asyncio.create_task(self._retire(channel))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        for address in addresses:
            if address not in self._channels:
                channel = self._channels[address] = Channel(address, self._credentials, linger_s=self._linger_s)
                # Reservoir sampling: callers stay evenly spread when replicas are added or replaced one by one.
                if random.randrange(len(self._channels)) == 0:
                    self._current = channel
                self._looked_up.set()

    async def _retire(self, channel: Channel) -> None:
        await self._router.forget(channel)
        await channel.drain()
        await channel.close()
        self._retiring.discard(channel)


async def resolve(name: str) -> list[str]:
    """Returns name@ip:port for each IP address of name:port, sorted. Raises OSError or ValueError."""
    host, _, port = name.rpartition(":")
    found = await asyncio.get_running_loop().getaddrinfo(host, int(port), type=socket.SOCK_STREAM)
    ips = {str(address[0]) for *_, address in found}
    return sorted(f"{host}@[{ip}]:{port}" if ":" in ip else f"{host}@{ip}:{port}" for ip in ips)
