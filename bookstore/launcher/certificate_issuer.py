"""Issues and renews the certificates of a local shop, and gives each process the settings for its own."""

import asyncio
import contextlib
import sys
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from bookstore.launcher import participants
from bookstore.launcher.certificates import CERTIFICATES_FOLDER
from bookstore.launcher.environment import with_own
from bookstore.launcher.state import LIVE_MARKER
from bookstore.launcher.system import PAGE, ProcessSpec
from utils.config import from_environment, variable
from utils.etcd.config import EtcdAccess
from utils.identity.config import TlsConfig
from utils.identity.permissions import OPERATOR
from utils.rpc.transport import Credentials, credentials_from
from utils.runtime.retries import Backoff, is_worth_logging, repeat, retry

if TYPE_CHECKING:
    from utils.identity.authority import Authorities

_ENGINE_VARIABLES: Final = ("STORE", "QUEUE", "EXECUTOR_ELECTION", "ELECTION")


@dataclass(frozen=True)
class Switch:
    """With "on", a demonstration uses mutual TLS too. No value opens a live shop."""

    mutual_tls: str = variable("MUTUAL_TLS", default="off", choices=("on", "off"))


class Certificates:
    def __init__(self, data_directory: Path, specs: Sequence[ProcessSpec]) -> None:
        """Issues nothing yet. Raises ConfigError."""
        # True if the processes use TLS even while the shop is a demonstration.
        self.are_always_used = from_environment(Switch).mutual_tls == "on"
        self._switch = "" if self.are_always_used else str(data_directory / LIVE_MARKER)
        self._directory = data_directory / CERTIFICATES_FOLDER
        self._specs = [spec for spec in specs if spec.probe != "postgres" and spec.name != PAGE]
        self._participants = participants.remembered(data_directory)
        # The launcher does not run etcd, so it cannot close that port when the shop goes live.
        self.is_etcd_open = any(map(self._calls_etcd_without_certificate, self._specs))

    @property
    def operators(self) -> Path:
        """The directory of the operator's certificate, for use as TLS_DIR."""
        return self._directory / OPERATOR

    @cached_property
    def _authorities(self) -> "Authorities":
        from utils.identity.authority import Authorities  # noqa: PLC0415 - slow, and only TLS needs it

        return Authorities(self._directory / "authority")

    def issue(self) -> None:
        """Issues the certificates that are missing or due for renewal."""
        from utils.identity.distribution import CertificateOwner, distribute  # noqa: PLC0415

        # Each command ends with a Python module name, whose last part is the name of the service.
        names = [f"{spec.command[-1].rpartition('.')[2]}/{spec.name}" for spec in self._specs]
        members = [CertificateOwner.parse(name) for name in (*names, f"{OPERATOR}/{OPERATOR}")]
        members += CertificateOwner.of_participants(self._participants)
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

    def operator_credentials(self) -> Credentials:
        """Raises ConfigError."""
        return credentials_from(TlsConfig(tls_dir=str(self.operators), tls_switch=self._switch))

    def configure(self, spec: ProcessSpec) -> ProcessSpec:
        """Returns `spec` with the settings for its certificate."""
        if spec not in self._specs:
            return replace(spec, environment=with_own(spec.environment, {"MUTUAL_TLS": "off"}))
        own = {"MUTUAL_TLS": "on", "TLS_DIR": str(self._directory / spec.name), "TLS_SWITCH": self._switch}
        own["OPEN_ETCD"] = "on" if self.is_etcd_open else "off"
        return replace(spec, environment=with_own(spec.environment, own))

    def _calls_etcd_without_certificate(self, spec: ProcessSpec) -> bool:
        """A node presents its own certificate to etcd only if it has used TLS from its start."""
        if not any(spec.environment.get(name, "").strip().lower() == "etcd" for name in _ENGINE_VARIABLES):
            return False
        access = from_environment(EtcdAccess, spec.environment)
        return not (access.etcd_certificate if access.etcd_ca else self.are_always_used)


def _report(error: Exception, failures: int) -> None:
    if is_worth_logging(failures):
        # The terminal may be closed, or the output may go to the same full disk.
        with contextlib.suppress(OSError):
            print(f"The certificates cannot be renewed: {error} (failure {failures} in a row)", file=sys.stderr)
