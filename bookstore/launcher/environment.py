"""Removes environment variables that are meant for other programs but would affect the bookstore."""

import os
from collections.abc import Mapping
from pathlib import Path

# Variables with these prefixes are removed. PGSSLMODE and PGHOSTADDR affect libpq, PYTHONPATH and PYTHONWARNINGS affect
# our processes, GOOGLE_GEMINI_* redirects Google's client, and SSLKEYLOGFILE makes OpenSSL log TLS keys.
_FOREIGN_PREFIXES = ("PG", "PYTHON", "GOOGLE_GEMINI_", "SSLKEYLOGFILE")


def without_others(environment: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` without variables for other programs. Proxy settings stay: the AI client may need them."""
    return {name: value for name, value in environment.items() if not name.startswith(_FOREIGN_PREFIXES)}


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
