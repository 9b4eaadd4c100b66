"""The process of the Deployment `authority`: repeats the rounds of renewal.py until SIGTERM or SIGINT.

Each failed round is logged, and the pod is not ready until a round succeeds.
"""

import signal
import sys
import threading
import time
from dataclasses import dataclass
from datetime import timedelta
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Final

from deploy.kubernetes.renewal import Renewer
from deploy.kubernetes.secret_store import ApiError, SecretChangedError, SecretStore
from utils.config import ConfigError, from_environment, variable
from utils.observe.logging import configure_logging, get_logger

log = get_logger()

_INTERVAL_S_MAX: Final = 60.0
# Longer than a round in which every request takes until its timeout.
_STUCK_S: Final = 900.0


@dataclass(frozen=True, kw_only=True)
class Config:
    # Kubernetes sets these two in every pod.
    api_host: str = variable("KUBERNETES_SERVICE_HOST")
    api_port: int = variable("KUBERNETES_SERVICE_PORT", minimum=1, maximum=65535)
    account_dir: str = variable("SERVICE_ACCOUNT_DIR", default="/run/account")
    seed_dir: str = variable("AUTHORITY_DIR", default="/run/secrets")
    bind_host: str = variable("BIND_HOST", default="127.0.0.1")
    health_port: int = variable("HEALTH_PORT", default=8090, minimum=1, maximum=65535)
    # Half of the lifetime must cover the two minutes in which kubelet updates a mounted Secret.
    certificate_hours: float = variable("CERTIFICATE_HOURS", default=24.0 * 30, minimum=0.1, maximum=24 * 30)
    authority_overlap_hours: float = variable("AUTHORITY_OVERLAP_HOURS", default=1.0, minimum=0.05, maximum=24 * 30)

    @property
    def api_url(self) -> str:
        return f"https://{f'[{self.api_host}]' if ':' in self.api_host else self.api_host}:{self.api_port}"


class _Health(ThreadingHTTPServer):
    def __init__(self, address: tuple[str, int]) -> None:
        super().__init__(address, _Probe)
        self.is_ready = False
        self.round_at = time.monotonic()


class _Probe(BaseHTTPRequestHandler):
    server: _Health
    timeout = 5

    def do_GET(self) -> None:
        is_alive = time.monotonic() - self.server.round_at < _STUCK_S
        checks = {"/livez": is_alive, "/readyz": is_alive and self.server.is_ready}
        if self.path not in checks:
            self.send_response_only(HTTPStatus.NOT_FOUND)
        else:
            self.send_response_only(HTTPStatus.OK if checks[self.path] else HTTPStatus.SERVICE_UNAVAILABLE)
        self.end_headers()


def _keep(renewer: Renewer, health: _Health, interval_s: float, stopping: threading.Event) -> None:
    wait_s, failures = 0.0, 0
    while not stopping.wait(wait_s):
        health.round_at = time.monotonic()
        try:
            renewer.renew()
        except (ApiError, ConfigError, OSError, ValueError) as error:
            failures += 1
            wait_s = min(interval_s, 2.0 ** min(failures - 1, 10))
            if isinstance(error, SecretChangedError) and failures == 1:
                log.info("another instance changed a Secret first", why=str(error))
            else:
                health.is_ready = False
                log.error("certificates cannot be renewed", why=str(error), failures=failures)  # noqa: TRY400
        else:
            if not health.is_ready:
                log.info("all certificates are current")
            wait_s, failures, health.is_ready = interval_s, 0, True


def main() -> None:
    try:
        configure_logging("authority", "authority")
        config = from_environment(Config)
    except ConfigError as error:
        sys.exit(str(error))
    lifetime = timedelta(hours=config.certificate_hours)
    renewer = Renewer(
        SecretStore(config.api_url, Path(config.account_dir)),
        Path(config.seed_dir),
        lifetime=lifetime,
        overlap=timedelta(hours=config.authority_overlap_hours),
    )
    stopping = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    with _Health((config.bind_host, config.health_port)) as health:
        threading.Thread(target=health.serve_forever, daemon=True).start()
        _keep(renewer, health, min(_INTERVAL_S_MAX, lifetime.total_seconds() / 24), stopping)
        health.shutdown()


if __name__ == "__main__":
    main()
