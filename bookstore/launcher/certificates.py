"""The certificates of a local shop: one for each process, each added participant and the operator.

A demonstration runs without TLS, so that tools such as grpcurl can call its services. A live shop always
uses mutual TLS: the processes take the live marker as their switch (`DeferredTls`).
"""

from pathlib import Path
from typing import Final

from bookstore.launcher.state import LIVE_MARKER, read_state
from utils.identity.config import TlsConfig
from utils.identity.permissions import OPERATOR
from utils.rpc.transport import Credentials, DeferredTls, credentials_from

CERTIFICATES_FOLDER: Final = "identity"


def operator_credentials(data_directory: Path) -> Credentials:
    """Returns the credentials with which a program calls the local shop, before and after that goes live.

    Raises ConfigError if the certificate cannot be read, as by another account than the shop's.
    """
    data_directory = data_directory.absolute()
    system = read_state(data_directory)
    marker = data_directory / LIVE_MARKER
    if system is not None and system.processes:
        has_lost_marker = bool(system.tls_dir) and not marker.exists()
        if has_lost_marker or not system.follows_tls_switch:
            return credentials_from(TlsConfig(tls_dir=system.tls_dir))
    return DeferredTls(data_directory / CERTIFICATES_FOLDER / OPERATOR, marker)
