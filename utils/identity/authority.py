"""The certificate authority (CA) of a deployment, stored in a directory that no service can read.

The CA rotates without downtime. A new CA is trusted as soon as the TLS files are next distributed, but it does not sign
anything until `overlap` has passed. The old CA stays trusted until the last certificate it signed has expired. The
state of a rotation is derived from the CA certificates alone, so an interrupted run leaves no inconsistent state.
"""

import fcntl
import ipaddress
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from utils.config import ConfigError
from utils.identity.spiffe import TRUST_DOMAIN, Identity
from utils.storage.durable_files import write_file

LIFETIME = timedelta(hours=24)
OVERLAP = timedelta(hours=1)
AUTHORITY_LIFETIME = timedelta(days=365)
# The tolerated clock skew between machines.
SKEW = timedelta(minutes=5)
# Certificates are checked at least this often, because a correction of the clock can invalidate them at any time.
CHECK_INTERVAL = timedelta(minutes=1)


@dataclass(frozen=True)
class Authority:
    """A self-signed certificate and its key, in the files authority-<number>.pem and .key."""

    path: Path
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def number(self) -> int:
        return int(self.path.stem.partition("-")[2])

    @property
    def name(self) -> str:
        """The issuer name in the certificates that this CA signs."""
        return self.certificate.subject.rfc4514_string()

    @property
    def made_at(self) -> datetime:
        return self.certificate.not_valid_before_utc + SKEW

    def has_signed(self, certificate_pem: bytes) -> bool:
        """Checks the signature, because the CAs of two directories have the same names."""
        try:
            x509.load_pem_x509_certificate(certificate_pem).verify_directly_issued_by(self.certificate)
        except (ValueError, TypeError, InvalidSignature):
            return False
        return True


@dataclass(frozen=True)
class Issued:
    certificate_pem: bytes
    key_pem: bytes


class Authorities:
    """The current CA, older CAs that are still trusted, and the next CA if a rotation has begun."""

    def __init__(
        self,
        directory: Path,
        *,
        lifetime: timedelta = LIFETIME,
        overlap: timedelta = OVERLAP,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        """`lifetime` is how long an issued certificate is valid.

        `overlap` is how long a new CA is trusted before it starts signing certificates.
        """
        self._directory = directory
        self.overlap = overlap
        self.now = now
        self.lifetime = lifetime

    @contextmanager
    def held(self) -> Iterator[None]:
        """Locks the directory, so that only one process changes it."""
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        with (self._directory / "lock").open("ab") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def refresh(self) -> None:
        """Creates a CA if none is valid or the newest is near expiry, and deletes those that are no longer trusted."""
        valid = self.valid()
        if not valid or valid[-1].certificate.not_valid_after_utc - self.now() < AUTHORITY_LIFETIME / 4:
            self.replace()
        kept = {authority.name for authority in self.trusted()}
        for authority in self._all():
            if authority.name not in kept:
                authority.path.unlink()
                authority.path.with_suffix(".key").unlink()

    def replace(self) -> None:
        """Creates a new CA, which is trusted immediately and starts signing after `overlap`."""
        now = self.now()
        number = max((authority.number for authority in self._all()), default=0) + 1
        name = x509.Name(
            [
                x509.NameAttribute(NameOID.ORGANIZATION_NAME, TRUST_DOMAIN),
                # The number gives each CA a distinct name.
                x509.NameAttribute(NameOID.COMMON_NAME, f"{TRUST_DOMAIN} authority {number}"),
            ]
        )
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = (
            _builder(name, name, key.public_key(), now, now + AUTHORITY_LIFETIME)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_key_usage(signs_certificates=True), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(
                x509.SubjectAlternativeName([x509.UniformResourceIdentifier(f"spiffe://{TRUST_DOMAIN}")]),
                critical=False,
            )
            .sign(key, hashes.SHA256())
        )
        path = self._directory / f"authority-{number}.pem"
        # Write the key first, because a CA is discovered as soon as its certificate file exists.
        write_file(path.with_suffix(".key"), _key_pem(key), mode=0o600)
        write_file(path, certificate.public_bytes(serialization.Encoding.PEM), mode=0o644)

    @property
    def signer(self) -> Authority:
        """Returns the CA that signs new certificates. Call `refresh` first.

        This is the newest CA that is at least `overlap` old, so every process should already trust it.
        """
        # A caller that backdates a certificate, and so skips `refresh`, has no valid CA.
        now = self.now()
        valid = self.valid() or self.trusted()
        return next((each for each in reversed(valid) if each.made_at + self.overlap <= now), valid[0])

    @property
    def bundle(self) -> bytes:
        """The certificates of all trusted authorities, in PEM."""
        return b"".join(authority.certificate.public_bytes(serialization.Encoding.PEM) for authority in self.trusted())

    def issue(self, identity: Identity, hosts: Collection[str]) -> Issued:
        """Creates a key and its certificate. `hosts` are the host names and IP addresses of the owner."""
        signer = self.signer
        now = self.now()
        key = ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, identity.node_id)])
        names = [x509.UniformResourceIdentifier(identity.uri), *(_host_name(host) for host in sorted(hosts))]
        certificate = (
            _builder(subject, signer.certificate.subject, key.public_key(), now, now + self.lifetime)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(signs_certificates=False), critical=True)
            .add_extension(
                x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]),
                critical=False,
            )
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key()), critical=False)
            .add_extension(x509.SubjectAlternativeName(names), critical=False)
            .sign(signer.key, hashes.SHA256())
        )
        return Issued(certificate.public_bytes(serialization.Encoding.PEM), _key_pem(key))

    def trusted(self) -> list[Authority]:
        """Returns the trusted CAs, oldest first."""
        now = self.now()
        authorities = [each for each in self._all() if each.certificate.not_valid_after_utc > now]
        # An older CA is no longer needed once its successor has been signing for a full certificate lifetime, because
        # all of the older CA's certificates have expired by then.
        settled = [each for each in authorities[1:] if each.made_at + self.overlap + self.lifetime <= now]
        return authorities[authorities.index(settled[-1]) :] if settled else authorities

    def valid(self) -> list[Authority]:
        """Returns the trusted CAs that may sign, which leaves out those that were created while a clock ran ahead.

        Those stay trusted, because it may be this machine's clock that is behind.
        """
        now = self.now()
        return [each for each in self.trusted() if each.certificate.not_valid_before_utc <= now]

    def _all(self) -> list[Authority]:
        return sorted(map(_read_authority, self._directory.glob("authority-*.pem")), key=lambda each: each.number)


def _read_authority(path: Path) -> Authority:
    """Raises ConfigError or OSError."""
    try:
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
        key = serialization.load_pem_private_key(path.with_suffix(".key").read_bytes(), password=None)
    except (ValueError, FileNotFoundError):
        raise ConfigError(
            f"The certificate authority is damaged. Stop the shop, and delete {path}. "
            "The next start issues new certificates, and loses no data."
        ) from None
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return Authority(path, certificate, key)


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, now: datetime, until: datetime
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - SKEW)
        .not_valid_after(until)
    )


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _host_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
