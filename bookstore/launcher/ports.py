"""Reserves TCP ports for servers that are started later, or are restarted on the same port.

Checking that a port is free is not enough, because another process could pick the same port before it is bound. A
process therefore reserves port N by locking byte N of a file that all of the user's processes share. The kernel
releases the lock when the process exits.
"""

import fcntl
import functools
import os
import random
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from utils.runtime.portability import localhost_listens

# The ephemeral ports of outgoing connections begin at 32768 on Linux, and at 49152 on macOS.
RESERVABLE: Final = range(20_000, 32_000)


def reserve_ports(count: int) -> list[int]:
    """Reserves free ports until this process exits, and returns them. Raises RuntimeError if too few are free."""
    ports: list[int] = []
    while len(ports) < count:
        port = next(_untried(), None)
        if port is None:
            raise RuntimeError(f"no port from {RESERVABLE[0]} to {RESERVABLE[-1]} is free")
        if _lock(port) and not is_in_use(port):
            ports.append(port)
    return ports


def is_in_use(port: int) -> bool:
    """Returns whether a server listens on this port of the loopback interface, with IPv4 or IPv6."""
    return localhost_listens(port)


@functools.cache
def _untried() -> Iterator[int]:
    # A file lock does not exclude the process that holds it. Try each port only once, or it could be reserved twice.
    return iter(random.SystemRandom().sample(RESERVABLE, len(RESERVABLE)))


@functools.cache
def _lock_file() -> int:
    path = Path(tempfile.gettempdir()) / f"bookstore-ports-{os.getuid()}.lock"
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)


def _lock(port: int) -> bool:
    descriptor = _lock_file()
    try:
        fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
    except (BlockingIOError, PermissionError):
        return False
    return True
