"""Skips the tests that this operating system or its network cannot run."""

import socket

import pytest

from tests.support.needs import needs
from utils.runtime.portability import is_linux


def needs_linux(what: str) -> pytest.MarkDecorator:
    """Marks a test as Linux-only. `what` names the Linux feature that the test needs."""
    return pytest.mark.skipif(not is_linux(), reason=f"only Linux has {what}")


def _is_local(address: str) -> bool:
    try:
        socket.create_server((address, 0), family=socket.AF_INET6 if ":" in address else socket.AF_INET).close()
    except OSError:
        return False
    return True


needs_ipv6 = needs("ipv6", is_there=_is_local("::1"), otherwise="this machine has no IPv6 loopback address")
needs_loopback_aliases = needs(
    "loopback-aliases",
    is_there=all(_is_local(f"127.0.0.{number}") for number in (2, 3, 4)),
    otherwise="127.0.0.2 to 127.0.0.4 are not local addresses (macOS: `sudo ifconfig lo0 alias 127.0.0.2`, for each)",
)
