"""Removes environment variables that other programs use, before they reach the bookstore."""

import os
from collections.abc import Mapping
from pathlib import Path

# libpq would use PGSSLMODE or PGHOSTADDR for our PostgreSQL, Python would use PYTHONPATH or PYTHONWARNINGS for our
# processes, and Google's library would call another address. OpenSSL writes the keys of connections to SSLKEYLOGFILE.
_OF_OTHERS = ("PG", "PYTHON", "GOOGLE_GEMINI_", "SSLKEYLOGFILE")


def without_others(environment: Mapping[str, str]) -> dict[str, str]:
    """Returns what the bookstore may see. Settings for proxies stay, because generative AI may be behind one."""
    return {name: value for name, value in environment.items() if not name.startswith(_OF_OTHERS)}


def with_own(environment: Mapping[str, str], own: Mapping[str, str]) -> dict[str, str]:
    """Returns `environment` with the settings in `own`, which also replace values from files (`<NAME>_FILE`)."""
    return {name: value for name, value in environment.items() if name.removesuffix("_FILE") not in own} | dict(own)


def prepare() -> None:
    """Removes them for this process, which also calls PostgreSQL, and for its children.

    Children find our packages from any folder, and do not take a folder `utils` of the user's for ours.
    """
    for name in os.environ.keys() - without_others(os.environ).keys():
        del os.environ[name]
    os.environ["PYTHONPATH"] = str(Path(__file__).parents[2])
    os.environ["PYTHONSAFEPATH"] = "1"
