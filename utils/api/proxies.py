"""Finds the client's address behind trusted reverse proxies."""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network

from utils.config import ConfigError


class TrustedProxies:
    def __init__(self, networks: Iterable[str]) -> None:
        """`networks` are IP addresses, or networks in CIDR notation. Raises ValueError."""
        self._networks = tuple(ip_network(network) for network in networks)

    def __contains__(self, peer: str) -> bool:
        address = _address(peer)
        return address is not None and any(address in network for network in self._networks)

    def client(self, peer: str, headers: Iterable[tuple[bytes, bytes]], *, trusts_peer: bool = False) -> str:
        """Returns the client's address. `peer` is the address of the connection, and `headers` are in ASGI's form.

        Each proxy appends its own peer to X-Forwarded-For, and a client can put anything before that. So the header is
        read from the right, and only for as long as a trusted proxy wrote the entry. With `trusts_peer`, the last
        entry counts even if the peer is not listed.
        """
        forwarded = b",".join(value for name, value in headers if name == b"x-forwarded-for")
        entries = forwarded.decode("latin-1").split(",")
        client = _address(peer)
        while client and entries and (trusts_peer or any(client in network for network in self._networks)):
            if (earlier := _address(entries.pop())) is None:
                break
            client, trusts_peer = earlier, False
        return str(client or peer)


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(text.strip())
    except ValueError:
        return None
    # A socket that listens on "::" reports an IPv4 peer as ::ffff:192.0.2.1.
    return (isinstance(address, IPv6Address) and address.ipv4_mapped) or address


def check_trusted_proxies(networks: Iterable[str]) -> None:
    try:
        TrustedProxies(networks)
    except ValueError as error:
        raise ConfigError(f"TRUSTED_PROXIES must list addresses or networks, such as 10.0.0.0/24: {error}") from None
