"""Sends a command's few requests to the shop's own HTTP servers.

Importing httpx2 and loading its root certificates would take as long as the rest of the command.
"""

import contextlib
import http.client
from collections.abc import Mapping
from email.message import Message
from typing import NamedTuple


class Reply(NamedTuple):
    status: int
    headers: Message
    body: bytes


def get(address: str, path: str, *, timeout_s: float, headers: Mapping[str, str] = {}) -> Reply:
    """Asks the server at host:port directly, whatever the proxy variables say. Raises ConnectionError."""
    try:
        with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout_s)) as connection:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
    except (OSError, http.client.HTTPException) as error:
        raise ConnectionError(f"GET http://{address}{path} failed: {error}") from error
