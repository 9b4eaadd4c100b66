"""Runs the storefront's server in a background thread."""

from collections.abc import Iterator
from contextlib import contextmanager

from frontend.server import PageServer
from utils.rpc.blocking import BlockingRuntime


@contextmanager
def served(orchestrator_port: int, host: str = "127.0.0.1", token: str = "") -> Iterator[PageServer]:
    runtime = BlockingRuntime()
    server = PageServer(host, 0, orchestrator_port, token)
    runtime.run(server.start())
    yield server
    runtime.run(server.stop())
    runtime.close()
