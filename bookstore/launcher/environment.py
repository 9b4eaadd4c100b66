"""Removes environment variables that are meant for other programs but would affect the bookstore."""

import os
from collections.abc import Mapping
from pathlib import Path

from bookstore.launcher.owner_secrets import OWNER_SECRETS
from utils.cluster.topology import BACK_OFFICE

# Variables with these prefixes are removed. PGSSLMODE and PGHOSTADDR affect libpq, PYTHONPATH and PYTHONWARNINGS affect
# our processes, GOOGLE_GEMINI_* redirects Google's client, and SSLKEYLOGFILE makes OpenSSL log TLS keys.
_FOREIGN_PREFIXES = ("PG", "PYTHON", "GOOGLE_GEMINI_", "SSLKEYLOGFILE")
# The back office reaches orders only through the services, which check its permissions.
_NOT_FOR_BACK_OFFICE = ("DATABASE_URL", "FRAUD_KEY")


def without_others(environment: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` without variables for other programs. Proxy settings stay: the AI client may need them."""
    return {name: value for name, value in environment.items() if not name.startswith(_FOREIGN_PREFIXES)}


def inherited_by(process: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` without the secrets of other processes."""
    withheld = {secret.name for secret in OWNER_SECRETS.values() if process not in secret.users}
    return {
        name: value
        for name, value in environment.items()
        if name.removesuffix("_FILE") not in withheld
        and not (process == BACK_OFFICE and name.startswith(_NOT_FOR_BACK_OFFICE))
    }


def with_own(environment: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` with the variables in `own` applied. Setting NAME also removes any `NAME_FILE`."""
    return {name: value for name, value in environment.items() if name.removesuffix("_FILE") not in own} | dict(own)


def prepare() -> None:
    """Cleans `os.environ`, both for the child processes and for this process, which also connects to PostgreSQL.

    Also sets the import path, so that child processes find our packages and never import a user's own `utils` folder.
    """
    for name in os.environ.keys() - without_others(os.environ).keys():
        del os.environ[name]
    os.environ["PYTHONPATH"] = str(Path(__file__).parents[2])
    os.environ["PYTHONSAFEPATH"] = "1"
