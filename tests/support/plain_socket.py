"""Sends raw bytes, for malformed HTTP requests that a client library would not send."""

import contextlib
import socket


def answered(host: str, port: int, request: bytes, timeout_s: float) -> bytes:
    """Returns everything that the server sends before it disconnects.

    Raises TimeoutError if nothing arrives for `timeout_s`.
    """
    with socket.create_connection((host, port), timeout=timeout_s) as connection:
        # The server may respond and close the connection before it has read the whole request.
        with contextlib.suppress(ConnectionError):
            connection.sendall(request)
        received = b""
        with contextlib.suppress(ConnectionError):
            while part := connection.recv(65_536):
                received += part
    return received
