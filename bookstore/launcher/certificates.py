"""Certificates for `MUTUAL_TLS=on make up`: one for each process, and one for the operator."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bookstore.launcher.environment import with_own
from bookstore.launcher.system import PAGE, ProcessSpec
from utils.config import variable
from utils.identity.authority import Authorities
from utils.identity.config import TlsConfig
from utils.identity.distribution import CertificateOwner, distribute
from utils.identity.permissions import OPERATOR
from utils.rpc.transport import credentials_from, use_credentials

_RENEWAL_INTERVAL_S = 3_600.0


@dataclass(frozen=True)
class Switch:
    """Off by default, so that any tool on this machine can call any process. Other machines cannot."""

    mutual_tls: str = variable("MUTUAL_TLS", default="off", choices=("on", "off"))


class Certificates:
    """Keeps the certificates and their authority in `directory`."""

    def __init__(self, directory: Path, specs: Sequence[ProcessSpec]) -> None:
        self._directory = directory
        self._authorities = Authorities(directory / "authority")
        self._specs = [spec for spec in specs if spec.probe != "postgres" and spec.name != PAGE]

    @property
    def operators(self) -> Path:
        """The directory of the operator's certificate, as TLS_DIR."""
        return self._directory / OPERATOR

    def give(self) -> None:
        """Issues the certificates that are missing or due."""
        # The last word of the command is the module, which has the name of the service.
        names = [f"{spec.command[-1]}/{spec.name}" for spec in self._specs]
        members = [CertificateOwner.parse(name) for name in (*names, f"{OPERATOR}/{OPERATOR}")]
        distribute(self._authorities, members, self._directory)

    async def keep(self) -> None:
        """Renews the certificates until it is cancelled."""
        while True:
            await asyncio.sleep(_RENEWAL_INTERVAL_S)
            await asyncio.to_thread(self.give)

    def told_to(self, spec: ProcessSpec) -> ProcessSpec:
        """Returns `spec` with the settings for its certificate."""
        if spec not in self._specs:
            return spec
        own = {"MUTUAL_TLS": "on", "TLS_DIR": str(self._directory / spec.name)}
        return replace(spec, environment=with_own(spec.environment, own))


def without(spec: ProcessSpec) -> ProcessSpec:
    """Returns `spec` with TLS switched off, whatever the environment says."""
    return replace(spec, environment=with_own(spec.environment, {"MUTUAL_TLS": "off"}))


def call_as(directory: str) -> None:
    """Lets this process call with the certificate in `directory`, or in clear text if it is "". Raises ConfigError."""
    use_credentials(credentials_from(TlsConfig(tls_dir=directory)))
