"""The version of the code that this process runs."""

import tomllib
from pathlib import Path
from typing import Final


def _read_version() -> str:
    try:
        # In a git clone or a Docker image, the package is not installed.
        project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
        if project["name"] == "bookstore":
            return str(project["version"])
    except (OSError, ValueError, KeyError):
        pass
    import importlib.metadata  # noqa: PLC0415 - slow, and only an installed package needs it

    try:
        return importlib.metadata.version("bookstore")
    except importlib.metadata.PackageNotFoundError:
        return "unknown"


# Read at import, because an upgrade can replace the files under a running process.
VERSION: Final = _read_version()
