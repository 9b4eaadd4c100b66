"""Tells whether a host is this machine's loopback interface."""

import ipaddress


def is_loopback(host: str) -> bool:
    """No name is looked up, because a machine's public name often resolves to loopback on the machine itself."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
