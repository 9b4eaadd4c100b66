"""Fills a server on loopback with connections, to show that it may open enough files."""

import contextlib
import socket
from collections.abc import Iterator

from tests.support.waiting import TIMEOUT_S

# The soft limit of a container since Docker Engine 29.
DOCKER_OPEN_FILES = 1_024


@contextlib.contextmanager
def held_connections(port: int, count: int) -> Iterator[list[socket.socket]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(socket.create_connection(("127.0.0.1", port), TIMEOUT_S)) for _ in range(count)]
