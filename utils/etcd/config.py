"""Settings of a node that can keep its log in etcd."""

import re
from dataclasses import dataclass
from typing import Final

import grpc

from utils.config import ConfigError, variable
from utils.raft.config import RaftConfig

OPEN_ETCD: Final = (
    "The shop has no client certificate for etcd, so any program that reaches etcd can change the shop's data. "
    "Make etcd require one, and restart the shop with it (docs/operate/etcd.md)."
)


@dataclass(frozen=True, kw_only=True)
class EtcdAccess:
    """How to reach etcd."""

    # The host:port of each member of etcd.
    etcd_endpoints: tuple[str, ...] = variable("ETCD_ENDPOINTS", default=())
    # ETCD_CA, ETCD_CERTIFICATE and ETCD_KEY hold PEM data for an etcd that uses a different CA than our services.
    # Operators usually set them through ETCD_CA_FILE and so on.
    etcd_ca: str = variable("ETCD_CA", default="")
    etcd_certificate: str = variable("ETCD_CERTIFICATE", default="")
    etcd_key: str = variable("ETCD_KEY", default="", secret=True)

    @property
    def etcd_credentials(self) -> grpc.ChannelCredentials | None:
        """Returns the TLS credentials for etcd, or None if the process's own credentials should be used."""
        if not self.etcd_ca:
            return None
        certificate, key = self.etcd_certificate.encode() or None, self.etcd_key.encode() or None
        return grpc.ssl_channel_credentials(self.etcd_ca.encode(), key, certificate)


@dataclass(frozen=True, kw_only=True)
class EtcdConfig(EtcdAccess, RaftConfig):
    # The TTL of the leader's lease, which is how long it takes to replace an unresponsive leader. etcd raises the TTL
    # to at least 1.5 times its own election timeout.
    etcd_lease_s: int = variable("ETCD_LEASE_S", default=2, minimum=1, maximum=60)
    # Separates the keys of shops that share an etcd. It must never change. `make up` chooses it for a new shop.
    etcd_namespace: str = variable("ETCD_NAMESPACE", default="")

    def check_engine(self, variable_name: str, engine: str) -> None:
        """Raises ConfigError if a setting that `engine` needs is missing."""
        if engine == "etcd" and not self.etcd_endpoints:
            raise ConfigError(f"{variable_name} is etcd, and ETCD_ENDPOINTS names no member of it")
        if engine == "etcd" and not re.fullmatch(r"[\w.-]*", self.etcd_namespace, re.ASCII):
            raise ConfigError("ETCD_NAMESPACE may contain only letters, digits and the characters _ . -")
        if bool(self.etcd_certificate) != bool(self.etcd_key):
            raise ConfigError("ETCD_CERTIFICATE and ETCD_KEY are given together, or neither")
