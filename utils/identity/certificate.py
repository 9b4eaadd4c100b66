"""Parses X.509-SVIDs: certificates whose only URI is the owner's identity (SPIFFE X509-SVID, sections 2 and 3)."""

from dataclasses import dataclass
from datetime import datetime

from utils.identity.spiffe import Identity


@dataclass(frozen=True)
class Certificate:
    identity: Identity
    # The host names and IP addresses that the certificate is valid for.
    hosts: frozenset[str]
    not_before: datetime
    not_after: datetime
    issuer: str

    def is_overdue(self, now: datetime) -> bool:
        return is_renewal_overdue(self.not_before, self.not_after, now)

    def expiry_error(self, now: datetime, where: str = "") -> str | None:
        """Returns an error message with renewal instructions if the certificate has expired, else None."""
        if now < self.not_after:
            return None
        return (
            f"the certificate of {self.identity.uri}{where} expired at {self.not_after:%Y-%m-%d %H:%M:%S} UTC: "
            "renew it with `python -m utils.identity issue` (docs/operate/security.md)"
        )


def is_renewal_overdue(not_before: datetime, not_after: datetime, now: datetime) -> bool:
    """Whether less than a quarter of the lifetime is left. Our authority renews at a half, and Caddy at a third."""
    return not_after - now < (not_after - not_before) / 4


def read_certificate(pem: bytes) -> Certificate:
    """Parses `pem` without verifying its chain. Raises ValueError if it is malformed or has no valid identity."""
    from cryptography import x509  # noqa: PLC0415 - slow, and only TLS needs it

    certificate = x509.load_pem_x509_certificate(pem)
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        raise ValueError("a certificate without a subject alternative name") from None
    uris = names.get_values_for_type(x509.UniformResourceIdentifier)
    if len(uris) != 1:
        raise ValueError(f"a certificate with {len(uris)} URIs; an X509-SVID has one")
    addresses = (str(address) for address in names.get_values_for_type(x509.IPAddress))
    return Certificate(
        identity=Identity.from_uri(uris[0]),
        hosts=frozenset((*names.get_values_for_type(x509.DNSName), *addresses)),
        not_before=certificate.not_valid_before_utc,
        not_after=certificate.not_valid_after_utc,
        issuer=certificate.issuer.rfc4514_string(),
    )
