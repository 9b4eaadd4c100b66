import contextlib
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest
from flask.testing import FlaskClient

from bookstore.launcher.ports import reserve_ports
from orchestrator.composition import compose
from orchestrator.config import OrchestratorConfig
from orchestrator.deadline import ShutdownDeadline
from tests.support.orchestrator.cluster import Cluster
from tests.support.waiting import eventually
from utils.config import from_environment

START_S_MAX = 60
ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def shared_cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    yield cluster
    cluster.close()


@pytest.fixture
def cluster(shared_cluster: Cluster) -> Cluster:
    shared_cluster.reset()
    return shared_cluster


@dataclass
class Orchestrator:
    """A running orchestrator process."""

    process: "subprocess.Popen[bytes]"
    port: int
    log: Path

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=60)

    def logs(self, text: str) -> bool:
        """Waits until the log contains `text`."""
        return eventually(lambda: text in self.log.read_text(), f"the log holds {text!r}")

    def stopped_listening(self) -> bool:
        """Waits until the port refuses connections."""
        return eventually(self._refuses_connections, "the port is closed")

    def is_ready(self) -> bool:
        assert self.process.poll() is None, self.log.read_text()
        try:
            # The request is in clear text, and loading the trusted certificates would take 50 ms for each poll.
            return httpx.get(f"{self.url}/readyz", trust_env=False, verify=False).is_success
        except httpx.TransportError:
            return False

    def _refuses_connections(self) -> bool:
        try:
            self.connect().close()
        except ConnectionError:
            return True
        return False


def environment(cluster: Cluster, port: int, **settings: str) -> dict[str, str]:
    addresses = dict.fromkeys(
        ("TRANSACTION_VERIFICATION", "FRAUD_DETECTION", "SUGGESTIONS", "PAYMENT_SERVICE", "ORDER_QUEUE",
         "ORDER_EXECUTOR", "DB_NODES"),
        cluster.address,
    )  # fmt: skip
    own = {
        "NODE_ID": "orchestrator",
        "BIND_HOST": "127.0.0.1",
        "PORT": str(port),
        "ORDER_ID_KEY": "a secret of some length",
        # The timeout is long, so that it never expires while a test deliberately blocks a verification call.
        "VERIFICATION_TIMEOUT_S": "30",
    }
    return {**os.environ, **addresses, **own, **settings}


@contextlib.contextmanager
def composed(cluster: Cluster) -> Iterator[FlaskClient]:
    """Runs an orchestrator inside the test's own process."""
    app, closing, _ = compose(from_environment(OrchestratorConfig, environment(cluster, port=1)), ShutdownDeadline())
    with closing:
        client = app.test_client()
        eventually(lambda: client.get("/books").status_code == 200, "the catalogue is cached", START_S_MAX)
        yield client


@contextlib.contextmanager
def running_orchestrator(cluster: Cluster, directory: Path, **settings: str) -> Iterator[Orchestrator]:
    """Starts an orchestrator with `settings` in its environment and waits until it is ready. Stops it by SIGTERM."""
    [port] = reserve_ports(1)
    log = directory / "orchestrator.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", "orchestrator"],
            cwd=ROOT,
            env=environment(cluster, port, **settings),
            stderr=output,
        )
    running = Orchestrator(process, port, log)
    try:
        eventually(running.is_ready, lambda: f"the orchestrator is ready\n{running.log.read_text()}", START_S_MAX)
        yield running
        process.send_signal(signal.SIGTERM)
        assert process.wait(30) == 0, log.read_text()
        assert "Traceback" not in log.read_text()
    finally:
        process.kill()
        process.wait()


@pytest.fixture(scope="module")
def orchestrator(shared_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Orchestrator]:
    """An orchestrator shared by the tests of one file that do not stop it."""
    with running_orchestrator(shared_cluster, tmp_path_factory.mktemp("orchestrator")) as running:
        yield running


@pytest.fixture
def http(orchestrator: Orchestrator) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=orchestrator.url, timeout=20, trust_env=False, verify=False) as client:
        yield client
