"""Finds the visitor's address in a request that the storefront's web server may have forwarded."""

import math
import socket
import time
from collections.abc import Sequence
from typing import Final

from orchestrator.web.proxies import TrustedProxies
from utils.observe.logging import get_logger

log = get_logger()

# A web server in a container gets a new address when it is replaced.
_RESOLVE_INTERVAL_S: Final = 5.0


class Visitors:
    """Thread-safe. `web_servers` are host names or addresses, and `trusted_proxies` are addresses or networks."""

    def __init__(self, web_servers: Sequence[str], trusted_proxies: Sequence[str] = ()) -> None:
        self._addresses: dict[str, list[str]] = {name: [] for name in web_servers}
        self._trusted_proxies = trusted_proxies
        self._resolved_at = -math.inf

    def address(self, peer: str, forwarded_for: str) -> str:
        """Anybody can reach the orchestrator's port, so X-Forwarded-For counts only from a web server or a proxy."""
        if not forwarded_for:
            return peer
        if time.monotonic() - self._resolved_at >= _RESOLVE_INTERVAL_S:
            self._resolve()
        servers = [address for addresses in self._addresses.values() for address in addresses]
        header = (b"x-forwarded-for", forwarded_for.encode("latin-1", "replace"))
        return TrustedProxies([*servers, *self._trusted_proxies]).client(peer, [header])

    def _resolve(self) -> None:
        # Set first, so that a slow name server delays only one request.
        self._resolved_at = time.monotonic()
        for name in self._addresses:
            try:
                found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
            except (OSError, UnicodeError) as error:
                log.warning("WEB_SERVER cannot be resolved; visitors may share a limit", name=name, error=str(error))
            else:
                self._addresses[name] = [str(address[0]) for *_, address in found]
