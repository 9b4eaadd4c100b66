"""A certificate authority (CA) for tests, which issues certificates on demand."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

from utils.identity.authority import LIFETIME, Authorities
from utils.identity.distribution import CertificateOwner, distribute
from utils.identity.files import TlsFiles
from utils.rpc.transport import MutualTls


class Identities:
    """A CA and the certificates that it issues, all stored in `directory`."""

    def __init__(self, directory: Path, *, overlap: timedelta = timedelta(0)) -> None:
        self.directory = directory
        self.authorities = Authorities(directory / "authority", overlap=overlap)
        self._members: dict[str, CertificateOwner] = {}

    def files_of(self, name: str) -> Path:
        """Issues a certificate for `name` ("service/node") and returns the directory to use as TLS_DIR."""
        self._members.setdefault(name, CertificateOwner.parse(name))
        distribute(self.authorities, [self._members[name]], self.directory)
        return self.directory / self._members[name].identity.node_id

    def of(self, name: str) -> MutualTls:
        """Returns the mutual TLS credentials of `name` ("service/node")."""
        return MutualTls(TlsFiles(self.files_of(name)))

    def renew(self) -> None:
        """Reissues every certificate, even those that are not due for renewal."""
        for member in self._members.values():
            (self.directory / member.identity.node_id / "cert.pem").unlink()
        distribute(self.authorities, self._members.values(), self.directory)

    def replace_authority(self) -> Iterator[str]:
        """Rotates the CA, and yields a description after each step. The processes trust each other at every step."""
        self.renew()
        yield "certificates are renewed"
        first = self.authorities.signer.name
        self.authorities.overlap = timedelta(hours=1)
        self.authorities.replace()
        self.renew()
        assert self.authorities.signer.name == first
        yield "another authority is trusted, too"
        self.authorities.overlap = timedelta(0)
        self.renew()
        assert self.authorities.signer.name != first
        yield "it signs"
        oldest = min((self.directory / "authority").glob("authority-*.pem"))
        oldest.unlink()
        self.renew()
        assert self.authorities.bundle.count(b"BEGIN") == 1
        yield "it alone is trusted"

    def expiring(self, name: str, in_s: float) -> MutualTls:
        """Returns credentials from the same CA whose certificate expires in `in_s` seconds."""
        old = Authorities(
            self.directory / "authority", now=lambda: datetime.now(UTC) - LIFETIME + timedelta(seconds=in_s)
        )
        member = CertificateOwner.parse(name)
        issued = old.issue(member.identity, member.hosts)
        directory = self.directory / "expiring"
        directory.mkdir()
        for file, data in (
            ("ca.pem", old.bundle),
            ("cert.pem", issued.certificate_pem),
            ("key.pem", issued.key_pem),
        ):
            (directory / file).write_bytes(data)
        return MutualTls(TlsFiles(directory))
