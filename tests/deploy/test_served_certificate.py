"""Today and Caddy's health check judge the certificate that the proxy serves by the same rule."""

import contextlib
import os
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bookstore.back_office.config import BackOfficeConfig
from bookstore.launcher.ports import reserve_ports
from bookstore.shop.checks import public_certificate
from deploy.compose_file import ROOT, with_defaults
from tests.support.platforms import needs_linux
from tests.support.speed import PATIENCE
from utils.config import ConfigError, from_environment

DOMAIN = "shop.example.org"
URL = f"https://{DOMAIN}"
REQUIRED = {"DATA_DIR": "data", "ORDER_ID_KEY": "key", "DB_NODES": "db:1", "ORDER_QUEUE": "queue:1"}


def today(port: int) -> str:
    return public_certificate.problem(f"127.0.0.1:{port}", URL)


def health_check(port: int) -> str:
    """Returns the check's message if it fails, and otherwise ""."""
    environment = {"PATH": os.environ["PATH"], "SHOP_DOMAIN": DOMAIN, "HTTPS_PORT": str(port)}
    script = ROOT / "docker/check-served-certificate.sh"
    check = subprocess.run([script], env=environment, capture_output=True, text=True, check=False)
    assert check.stderr == ""
    return check.stdout if check.returncode else ""


both_checks = pytest.mark.parametrize(
    "check", [today, pytest.param(health_check, marks=needs_linux("GNU date, as in the image"))]
)


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(public_certificate, "TIMEOUT_S", 30 * PATIENCE)


def context_with_certificate(folder: Path, not_after: datetime, lifetime: timedelta) -> ssl.SSLContext:
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string(f"CN={DOMAIN}")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, not_after - lifetime, not_after)
    pem = serialization.Encoding.PEM
    (folder / "both.pem").write_bytes(
        builder.sign(key, hashes.SHA256()).public_bytes(pem)
        + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "both.pem")
    return context


@contextlib.contextmanager
def proxy(certificates: dict[str, ssl.SSLContext]) -> Iterator[int]:
    """Accepts one connection, and yields its port. Like Caddy, it refuses a name for which it has no certificate."""

    def choose(connection: Any, name: str, _: object) -> int | None:
        if name not in certificates:
            return ssl.ALERT_DESCRIPTION_INTERNAL_ERROR
        connection.context = certificates[name]
        return None

    def serve() -> None:
        with contextlib.suppress(OSError), context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            connection.recv(1)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.sni_callback = choose
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield listener.getsockname()[1]
        thread.join()


@both_checks
@pytest.mark.parametrize(
    ("days", "days_left", "words"),
    [(90, 23, ""), (90, 22, "is overdue for renewal"), (6, 1.6, ""), (6, 1.4, "is overdue"), (90, -1, "expired at")],
)
def test_a_certificate_is_reported_once_less_than_a_quarter_of_its_lifetime_is_left(
    tmp_path: Path, check: Any, days: int, days_left: float, words: str
) -> None:
    not_after = datetime.now(UTC) + timedelta(days=days_left)
    with proxy({DOMAIN: context_with_certificate(tmp_path, not_after, timedelta(days=days))}) as port:
        message = check(port)
    if words:
        assert message.startswith(f"The HTTPS certificate for {DOMAIN} {words}")
        assert f"{not_after:%Y-%m-%d %H:%M} UTC" in message
    else:
        assert message == ""


@both_checks
def test_a_missing_certificate_is_reported(check: Any) -> None:
    with proxy({}) as port:
        assert check(port).startswith(f"There is no HTTPS certificate for {DOMAIN}")


@both_checks
def test_a_proxy_that_is_down_is_reported(check: Any) -> None:
    (port,) = reserve_ports(1)
    assert "does not respond" in check(port)


def test_today_does_not_wait_for_a_proxy_that_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(public_certificate, "TIMEOUT_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        assert "does not respond" in today(silent.getsockname()[1])


def test_a_shop_without_a_proxy_has_no_problem() -> None:
    config = from_environment(BackOfficeConfig, REQUIRED)
    assert public_certificate.problem(config.tls_proxy, config.origin) == ""


def test_the_https_override_turns_on_both_checks() -> None:
    text = (ROOT / "docker/https.yaml").read_text().replace("${SHOP_DOMAIN}", DOMAIN)
    services = yaml.safe_load(with_defaults(text))["services"]
    config = from_environment(BackOfficeConfig, {**REQUIRED, **services["back_office"]["environment"]})
    assert (config.tls_proxy, config.origin) == ("caddy:443", URL)
    assert set(services["back_office"]["networks"]) & set(services["caddy"]["networks"])
    assert services["caddy"]["healthcheck"]["test"][-1] == "check-served-certificate.sh"


@pytest.mark.parametrize(
    ("address", "url"), [("caddy", URL), ("https://caddy:443", URL), ("caddy:99999", URL), ("caddy:443", "")]
)
def test_a_proxy_that_cannot_be_checked_is_refused_at_startup(address: str, url: str) -> None:
    with pytest.raises(ConfigError, match="TLS_PROXY"):
        from_environment(BackOfficeConfig, {**REQUIRED, "TLS_PROXY": address, "BACK_OFFICE_URL": url})
