"""Settings for TLS and for the certificate authority."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from utils.config import ConfigError, variable

if TYPE_CHECKING:
    from utils.identity.distribution import CertificateOwner


@dataclass(frozen=True, kw_only=True)
class TlsConfig:
    # The directory that holds ca.pem, cert.pem and key.pem. If TLS_DIR is not set, the process runs without TLS and
    # allows every call.
    tls_dir: str = variable("TLS_DIR", default="")
    # "off" disables TLS and authorisation, for teaching.
    mutual_tls: str = variable("MUTUAL_TLS", default="on", choices=("on", "off"))
    # A path. If it is set, the process runs without TLS until that file exists. `make up` sets it.
    tls_switch: str = variable("TLS_SWITCH", default="")


@dataclass(frozen=True, kw_only=True)
class AuthorityConfig:
    """The settings of `python -m utils.identity`."""

    # This directory holds the CA's private keys, and must not be readable by any other process.
    authority_dir: str = variable("AUTHORITY_DIR")
    # The output directory, with one subdirectory of TLS files per process.
    granted_dir: str = variable("GRANTED_DIR")
    # A space-separated list of service/node or service/node=host,host.
    identities: str = variable("IDENTITIES")
    # The added participants of two-phase commit, as name=host:port. Each gets a certificate too.
    participants: dict[str, str] | None = variable("PARTICIPANTS", default=None)
    # The lifetime of a certificate.
    certificate_hours: float = variable("CERTIFICATE_HOURS", default=24.0, minimum=0.01, maximum=24 * 30)
    # A new CA is trusted for this long before it signs. The new ca.pem must reach every process within this time.
    authority_overlap_hours: float = variable("AUTHORITY_OVERLAP_HOURS", default=1.0, minimum=0, maximum=24 * 30)

    @property
    def owners(self) -> tuple["CertificateOwner", ...]:
        """Raises ConfigError."""
        from utils.identity.distribution import CertificateOwner  # noqa: PLC0415 - slow, and no service needs it

        try:
            listed = [CertificateOwner.parse(text) for text in self.identities.split()]
        except ValueError as error:
            raise ConfigError(f"IDENTITIES: {error}") from None
        participants = self.participants or {}
        # The participant's files would replace those of that process.
        if taken := participants.keys() & {owner.identity.node_id for owner in listed}:
            raise ConfigError(f"PARTICIPANTS cannot have the name of one of the shop's processes: {min(taken)}")
        try:
            return (*listed, *CertificateOwner.of_participants(participants))
        except ValueError as error:
            raise ConfigError(f"PARTICIPANTS: {error}") from None
