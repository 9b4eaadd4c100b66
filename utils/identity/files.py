"""Loads a process's TLS files, `ca.pem`, `cert.pem` and `key.pem`, which may be renewed while it runs."""

import os
import threading
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from utils.config import ConfigError
from utils.identity.certificate import Certificate, read_certificate
from utils.observe.logging import get_logger

log = get_logger()

TRUSTED, CERTIFICATE, KEY = "ca.pem", "cert.pem", "key.pem"


@dataclass(frozen=True)
class TlsMaterial:
    """A consistent snapshot of the three TLS files."""

    # The certificates of the trusted CAs.
    trusted_pem: bytes
    certificate_pem: bytes
    key_pem: bytes = field(repr=False)
    certificate: Certificate


class TlsFiles:
    """The TLS files in a directory, reloaded when they change. Thread-safe."""

    def __init__(self, directory: Path) -> None:
        """Raises ConfigError if a file is missing or broken, or if the certificate has expired."""
        self._directory = directory
        self._trusted = str(directory / TRUSTED)
        self._certificate = str(directory / CERTIFICATE)
        self._lock = threading.Lock()
        self._stamp = self._stamp_now()
        self._material = self._read()
        if expired := self.expiry_error():
            raise ConfigError(expired)

    def current(self) -> TlsMaterial:
        """Returns the latest consistent set of files. During a renewal, returns the previous set."""
        stamp = self._stamp_now()
        if stamp != self._stamp:
            with self._lock:
                self._read_again(stamp)
        return self._material

    def expiry_error(self) -> str | None:
        """Returns an error message if the certificate has expired and the files hold no valid one, otherwise None."""
        now = datetime.now(UTC)
        if now < self._material.certificate.not_after:
            return None
        return self.current().certificate.expiry_error(now, f" in {self._directory}")

    def _read_again(self, stamp: tuple[tuple[int, int], ...]) -> None:
        self._stamp = stamp
        try:
            self._material = self._read()
        except ConfigError as error:
            log.warning("new certificate files cannot be used yet", why=str(error))
        else:
            certificate = self._material.certificate
            until = certificate.not_after.isoformat()
            log.info("the certificate was renewed", identity=certificate.identity.uri, until=until)

    def _stamp_now(self) -> tuple[tuple[int, int], ...]:
        """Returns a value that changes whenever the files do. The value is checked before every RPC.

        Changes to the key file are ignored, because a renewal writes the key first and is not complete until it has
        also written the certificate.
        """
        return _stamp(self._trusted), _stamp(self._certificate)

    def _read(self) -> TlsMaterial:
        from cryptography import x509  # noqa: PLC0415 - slow, and only TLS needs it
        from cryptography.hazmat.primitives.serialization import load_pem_private_key  # noqa: PLC0415

        trusted, certificate, key = (self._bytes(name) for name in (TRUSTED, CERTIFICATE, KEY))
        try:
            x509.load_pem_x509_certificates(trusted)
        except ValueError:
            raise ConfigError(f"TLS_DIR: {self._directory / TRUSTED} holds no certificate in PEM") from None
        try:
            read = read_certificate(certificate)
        except ValueError as error:
            raise ConfigError(f"TLS_DIR: {self._directory / CERTIFICATE} cannot be used: {error}") from None
        try:
            private_key = load_pem_private_key(key, password=None)
        except ValueError:
            # Drop the library's error message, which might quote the key.
            raise ConfigError(f"TLS_DIR: {self._directory / KEY} holds no private key in PEM") from None
        if private_key.public_key() != x509.load_pem_x509_certificate(certificate).public_key():
            raise ConfigError(f"TLS_DIR: {self._directory / KEY} does not match {CERTIFICATE}")
        return TlsMaterial(trusted, certificate, key, read)

    def _bytes(self, name: str) -> bytes:
        path = self._directory / name
        try:
            return path.read_bytes()
        except OSError as error:
            raise ConfigError(f"TLS_DIR: {path} cannot be read: {error.strerror}") from error


def _stamp(path: str) -> tuple[int, int]:
    try:
        # os.stat follows symbolic links, which Kubernetes swaps to update a secret.
        status = os.stat(path)  # noqa: PTH116 a Path would cost more than the call
    except OSError:
        return (0, 0)
    return (status.st_ino, status.st_mtime_ns)
