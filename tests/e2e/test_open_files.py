"""Each HTTP server accepts its stated number of connections if it starts with Docker's limit of 1,024 open files."""

import contextlib
import resource
from collections.abc import Iterator

import pytest

from bookstore.back_office.__main__ import CONNECTIONS_MAX as BACK_OFFICE_CONNECTIONS
from bookstore.testing.running import RunningSystem
from frontend.server import CONNECTIONS_MAX as PAGE_CONNECTIONS
from orchestrator.config import OrchestratorConfig
from tests.support.open_files import DOCKER_OPEN_FILES, held_connections
from tests.support.shop import WITHOUT_MODEL

# It starts a shop of its own.
pytestmark = [pytest.mark.system, pytest.mark.not_in_ci]


@pytest.fixture(scope="module")
def system(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningSystem]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (DOCKER_OPEN_FILES, limits[1]))
        try:
            shop = RunningSystem(tmp_path_factory.mktemp("shop"), WITHOUT_MODEL | {"CLUSTER_NODES": "1"})
            stack.enter_context(shop)
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        yield shop


@pytest.mark.parametrize(
    ("name", "count", "path"),
    [
        ("frontend", PAGE_CONNECTIONS, "/"),
        ("orchestrator", OrchestratorConfig.http_connections, "/books"),
        ("back_office", BACK_OFFICE_CONNECTIONS, "/office/login"),
    ],
)
def test_the_last_connection_is_served(system: RunningSystem, name: str, count: int, path: str) -> None:
    # The launcher's health checks need a few connections too.
    with held_connections(system.state.process(name).port, count - 8) as connections:
        last = connections[-1]
        last.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert last.recv(12) == b"HTTP/1.1 200"
        # A server that runs out of files closes connections, or accepts the last one only after others have timed out.
        connections[0].sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        assert connections[0].recv(12) == b"HTTP/1.1 200"
