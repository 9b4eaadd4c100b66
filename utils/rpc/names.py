"""Resolves host names, and keeps their last known addresses, so that a process can reconnect while DNS is down.

| DNS | new connections | logged |
|---|---|---|
| is slow or fails | use the last known addresses | its start and its end |
| says that the name does not exist | leave the name to gRPC, and fail with its error | its start and its end |
| has the same addresses in another order | keep the first order, because many servers rotate it | no |
| has a new address | use it, and replace the old connections | the new addresses |
| has not responded since this process started | leave the name to gRPC, and fail with its error | by the caller |

Docker removes the name of a stopped container, and may give its address to another one. Kubernetes also removes a
headless service's name while no pod is ready, although the pods may still work. So open connections outlive their name.
"""

import asyncio
import contextlib
import ipaddress
import re
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

from utils.observe.logging import get_logger
from utils.runtime.retries import keep_running, repeat
from utils.runtime.tasks import Tasks

log = get_logger()

# The shortest pause between two lookups of a name.
REFRESH_S_MIN = 0.5
# A name that no connection needs is looked up at this interval, because its node may move before DNS fails.
_IDLE_REFRESH_S: Final = 60.0
# These errors are responses. A DNS server that is down or failing causes EAI_AGAIN or EAI_FAIL.
_NO_SUCH_NAME: Final = (socket.EAI_NONAME, socket.EAI_NODATA)


class Name:
    """One host:port. If the host is a name, a task of `owner` looks it up now, on request, and every `refresh_s`."""

    def __init__(
        self,
        address: str,
        owner: Tasks,
        *,
        refresh_s: float = _IDLE_REFRESH_S,
        on_lookup: Callable[[], None] = lambda: None,
    ) -> None:
        self._address = address
        self._refresh_s = refresh_s
        self._on_lookup = on_lookup
        self._is_wanted = asyncio.Event()
        self._is_fresh = asyncio.Event()
        self._is_failing = False
        self._was_resolved = False
        self._needs_dns = _needs_dns(address)
        # The last known addresses, as `resolve` returns them.
        self.addresses: list[str] = [] if self._needs_dns else [address]
        if self._needs_dns:
            owner.start(keep_running(repeat, f"resolve {address}", self._follow, every_s=0))

    @property
    def target(self) -> str:
        """The argument for `open_channel`."""
        if len(self.addresses) <= 1:
            return self.addresses[0] if self.addresses else self._address
        host, _, port = self._address.rpartition(":")
        ips = [address.partition("@")[2].rpartition(":")[0] for address in self.addresses]
        # gRPC tries each address of a list, but they must be of one family. It also accepts IPv4 in this notation.
        as_ipv6 = [ip if ip.startswith("[") else f"[::ffff:{ip}]" for ip in ips]
        return f"{host}@ipv6:" + ",".join(f"{ip}:{port}" for ip in as_ipv6)

    def has_left(self, target: str) -> bool:
        """Whether an earlier `target` has been replaced by other addresses."""
        return bool(self.addresses) and target not in (self._address, self.target)

    def refresh(self) -> None:
        self._is_wanted.set()

    async def refreshed(self, timeout_s: float) -> None:
        """Waits at most `timeout_s` for a recent lookup."""
        if self._needs_dns:
            self.refresh()
            await _wait(self._is_fresh, timeout_s)

    async def _follow(self) -> None:
        self._is_wanted.clear()
        await self._look_up()
        self._is_fresh.set()
        self._on_lookup()
        await asyncio.sleep(REFRESH_S_MIN)
        self._is_fresh.clear()
        await _wait(self._is_wanted, 2 * REFRESH_S_MIN if self._is_failing else self._refresh_s - REFRESH_S_MIN)

    async def _look_up(self) -> None:
        try:
            found = await resolve(self._address)
        except (OSError, ValueError) as error:
            self._record_failure(error)
            return
        has_changed = set(found) != set(self.addresses)
        if self._was_resolved and (has_changed or self._is_failing):
            log.info("a name was resolved", name=self._address, replicas=found)
        self._is_failing = False
        self._was_resolved = True
        if has_changed:
            self.addresses = found

    def _record_failure(self, error: Exception) -> None:
        is_removed = isinstance(error, socket.gaierror) and error.errno in _NO_SUCH_NAME
        if self.addresses and is_removed:
            # This is part of a peer's orderly stop. A caller that needs the peer reports its own error.
            log.info("a name was removed", name=self._address, dropped=self.addresses)
            self.addresses = []
        elif self.addresses and not self._is_failing:
            log.warning("a name cannot be resolved", name=self._address, kept=self.addresses, error=str(error))
        self._is_failing = True


async def resolve(name: str) -> list[str]:
    """Returns name@ip:port for each IP address of name:port, in the resolver's order. Raises OSError or ValueError."""
    host, _, port = name.rpartition(":")
    ips = await _ip_addresses(host, int(port))
    return [f"{host}@[{ip}]:{port}" if ":" in ip else f"{host}@{ip}:{port}" for ip in dict.fromkeys(ips)]


async def _ip_addresses(host: str, port: int) -> list[str]:
    """A lookup cannot be cancelled. In the event loop's pool, a few hung ones would delay all others, and the exit."""
    result: Future[list[str]] = Future()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as error:
            result.set_exception(error)
        else:
            result.set_result([str(address[0]) for *_, address in found])

    try:
        threading.Thread(target=look_up, name="dns", daemon=True).start()
    except RuntimeError as error:
        raise OSError(str(error)) from None
    return await asyncio.wrap_future(result)


def _needs_dns(address: str) -> bool:
    """False for an IP address, for name@ip:port, and for gRPC's own schemes."""
    if not re.fullmatch(r"[\w.-]+:\d+", address):
        return False
    try:
        ipaddress.ip_address(address.rpartition(":")[0])
    except ValueError:
        return True
    return False


async def _wait(event: asyncio.Event, timeout_s: float) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            await event.wait()
