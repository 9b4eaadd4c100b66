"""Certificates for `MUTUAL_TLS=on make up`: one for each process, and one for the operator."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from bookstore.launcher.environment import with_own
from bookstore.launcher.system import PAGE, ProcessSpec
from utils.config import from_environment, variable
from utils.identity.config import TlsConfig
from utils.identity.permissions import OPERATOR
from utils.rpc.transport import credentials_from, use_credentials


@dataclass(frozen=True)
class Switch:
    """Mutual TLS is off by default, so that local tools can call the services, which listen only on loopback."""

    mutual_tls: str = variable("MUTUAL_TLS", default="off", choices=("on", "off"))


class Certificates:
    def __init__(self, directory: Path, specs: Sequence[ProcessSpec]) -> None:
        from utils.identity.authority import Authorities  # noqa: PLC0415 - slow, and only TLS needs it

        self._directory = directory
        self._authorities = Authorities(directory / "authority")
        self._specs = [spec for spec in specs if spec.probe != "postgres" and spec.name != PAGE]

    @property
    def operators(self) -> Path:
        """The directory of the operator's certificate, for use as TLS_DIR."""
        return self._directory / OPERATOR

    def issue(self) -> None:
        """Issues the certificates that are missing or due for renewal."""
        from utils.identity.distribution import CertificateOwner, distribute  # noqa: PLC0415

        # Each command ends with a Python module name, whose last part is the name of the service.
        names = [f"{spec.command[-1].rpartition('.')[2]}/{spec.name}" for spec in self._specs]
        members = [CertificateOwner.parse(name) for name in (*names, f"{OPERATOR}/{OPERATOR}")]
        distribute(self._authorities, members, self._directory)

    async def keep_renewing(self) -> None:
        from utils.identity.authority import CHECK_INTERVAL  # noqa: PLC0415
        from utils.identity.distribution import WallClockTimer  # noqa: PLC0415

        timer = WallClockTimer(CHECK_INTERVAL, self._authorities.now)
        while True:
            await asyncio.sleep(timer.poll_s)
            if timer.poll():
                await asyncio.to_thread(self.issue)

    def configure(self, spec: ProcessSpec) -> ProcessSpec:
        """Returns `spec` with the settings for its certificate."""
        if spec not in self._specs:
            return spec
        own = {"MUTUAL_TLS": "on", "TLS_DIR": str(self._directory / spec.name)}
        return replace(spec, environment=with_own(spec.environment, own))


def issue_if_enabled(directory: Path, specs: Sequence[ProcessSpec]) -> Certificates | None:
    """Issues certificates if MUTUAL_TLS is on, and otherwise returns None. Raises ConfigError."""
    if from_environment(Switch).mutual_tls == "off":
        return None
    certificates = Certificates(directory, specs)
    certificates.issue()
    return certificates


def without(spec: ProcessSpec) -> ProcessSpec:
    """Returns `spec` with TLS switched off, whatever the environment says."""
    return replace(spec, environment=with_own(spec.environment, {"MUTUAL_TLS": "off"}))


def call_as(directory: str) -> None:
    """Makes this process's RPCs use the certificate in `directory`, or plaintext if it is "". Raises ConfigError."""
    use_credentials(credentials_from(TlsConfig(tls_dir=directory)))
