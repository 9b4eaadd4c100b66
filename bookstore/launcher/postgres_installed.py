"""Finds the installations of PostgreSQL on this machine. The shop uses only their programs, never their servers."""

import os
import re
import subprocess
from pathlib import Path
from typing import Final, NamedTuple

from utils.storage.pgvector_version import PGVECTOR_MIN

MAJOR_MIN: Final = 15
# Debian, Red Hat, Homebrew and Postgres.app keep the server's programs off the PATH.
_USUAL_FOLDERS: Final = (
    "usr/lib/postgresql/*/bin",
    "usr/pgsql-*/bin",
    "opt/homebrew/opt/postgresql@*/bin",
    "usr/local/opt/postgresql@*/bin",
    "Applications/Postgres.app/Contents/Versions/*/bin",
)
_TIMEOUT_S: Final = 10


class Installation(NamedTuple):
    major: int
    folder: Path
    # Why the shop cannot use the installation, or "".
    problem: str


def installations() -> list[Installation]:
    """Returns the newest version first."""
    folders = [Path(folder) for folder in os.get_exec_path()]
    for pattern in _USUAL_FOLDERS:
        folders += Path("/").glob(pattern)
    servers = {(folder / "postgres").resolve() for folder in folders if os.access(folder / "postgres", os.X_OK)}
    found = []
    for server in servers:
        major = major_of(server.parent)
        if major is not None:
            found.append(Installation(major, server.parent, _problem(server.parent, major)))
    return sorted(found, reverse=True)


def major_of(folder: Path) -> int | None:
    """Returns None if the folder's `postgres` does not run."""
    version = re.search(r"\(PostgreSQL\) (\d+)", _output(folder / "postgres", "--version"))
    return int(version[1]) if version else None


def _problem(folder: Path, major: int) -> str:
    if major < MAJOR_MIN:
        return "is not supported"
    if not os.access(folder / "initdb", os.X_OK):
        return "lacks initdb"
    return pgvector_problem(folder)


def pgvector_problem(folder: Path) -> str:
    """Returns the rest of a sentence about the installation, or "" if its pgvector is suitable."""
    pgvector = _pgvector_version(folder)
    if pgvector is None:
        return "lacks pgvector"
    return "needs pgvector {}.{} or later".format(*PGVECTOR_MIN) if pgvector < PGVECTOR_MIN else ""


def _pgvector_version(folder: Path) -> tuple[int, int] | None:
    # Fedora's server comes without pg_config.
    shared = _output(folder / "pg_config", "--sharedir") or folder.parent / "share/pgsql"
    try:
        control = Path(shared, "extension/vector.control").read_bytes()
    except OSError:
        return None
    version = re.search(rb"default_version\s*=\s*'(\d+)\.(\d+)", control)
    return (int(version[1]), int(version[2])) if version else None


def _output(program: Path, option: str) -> str:
    """Returns "" if the program fails."""
    try:
        outcome = subprocess.run([program, option], capture_output=True, timeout=_TIMEOUT_S, check=True)
    except (OSError, subprocess.SubprocessError):
        return ""
    return os.fsdecode(outcome.stdout).strip()
