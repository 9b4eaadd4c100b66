"""`python -m bookstore.launcher.postgres_programs` downloads PostgreSQL with pgvector and prints its directory.

The binaries come from conda-forge. The binaries are stored in the virtual environment, or in the user's cache if there
is none. Set POSTGRES_BIN to use another installation's binaries.
"""

import asyncio
import fcntl
import logging
import os
import shutil
import sys
from pathlib import Path
from typing import Final

from platformdirs import user_cache_path

CHANNEL: Final = "conda-forge"
# The major version is pinned, because another major version of PostgreSQL could not read the existing data.
PACKAGES: Final = ("postgresql 18.*", "pgvector")
VARIABLE: Final = "POSTGRES_BIN"
# This timeout allows for a 40 MB download over a slow connection. The rattler library has no timeout of its own.
FETCH_TIMEOUT_S: Final = 600.0
_IS_VIRTUAL: Final = sys.prefix != sys.base_prefix
_HOME: Final = (Path(sys.prefix) if _IS_VIRTUAL else user_cache_path("bookstore", appauthor=False)) / "postgresql"


class PostgresError(Exception):
    """PostgreSQL could not be prepared. The message says what to do."""


def programs() -> Path:
    """Returns the folder with `postgres` and `initdb`. The first call fetches them. Raises PostgresError."""
    if chosen := os.environ.get(VARIABLE):
        for name in ("postgres", "initdb"):
            if not os.access(Path(chosen, name), os.X_OK):
                raise PostgresError(f"{VARIABLE} is {Path(chosen)}, and there is no program {name}")
        return Path(chosen)
    complete = _HOME / "complete"
    if not complete.exists():
        try:
            _install(complete)
        except Exception as error:  # the library's errors have no common base class
            raise PostgresError(
                f"PostgreSQL cannot be downloaded from {CHANNEL}: {error}. "
                f"Try again, or name the folder of your own PostgreSQL 18 (with pgvector) in {VARIABLE}"
            ) from error
    return _HOME / "bin"


def _install(complete: Path) -> None:
    _HOME.parent.mkdir(parents=True, exist_ok=True)
    with _HOME.with_suffix(".lock").open("ab") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if complete.exists():
            # Another process completed the installation while this one waited for the lock.
            return
        logging.getLogger(__name__).warning("Fetching PostgreSQL from %s (40 MB)...", CHANNEL)
        shutil.rmtree(_HOME, ignore_errors=True)
        asyncio.run(_fetch())
        complete.touch()


async def _fetch() -> None:
    """Raises TimeoutError, or any of rattler's errors."""
    import rattler  # noqa: PLC0415 - the images run the command line, but leave this package out

    try:
        async with asyncio.timeout(FETCH_TIMEOUT_S):
            packages = await rattler.solve([CHANNEL], PACKAGES, virtual_packages=rattler.VirtualPackage.detect())
            await rattler.install(packages, target_prefix=_HOME, show_progress=False)
    except TimeoutError:
        raise TimeoutError(f"the download timed out after {FETCH_TIMEOUT_S:g} s") from None


if __name__ == "__main__":
    try:
        print(programs(), flush=True)
    except PostgresError as cause:
        raise SystemExit(str(cause)) from None
    # Just after a download, rattler's threads can crash the interpreter while it shuts down.
    os._exit(0)
