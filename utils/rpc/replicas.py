"""A channel to any live replica of a stateless service.

| fault | effect | logged |
|---|---|---|
| a replica is unreachable, silent or stopping | calls move to another replica, and stay there | each move |
| a replica is slow, or returns an error | the caller gets the error, and may `leave` the replica | by the caller |
| a failed replica recovers | it answers the next ping, and may be chosen again | no |
| all replicas have failed | each call tries all of them, the least recently failed first | by the caller |
| an address leaves DNS | its calls finish, and its channel is closed | the new addresses |
| all addresses leave DNS | each replica is used until it fails | the dropped addresses |
"""

import asyncio
import contextlib
import random
from collections.abc import Collection, Sequence

from utils.observe.logging import get_logger
from utils.rpc.channel import Channel, StubChannel, close_all
from utils.rpc.detours import Origin
from utils.rpc.errors import DeadlineExceeded, ServiceError, Unavailable, Unreachable
from utils.rpc.names import Name
from utils.rpc.stream import unreachable
from utils.rpc.transport import Credentials
from utils.runtime.tasks import Tasks

log = get_logger()

DNS_PREFIX = "dns:///"
# Names are resolved at this interval, and after a failure.
REFRESH_S = 5.0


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
        a dependency that the others still reach. See `Channel` for `linger_s` and `origin`.
        """
        if not addresses:
            raise ValueError("a service has at least one address")
        self._service = ",".join(addresses)
        self._credentials = credentials
        self._leaves_on_error = leaves_on_error
        self._linger_s = linger_s
        self._origin = origin
        self._fixed = [entry for entry in addresses if not entry.startswith(DNS_PREFIX)]
        self._to_resolve = [entry.removeprefix(DNS_PREFIX) for entry in addresses if entry.startswith(DNS_PREFIX)]
        self._names: list[Name] = []
        self._channels: dict[str, Channel] = {}
        self._retiring: list[Channel] = []
        self._current: Channel | None = None
        self._is_started = False
        # Set once there is a replica, or the first lookup has failed.
        self._looked_up = asyncio.Event()
        self._tasks = Tasks()
        # Without a running loop, the start waits for the first call.
        with contextlib.suppress(RuntimeError):
            asyncio.get_running_loop()
            self._start()

    async def call(self, method: str, request: bytes, *, timeout_s: float) -> bytes:
        """Returns a replica's response or raises its error. Raises Unreachable if no replica can be reached."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        channel = await self.choose(timeout_s=timeout_s)
        tried: set[Channel] = set()
        outcome_unknown = False
        while True:
            try:
                return await channel.call(method, request, timeout_s=deadline - loop.time())
            except ServiceError as error:
                outcome_unknown = error.outcome_unknown = outcome_unknown or error.outcome_unknown
                if not isinstance(error, Unreachable):
                    if self._leaves_on_error and isinstance(error, Unavailable | DeadlineExceeded):
                        self.leave(channel)
                    raise
                tried.add(channel)
                self._refresh_names()
                if tried.issuperset(self._channels.values()) or loop.time() >= deadline:
                    raise
                channel = self._pick(tried)

    async def choose(self, *, timeout_s: float) -> Channel:
        """Returns the channel to the current replica, for several calls that must reach the same one.

        Other processes can connect to the channel's `address`. Only the first DNS lookup is waited for. Raises
        Unreachable if no replica is known, or DeadlineExceeded.
        """
        await self.replicas(timeout_s=timeout_s)
        return self._pick()

    async def replicas(self, *, timeout_s: float) -> list[Channel]:
        """Returns the channels to all known replicas, whether they are live or not. Raises like `choose`."""
        if not self._is_started:
            self._start()
        if not self._looked_up.is_set():
            try:
                await asyncio.wait_for(self._looked_up.wait(), timeout_s)
            except TimeoutError:
                raise DeadlineExceeded(f"{self._service} was not resolved within {timeout_s:.3f} s") from None
        if not self._channels:
            self._refresh_names()
            raise unreachable(self._service, "the name has no address", outcome_unknown=False)
        if len(self._channels) > 1:
            for channel in self._channels.values():
                channel.peer.watch()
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
        self._is_started = True
        self._looked_up.set()
        await self._tasks.close()
        await close_all((*self._channels.values(), *self._retiring))

    # This alias lets contextlib.aclosing close the channel.
    aclose = close

    def _live(self, excluded: Collection[Channel]) -> list[Channel]:
        return [each for each in self._channels.values() if each.failed_at is None and each not in excluded]

    def _pick(self, tried: Collection[Channel] = ()) -> Channel:
        if self._current is not None and self.is_current(self._current) and self._current not in tried:
            return self._current
        self._refresh_names()
        if live := self._live(tried):
            return self._move_to(random.choice(live))
        untried = (channel for channel in self._channels.values() if channel not in tried)
        return min(untried, key=lambda channel: channel.failed_at or 0.0)

    def _move_to(self, channel: Channel) -> Channel:
        if self._current is not None:
            log.warning("calls move to another replica", left=self._current.address, peer=channel.address)
        self._current = channel
        return channel

    def _start(self) -> None:
        self._is_started = True
        for name in self._to_resolve:
            self._names.append(Name(name, self._tasks, refresh_s=REFRESH_S, on_lookup=self._update_channels))
        if self._addresses():
            self._update_channels()

    def _refresh_names(self) -> None:
        for name in self._names:
            name.refresh()

    def _addresses(self) -> list[str]:
        return [*self._fixed, *(address for name in self._names for address in name.addresses)]

    def _update_channels(self) -> None:
        # Kubernetes may wrongly mark every pod as unready. Replicas that still respond are better than none.
        addresses = self._addresses() or [channel.address for channel in self._live(())]
        for address in sorted(self._channels.keys() - addresses):
            channel = self._channels.pop(address)
            if channel is self._current:
                self._current = None
            self._retiring.append(channel)
            self._tasks.start(self._retire(channel))
        origin = self._origin.with_relays(addresses) if self._origin else None
        for address in addresses:
            if address not in self._channels:
                channel = Channel(address, self._credentials, linger_s=self._linger_s, origin=origin)
                self._channels[address] = channel
                # Reservoir sampling: callers stay evenly spread when replicas are added or replaced one by one.
                if random.randrange(len(self._channels)) == 0:
                    self._current = channel
        self._looked_up.set()

    async def _retire(self, channel: Channel) -> None:
        await channel.drain()
        await channel.close()
        self._retiring.remove(channel)
