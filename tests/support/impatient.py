"""A second orchestrator that gives up after seconds. The shop's own retries an order for 20 s, and waits for 25 s."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import httpx
import psutil

from bookstore.launcher.system import METRICS_PORTS_FROM, free_ports
from bookstore.testing.running import RunningSystem
from tests.support.speed import PATIENCE
from tests.support.waiting import eventually
from utils.cluster.topology import HOST, ORCHESTRATOR

# No variable sets the time within which the queue must accept an order.
_PROGRAM = f"""
import functools
from orchestrator import __main__, composition
composition.CheckoutLimits = functools.partial(composition.CheckoutLimits, accept_s={min(20, 5 * PATIENCE)})
__main__.run_service(__main__.main)
"""


@contextmanager
def impatient_orchestrator(system: RunningSystem) -> Iterator[str]:
    """Yields the URL of its /checkout. It has the settings of the shop's orchestrator, and logs to the same folder."""
    (port,) = free_ports([ORCHESTRATOR]).values()
    environment = psutil.Process(system.pid(ORCHESTRATOR)).environ() | {
        "PORT": str(port),
        "OTEL_EXPORTER_PROMETHEUS_PORT": str(port + METRICS_PORTS_FROM),
        "CHECKOUT_WAIT_S": "1",
        "VERIFICATION_TIMEOUT_S": "2",
    }
    url, log = f"http://{HOST}:{port}", system.data_directory / "logs" / "impatient.log"
    with (
        log.open("ab") as output,
        httpx.Client(trust_env=False) as http,
        subprocess.Popen([sys.executable, "-c", _PROGRAM], env=environment, stdout=output, stderr=output) as process,
    ):

        def is_ready() -> bool:
            with suppress(httpx.TransportError):
                return http.get(f"{url}/readyz").is_success
            return False

        try:
            eventually(is_ready, log.read_text)
            yield f"{url}/checkout"
        finally:
            process.terminate()
