"""Writes and renews the TLS files of each process (see utils.identity.files)."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from utils.config import ConfigError
from utils.identity.authority import SKEW, Authorities
from utils.identity.files import CERTIFICATE, KEY, TRUSTED, TlsFiles
from utils.identity.permissions import PARTICIPANT
from utils.identity.spiffe import Identity
from utils.storage.durable_files import write_file

# Every certificate includes these hosts, because health checks and published ports use loopback.
LOOPBACK = ("localhost", "127.0.0.1")
_POLL_S_MAX = 2.0


@dataclass(frozen=True)
class CertificateOwner:
    identity: Identity
    # The host names and IP addresses at which others reach the owner.
    hosts: frozenset[str]

    @classmethod
    def parse(cls, text: str) -> "CertificateOwner":
        """Parses `service/node` or `service/node=host,host`. Raises ValueError if `text` is malformed.

        If no hosts are listed, the node's name is used as the host name.
        """
        name, _, listed = text.partition("=")
        service, slash, node_id = name.partition("/")
        if not slash:
            raise ValueError(f"{text!r} is not service/node or service/node=host,host")
        hosts = [host.strip() for host in listed.split(",") if host.strip()] or [node_id]
        return cls(Identity(service, node_id), frozenset((*hosts, *LOOPBACK)))

    @classmethod
    def of_participants(cls, addresses: Mapping[str, str]) -> list["CertificateOwner"]:
        """Takes the host:port of each added participant by its name. Raises ValueError if a name is malformed."""
        hosts = {name: address.rpartition(":")[0].strip("[]") for name, address in addresses.items()}
        return [cls.parse(f"{PARTICIPANT}/{name}={host}") for name, host in hosts.items()]


class WallClockTimer:
    """An interval that includes the time in which the machine sleeps, as a certificate's lifetime does."""

    def __init__(self, interval: timedelta, now: Callable[[], datetime]) -> None:
        self.poll_s = min(interval.total_seconds(), _POLL_S_MAX)
        self._interval = interval
        self._now = now
        self._began_at = now()

    def poll(self) -> bool:
        """Returns True, and starts again, if the clock has moved by the interval in either direction."""
        now = self._now()
        if abs(now - self._began_at) < self._interval:
            return False
        self._began_at = now
        return True


def distribute(authorities: Authorities, owners: Iterable[CertificateOwner], to: Path) -> list[Identity]:
    """Writes missing or outdated TLS files to `to`/<node>, and returns the identities that got a new certificate.

    The function is idempotent. A certificate is renewed after half its lifetime, when the signing CA or the owner's
    hosts change, when it is not valid yet, or when it would outlive a new certificate.
    """
    renewed = []
    with authorities.held():
        authorities.refresh()
        for owner in owners:
            directory = to / owner.identity.node_id
            directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            # Write the CA bundle first, so that a new certificate's issuer is already trusted.
            trusted = directory / TRUSTED
            if not trusted.exists() or trusted.read_bytes() != authorities.bundle:
                write_file(trusted, authorities.bundle, mode=0o644)
            if _is_due(directory, owner, authorities):
                issued = authorities.issue(owner.identity, owner.hosts)
                write_file(directory / KEY, issued.key_pem, mode=0o600)
                write_file(directory / CERTIFICATE, issued.certificate_pem, mode=0o644)
                renewed.append(owner.identity)
    return renewed


def _is_due(directory: Path, owner: CertificateOwner, authorities: Authorities) -> bool:
    try:
        material = TlsFiles(directory).current()
    except ConfigError:
        return True
    certificate = material.certificate
    left = certificate.not_after - authorities.now()
    # An operator may have issued certificates of the newest CA before its overlap has ended.
    signers = (authorities.signer, authorities.valid()[-1])
    return (
        (certificate.identity, certificate.hosts) != (owner.identity, owner.hosts)
        or not any(signer.has_signed(material.certificate_pem) for signer in signers)
        or certificate.not_before > authorities.now()
        or not authorities.lifetime / 2 <= left <= authorities.lifetime + SKEW
    )
