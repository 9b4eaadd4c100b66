"""A slow link, which all connections through its relays share."""

import asyncio
import contextlib
import math
import time
from collections.abc import AsyncIterator, Awaitable, Iterable
from typing import Any
from unittest import mock

from benchmarks.links.transfer import ROUND_TRIP_S, give_up_s
from bookstore.shop.errors import ShopError
from tests.support.relay import Bandwidth, Relay
from utils.rpc import peer, transport
from utils.rpc.errors import ServiceError


class Link:
    """It is as fast as loopback until `throttle`, so that a transfer is prepared quickly."""

    def __init__(self, stack: contextlib.AsyncExitStack, mbit_per_s: float) -> None:
        """The relays close with `stack`."""
        self._stack = stack
        self._mbit_per_s = mbit_per_s
        self._to_servers = Bandwidth(math.inf)
        self._to_clients = Bandwidth(math.inf)
        self._relays: list[Relay] = []

    @property
    def sent_bytes(self) -> int:
        """The bytes in both directions since `throttle`."""
        return self._to_servers.carried_bytes + self._to_clients.carried_bytes

    async def address_of(self, port: int) -> str:
        """Returns a new address that leads to the port over this link."""
        relay = Relay(port, to_server=self._to_servers, to_client=self._to_clients)
        self._relays.append(await self._stack.enter_async_context(relay))
        return relay.address

    def throttle(self) -> None:
        for relay in self._relays:
            relay.round_trip_s = ROUND_TRIP_S
        for direction in (self._to_servers, self._to_clients):
            direction.mbit_per_s = self._mbit_per_s
            direction.carried_bytes = 0

    @contextlib.asynccontextmanager
    async def from_afar(self, addresses: Iterable[str]) -> AsyncIterator[None]:
        """Throttles the link, and has this process's new gRPC connections to these addresses cross it.

        A client that was only given the relays' addresses would bypass them when a node redirects it to the leader.
        """
        relayed = {address: await self.address_of(int(address.rpartition(":")[2])) for address in addresses}

        def open_channel(address: str, *arguments: Any, **options: Any) -> Any:
            return transport.open_channel(relayed[address], *arguments, **options)

        self.throttle()
        with mock.patch.object(peer, "open_channel", open_channel):
            yield

    async def seconds_for(self, transfer: Awaitable[object], payload_bytes: int) -> float | None:
        """Returns None if the transfer fails, or takes twice its limit."""
        began_at = time.monotonic()
        try:
            await asyncio.wait_for(transfer, give_up_s(payload_bytes, self._mbit_per_s))
        except TimeoutError:
            return None
        except (ServiceError, ShopError) as error:
            print(f"The next transfer failed: {error}", flush=True)
            return None
        return time.monotonic() - began_at
