"""Renews the certificates in the cluster's Secrets, and rotates the certificate authority (CA).

The Secrets are the only state. Each round copies them into a temporary directory, runs utils.identity there, and writes
back what changed.

| fault | what happens |
|---|---|
| A crash between two writes | The CA is written first, and each Secret is valid alone. The next round does the rest. |
| Two instances | Writes are conditional on resourceVersion. The loser starts a new round. |
| The API server is down for hours | Rounds fail. A certificate has at least half of its lifetime left at first. |
| The same, during a rotation | The new CA signs only after an unbroken `overlap` of rounds found it in every Secret. |
| A Secret is deleted or damaged | The next round writes it again. |
| The clock ran ahead | The next round with the right time replaces the CA and certificates that are not valid yet. |
| The seed is stale | It is read only while the CA's Secret is empty. |
"""

import tempfile
from collections.abc import Callable, Iterable, Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from deploy.kubernetes.certificates import TLS_SECRETS
from deploy.kubernetes.secret_store import Secret, SecretStore
from utils.config import ConfigError
from utils.identity.authority import AUTHORITY_LIFETIME, Authorities, Authority
from utils.identity.distribution import distribute
from utils.identity.files import CERTIFICATE, KEY, TRUSTED
from utils.observe.logging import get_logger

log = get_logger()

CA_SECRET: Final = "authority-ca"  # noqa: S105 a name
_CA_FILES: Final = "authority-*"
_TLS_FILES: Final = (TRUSTED, CERTIFICATE, KEY)


class _ObservedAuthorities(Authorities):
    """Chooses the signer by what the pods have been given. A CA's age proves nothing if its distribution can fail."""

    # The certificates that are in use, and the CA that every pod has had time to trust.
    in_use: Iterable[bytes] = ()
    distributed: Authority | None = None

    @property
    def signer(self) -> Authority:
        newest_first = self.valid()[::-1]
        accepted = (
            each
            for each in newest_first
            if (self.distributed and self.distributed.certificate == each.certificate)
            or any(map(each.has_signed, self.in_use))
        )
        return next(accepted, newest_first[0])


@dataclass(frozen=True)
class _Publication:
    """The newest CA, and the time since which every round has left it in all Secrets."""

    authority: Authority
    since: datetime


@dataclass
class Renewer:
    """Keeps the certificates in the Secrets valid, one round at a time.

    `seed` is a directory with the first CA. `overlap` is the time that kubelets get to deliver a new CA.
    """

    store: SecretStore
    seed: Path
    _: KW_ONLY
    lifetime: timedelta
    overlap: timedelta
    now: Callable[[], datetime] = lambda: datetime.now(UTC)
    _published: _Publication | None = field(default=None, init=False)

    def renew(self) -> None:
        """Runs one round. Raises ApiError, ConfigError, OSError, or ValueError if the CA's Secret is damaged."""
        published = self._published
        # A round that fails restarts the overlap, because kubelets may not have reached the API server either.
        self._published = None
        # The CA is read last. If another instance rotates it afterwards, its writes make those of this round conflict.
        secrets = [self.store.read(name) for name in TLS_SECRETS]
        ca = self.store.read(CA_SECRET)

        with tempfile.TemporaryDirectory() as temporary:
            ca_directory = Path(temporary, "ca")
            tls_directory = Path(temporary, "tls")
            _write(ca_directory, ca.data or self._read_seed())
            authorities = self._open_authorities(ca_directory, secrets, published)
            renewed = [(secret, _renewed(secret, authorities, tls_directory)) for secret in secrets]
            ca_data = _read_authorities(ca_directory)
            newest = authorities.valid()[-1]

        self._store_if_changed(ca, ca_data)
        for secret, data in renewed:
            self._store_if_changed(secret, data)

        if published and published.authority.certificate == newest.certificate and published.since <= self.now():
            self._published = published
        else:
            self._published = _Publication(newest, since=self.now())

    def _open_authorities(
        self, directory: Path, secrets: Iterable[Secret], published: _Publication | None
    ) -> Authorities:
        # With this overlap, an old CA stays trusted until it expires.
        authorities = _ObservedAuthorities(directory, lifetime=self.lifetime, overlap=AUTHORITY_LIFETIME, now=self.now)
        authorities.in_use = _certificates_in(secrets)
        if published and self.now() - published.since >= self.overlap:
            authorities.distributed = published.authority
        return authorities

    def _store_if_changed(self, secret: Secret, data: dict[str, bytes]) -> None:
        if data != secret.data:
            self.store.replace(secret, data)
            changed = sorted(key for key in data if data[key] != secret.data.get(key))
            log.info("a Secret was renewed", name=secret.name, files=changed)

    def _read_seed(self) -> dict[str, bytes]:
        # A CA of our own would lock out the pods that already have certificates from the seed.
        if not (seed := _read_authorities(self.seed)):
            raise ConfigError(f"{self.seed} has no certificate authority: run `python -m deploy.kubernetes.secrets`")
        return seed


def _certificates_in(secrets: Iterable[Secret]) -> list[bytes]:
    certificates = []
    for secret in secrets:
        certificates += [pem for name, pem in secret.data.items() if name.endswith(CERTIFICATE)]
    return certificates


def _renewed(secret: Secret, authorities: Authorities, directory: Path) -> dict[str, bytes]:
    owners = TLS_SECRETS[secret.name]
    for prefix, owner in owners.items():
        files = {name: secret.data[prefix + name] for name in _TLS_FILES if prefix + name in secret.data}
        _write(directory / owner.identity.node_id, files)
    distribute(authorities, owners.values(), directory)
    return {
        prefix + name: (directory / owner.identity.node_id / name).read_bytes()
        for prefix, owner in owners.items()
        for name in _TLS_FILES
    }


def _read_authorities(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.glob(_CA_FILES)}


def _write(directory: Path, files: Mapping[str, bytes]) -> None:
    directory.mkdir(parents=True)
    for name, content in files.items():
        (directory / name).write_bytes(content)
