"""The identity of a process is a SPIFFE ID: spiffe://bookstore/<service>/<node> (SPIFFE-ID, sections 2 and 3)."""

import re
from dataclasses import dataclass

TRUST_DOMAIN = "bookstore"
_SEGMENT = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9._-]{0,127}")


@dataclass(frozen=True)
class Identity:
    """A process's identity. Permissions depend only on `service`."""

    service: str
    node_id: str

    def __post_init__(self) -> None:
        for name in (self.service, self.node_id):
            if not _SEGMENT.fullmatch(name):
                raise ValueError(f"{name!r} cannot be part of a SPIFFE ID: use letters, digits, '.', '-' and '_'")

    @property
    def uri(self) -> str:
        return f"spiffe://{TRUST_DOMAIN}/{self.service}/{self.node_id}"

    @classmethod
    def from_uri(cls, uri: str) -> "Identity":
        """Raises ValueError if the URI is malformed or belongs to another trust domain."""
        scheme, _, rest = uri.partition("://")
        domain, *path = rest.split("/")
        if scheme != "spiffe" or domain != TRUST_DOMAIN or len(path) != 2:
            raise ValueError(f"{uri!r} is not spiffe://{TRUST_DOMAIN}/<service>/<node>")
        return cls(*path)
