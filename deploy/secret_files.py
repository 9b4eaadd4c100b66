"""Keeps the secrets and certificates for Swarm or Kubernetes in a directory on the operator's machine.

Access to this directory gives control of the whole system. Keep the directory encrypted, on a machine that runs no
services.
"""

import os
import subprocess
import sys
from collections.abc import Iterable, Mapping
from datetime import timedelta
from pathlib import Path
from typing import Final

from bookstore.launcher import gitignore
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from deploy.compose_file import ROOT
from utils.identity.authority import Authorities
from utils.identity.distribution import CertificateOwner, distribute
from utils.identity.files import CERTIFICATE, KEY, TRUSTED
from utils.identity.permissions import OPERATOR
from utils.storage.durable_files import write_file

# With this lifetime, an operator needs to renew the certificates of Swarm only once a month.
_CERTIFICATE_LIFETIME: Final = timedelta(days=90)
_AUTHORITY_OVERLAP: Final = timedelta(days=1)
# A directory belongs to a deployed shop if they share one of these keys. The other may have been restored or replaced.
SHOP_KEYS: Final = ("order_id_key", "fraud_key")


class SecretFiles:
    """A directory of secrets and certificates that only its owner can read."""

    def __init__(self, directory: Path) -> None:
        # The script runs in another working directory.
        self._directory = directory.absolute()
        self._granted = self._directory / "granted"
        self._tls = self._directory / "tls"

    def make(self, members: Iterable[CertificateOwner]) -> None:
        """Creates any missing secrets. Also issues or renews certificates for `members` and for the operator.

        Stores the owner's secrets from the variables that are set. Exits if one differs from the stored value.
        """
        self._create_directory()
        secrets = self._directory / "secrets"
        secrets.mkdir(exist_ok=True)
        environment = {
            **os.environ,
            **{f"{name}_FILE": os.environ.get(f"{name}_FILE") or os.devnull for name in OWNER_SECRETS},
            "PYTHON": sys.executable,
            "SECRETS_DIR": str(secrets),
            "GRANTED_DIR": str(self._granted),
        }
        if subprocess.run(["sh", "docker/make-secrets.sh"], cwd=ROOT, env=environment, check=False).returncode:
            sys.exit(f"The secrets in {self._directory} could not be prepared.")
        # Swarm rejects empty secrets, so write a newline, which the services ignore.
        for empty in (path for path in self._granted.glob("*/*") if not path.stat().st_size):
            empty.chmod(0o600)
            empty.write_text("\n")
        authorities = Authorities(
            self._directory / "authority", lifetime=_CERTIFICATE_LIFETIME, overlap=_AUTHORITY_OVERLAP
        )
        distribute(authorities, [*members, CertificateOwner.parse(f"{OPERATOR}/{OPERATOR}")], self._tls)

    def adopt(self, keys: Mapping[str, bytes]) -> Path | None:
        """Stores a backup's keys, by file name. If another key is there, changes nothing and returns its file."""
        paths = {self._directory / "secrets" / name: key for name, key in keys.items()}
        for path, key in paths.items():
            if path.exists() and path.read_bytes().strip() != key.strip():
                return path
        self._create_directory()
        for path, key in paths.items():
            path.parent.mkdir(exist_ok=True)
            write_file(path, key, mode=0o600)
        return None

    def shop_keys(self) -> list[bytes]:
        return [(self._directory / "secrets" / name).read_bytes().strip() for name in SHOP_KEYS]

    def granted(self, holder: str) -> list[Path]:
        """Returns the secrets that docker/make-secrets.sh grants to a service."""
        return sorted((self._granted / holder).iterdir())

    def authority(self) -> list[Path]:
        """Returns the certificates and keys of the certificate authorities."""
        return sorted(path for end in ("pem", "key") for path in self._directory.glob(f"authority/authority-*.{end}"))

    def tls(self, node_id: str) -> list[Path]:
        """Returns the files that a process has in TLS_DIR."""
        return [self._tls / node_id / name for name in (TRUSTED, CERTIFICATE, KEY)]

    def _create_directory(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        gitignore.add(self._directory, ["/secrets", "/granted", "/authority", "/tls"])
