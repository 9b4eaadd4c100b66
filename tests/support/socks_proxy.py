"""A SOCKS5 proxy (RFC 1928) that connects every client to one port on this machine."""

import contextlib
import os
import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from unittest import mock
from urllib.parse import urlsplit

_NO_AUTHENTICATION = b"\x05\x00"
_CONNECTED = b"\x05\x00\x00\x01" + bytes(6)


@contextlib.contextmanager
def all_proxy(url: str) -> Iterator[None]:
    """Makes `url` the only proxy in the environment."""
    others = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    with mock.patch.dict(os.environ, others | {"all_proxy": url}, clear=True):
        yield


@contextlib.contextmanager
def socks_proxy(server_url: str | None) -> Iterator[list[bytes]]:
    """Sets `all_proxy`, and yields the CONNECT requests. Without a server, it closes connections as `ssh -D` does."""
    requests: list[bytes] = []

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.recv(512)
            self.request.sendall(_NO_AUTHENTICATION)
            requests.append(self.request.recv(512))
            if server_url:
                with socket.create_connection(("127.0.0.1", urlsplit(server_url).port)) as server:
                    self.request.sendall(_CONNECTED)
                    _forward(self.request, server)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, args=(0.01,)).start()
        try:
            with all_proxy(f"socks5://127.0.0.1:{proxy.server_address[1]}"):
                yield requests
        finally:
            proxy.shutdown()


def _forward(client: socket.socket, server: socket.socket) -> None:
    sinks = {client: server, server: client}
    with contextlib.suppress(ConnectionError):
        while True:
            (source, *_), _, _ = select.select(sinks, [], [])
            if not (data := source.recv(65_536)):
                return
            sinks[source].sendall(data)
