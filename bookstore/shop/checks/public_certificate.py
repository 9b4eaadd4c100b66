"""Checks the certificate that the shop's own HTTPS proxy serves to customers.

docker/check-served-certificate.sh applies the same rule as Caddy's health check, in an image without Python.
"""

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Final
from urllib.parse import urlsplit

from cryptography import x509

from utils.identity.certificate import is_renewal_overdue

TIMEOUT_S: Final = 2.0
_REMEDY: Final = (
    "Check that the domain points to this server and that ports 80 and 443 are open. "
    '"docker compose logs caddy" shows the cause, and "docker compose restart caddy" tries again immediately.'
)


def problem(address: str, url: str) -> str:
    """Returns what is wrong with the certificate that the proxy at `address` (host:port) serves for `url`, or "".

    An empty address means that the shop has no proxy to check. The call takes at most TIMEOUT_S.
    """
    if not address:
        return ""
    domain = urlsplit(url).hostname
    # A socket's timeout does not cover the name lookup, which is slow for a container that has stopped.
    pool = ThreadPoolExecutor(1)
    served = pool.submit(_served_certificate, address, domain)
    pool.shutdown(wait=False)
    try:
        certificate = served.result(TIMEOUT_S)
    except ssl.SSLError:
        return f"There is no HTTPS certificate for {domain}, so customers cannot open the shop. {_REMEDY}"
    except (OSError, UnicodeError):
        return (
            f"The HTTPS proxy at {address} does not respond, so customers may be unable to open the shop. "
            '"docker compose logs caddy" shows the cause, and "docker compose restart caddy" starts it again.'
        )
    not_before, not_after, now = certificate.not_valid_before_utc, certificate.not_valid_after_utc, datetime.now(UTC)
    end = f"{not_after:%Y-%m-%d %H:%M} UTC"
    if not_after < now:
        return f"The HTTPS certificate for {domain} expired at {end}, so customers cannot open the shop. {_REMEDY}"
    if is_renewal_overdue(not_before, not_after, now):
        return (
            f"The HTTPS certificate for {domain} is overdue for renewal. "
            f"Customers will be unable to open the shop from {end}. {_REMEDY}"
        )
    return ""


def _served_certificate(address: str, domain: str | None) -> x509.Certificate:
    # Verification would hide the dates of an expired certificate. Nothing is sent over the connection.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    proxy = urlsplit(f"//{address}")
    with (
        socket.create_connection((proxy.hostname, proxy.port), TIMEOUT_S) as connection,
        context.wrap_socket(connection, server_hostname=domain) as secured,
    ):
        return x509.load_der_x509_certificate(secured.getpeercert(binary_form=True) or b"")
