"""Finds the visitor's address in a request that the storefront's web server may have forwarded.

While the name server is slow or down, the web servers' last known addresses count. The visitors of a web server that
is not known yet share its limits. Each failed lookup logs a warning.

The visitors of a proxy that is not in TRUSTED_PROXIES share its limits too. That is reported only for a proxy on this
machine, because a stranger could otherwise have the owner told to trust the stranger's address.
"""

import asyncio
import math
import socket
import time
from collections.abc import Sequence
from typing import Final

from utils.api import launcher_token
from utils.api.proxies import TrustedProxies
from utils.observe.logging import get_logger

log = get_logger()

# A web server in a container gets a new address when it is replaced.
_RESOLVE_INTERVAL_S: Final = 5.0
_RESOLVE_WAIT_S: Final = 1.0
_LOOPBACK: Final = TrustedProxies(("127.0.0.0/8", "::1"))
# An unlisted proxy is reported for this long after its last request.
_REPORT_S: Final = 3_600.0


class Visitors:
    """`web_servers` are host names or addresses, and `trusted_proxies` are networks. Use it from one event loop.

    The launcher's web server has no address of its own, so it sends `token` instead.
    """

    def __init__(self, web_servers: Sequence[str], trusted_proxies: Sequence[str] = (), token: str = "") -> None:
        self._token = token
        self._addresses: dict[str, list[str]] = {name: [] for name in web_servers}
        self._web_servers = TrustedProxies(())
        self._proxies = TrustedProxies(trusted_proxies)
        self._resolved_at = -math.inf
        self._lookup: asyncio.Future[None] | None = None
        self._unlisted_proxy = ""
        self._report_until = -math.inf

    async def address(self, peer: str, headers: Sequence[tuple[bytes, bytes]]) -> str:
        """Anybody can reach the orchestrator's port, so X-Forwarded-For counts only from a web server or a proxy.

        A web server vouches only for its own peer. A visitor who comes through a tunnel has the web server's address,
        and could otherwise claim any other.
        """
        entries = sum(value.count(b",") + 1 for name, value in headers if name == b"x-forwarded-for")
        if not entries:
            return peer
        has_token = launcher_token.is_in(headers, self._token)
        is_trusted = has_token or peer in self._proxies or await self._is_web_server(peer)
        client = self._proxies.client(peer, headers, trusts_peer=is_trusted)
        # A trusted peer adds one entry of its own.
        has_come_through_proxy = entries > 1 or not is_trusted
        if has_come_through_proxy and client in _LOOPBACK and client not in self._proxies:
            self._note_unlisted(client)
        return client

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if time.monotonic() >= self._report_until:
            return ""
        return (
            f"gets requests through a proxy at {self._unlisted_proxy}, so all its visitors share one limit. "
            "If the proxy is yours, add that address to TRUSTED_PROXIES."
        )

    def _note_unlisted(self, proxy: str) -> None:
        if not self.problem():
            log.warning("a proxy is not in TRUSTED_PROXIES, so its visitors share a limit", proxy=proxy)
        self._unlisted_proxy, self._report_until = proxy, time.monotonic() + _REPORT_S

    async def _is_web_server(self, peer: str) -> bool:
        is_due = time.monotonic() - self._resolved_at >= _RESOLVE_INTERVAL_S
        if self._lookup is None or (is_due and self._lookup.done()):
            self._resolved_at = time.monotonic()
            self._lookup = asyncio.get_running_loop().run_in_executor(None, self._resolve)
        if peer not in self._web_servers and not self._lookup.done():
            await asyncio.wait([self._lookup], timeout=_RESOLVE_WAIT_S)
        return peer in self._web_servers

    def _resolve(self) -> None:
        for name in self._addresses:
            try:
                found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
            except (OSError, UnicodeError) as error:
                log.warning("WEB_SERVER cannot be resolved; visitors may share a limit", name=name, error=str(error))
            else:
                self._addresses[name] = [str(address[0]) for *_, address in found]
        self._web_servers = TrustedProxies(address for addresses in self._addresses.values() for address in addresses)
