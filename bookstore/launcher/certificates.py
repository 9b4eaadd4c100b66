"""Certificates for `MUTUAL_TLS=on make up`: one for each process, and one for the operator."""

import asyncio
import contextlib
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from bookstore.launcher.environment import with_own
from bookstore.launcher.system import PAGE, ProcessSpec
from utils.config import from_environment, variable
from utils.identity.config import TlsConfig
from utils.identity.permissions import OPERATOR
from utils.retries import Backoff, is_worth_logging, repeat, retry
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
        """Runs until it is cancelled. A renewal that fails is reported on standard error, and retried."""
        from utils.identity.authority import CHECK_INTERVAL  # noqa: PLC0415
        from utils.identity.distribution import WallClockTimer  # noqa: PLC0415

        timer = WallClockTimer(CHECK_INTERVAL, self._authorities.now)
        backoff = Backoff(first_s=timer.poll_s, longest_s=CHECK_INTERVAL.total_seconds())

        async def renew_if_due() -> None:
            if timer.poll():
                await retry(partial(asyncio.to_thread, self.issue), on=Exception, backoff=backoff, on_failure=_report)

        await repeat("renew the certificates", renew_if_due, every_s=timer.poll_s)

    def configure(self, spec: ProcessSpec) -> ProcessSpec:
        """Returns `spec` with the settings for its certificate."""
        if spec not in self._specs:
            return spec
        own = {"MUTUAL_TLS": "on", "TLS_DIR": str(self._directory / spec.name)}
        return replace(spec, environment=with_own(spec.environment, own))


def _report(error: Exception, failures: int) -> None:
    if is_worth_logging(failures):
        # The terminal may be closed, or the output may go to the same full disk.
        with contextlib.suppress(OSError):
            print(f"The certificates cannot be renewed: {error} (failure {failures} in a row)", file=sys.stderr)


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
