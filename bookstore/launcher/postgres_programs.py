"""`python -m bookstore.launcher.postgres_programs [--quick]` prints the folder of PostgreSQL's programs.

They are those in POSTGRES_BIN, or else a download from conda-forge, or else those of an installation with pgvector.
The download is stored in the virtual environment, or in the user's cache if there is none. If that folder moves, the
same packages are installed again, which needs no network while they are in rattler's cache.
"""

import asyncio
import contextlib
import fcntl
import itertools
import logging
import os
import shutil
import sys
import threading
from pathlib import Path
from typing import IO, Final

import httpx2
from platformdirs import user_cache_path

from bookstore.launcher.postgres_installed import MAJOR_MIN, installations, major_of, pgvector_problem

_log = logging.getLogger(__name__)

CHANNEL: Final = "conda-forge"
# The major version is pinned, because another major version of PostgreSQL could not read the existing data.
_MAJOR: Final = 18
PACKAGES: Final = (f"postgresql {_MAJOR}.*", "pgvector")
VARIABLE: Final = "POSTGRES_BIN"
# This limits a request whose progress is not watched. PostgreSQL's download has no limit while bytes arrive.
FETCH_TIMEOUT_S: Final = 600.0
# A firewall may drop packets instead of refusing them, so the registry may be silent only for this long.
RESPONSE_TIMEOUT_S: Final = 30.0
QUICK_RESPONSE_TIMEOUT_S: Final = 3.0
_LOCK_POLL_S: Final = 0.1
_IS_VIRTUAL: Final = sys.prefix != sys.base_prefix
_HOME: Final = (Path(sys.prefix) if _IS_VIRTUAL else user_cache_path("bookstore", appauthor=False)) / "postgresql"


class PostgresError(Exception):
    """PostgreSQL could not be prepared. The message says what to do."""


class NoProgramsError(PostgresError):
    """No suitable PostgreSQL is installed, and none could be downloaded."""


def programs(major: int | None = None, *, is_quick: bool = False) -> Path:
    """Returns the folder with `postgres` and `initdb`. The first call fetches them. Raises PostgresError.

    `major` is the version that existing data needs. `is_quick` waits only briefly for the registry's first response,
    for callers that can do without.
    """
    if chosen := os.environ.get(VARIABLE):
        return _checked(Path(chosen), major)
    reasons = [f"This shop's data needs PostgreSQL {major}."] if major else []
    if major in (None, _MAJOR):
        try:
            return _downloaded(is_quick=is_quick)
        except Exception as error:  # noqa: BLE001 - rattler's errors have no common base class
            cause = " ".join(str(error).split()).rstrip(".")
            reasons.append(f"PostgreSQL cannot be downloaded from {CHANNEL}: {cause}.")
    for installed in installations():
        if major in (None, installed.major):
            if not installed.problem:
                return installed.folder
            reasons.append(f"PostgreSQL {installed.major} in {installed.folder} {installed.problem}.")
    versions = major or f"{MAJOR_MIN} or later"
    remedy = f"Install PostgreSQL {versions} with pgvector, or name the folder of its programs in {VARIABLE}."
    raise NoProgramsError(" ".join([*reasons, remedy]))


def _checked(chosen: Path, major: int | None) -> Path:
    for name in ("postgres", "initdb"):
        if not os.access(chosen / name, os.X_OK):
            raise PostgresError(f"{VARIABLE} is {chosen}, and there is no program {name}")
    if major and major_of(chosen) != major:
        raise PostgresError(f"This shop's data needs PostgreSQL {major}, which is not in {VARIABLE} ({chosen}).")
    # initdb would tie the shop to this version. Without pg_config, the extensions could be anywhere.
    if not major and (chosen / "pg_config").exists() and (problem := pgvector_problem(chosen)):
        raise PostgresError(f"The PostgreSQL in {VARIABLE} ({chosen}) {problem}. Install that, or unset {VARIABLE}.")
    return chosen


def _downloaded(*, is_quick: bool) -> Path:
    """Raises OSError, or any of rattler's errors."""
    complete = _HOME / "complete"
    if not complete.exists():
        _require_response(QUICK_RESPONSE_TIMEOUT_S if is_quick else RESPONSE_TIMEOUT_S)
    if not _is_usable(complete):
        asyncio.run(_install(complete))
    return _HOME / "bin"


def _is_usable(complete: Path) -> bool:
    """An installation writes its path into the programs and into libpq.pc, and works only at that path."""
    try:
        first_line = (_HOME / "lib/pkgconfig/libpq.pc").read_bytes().partition(b"\n")[0]
        return complete.exists() and _HOME.samefile(os.fsdecode(first_line.removeprefix(b"prefix=")))
    except OSError:
        return False


def _require_response(timeout_s: float) -> None:
    """Raises TimeoutError if the registry is silent."""
    import rattler  # noqa: PLC0415 - the images run the command line, but leave this package out

    url = f"{rattler.Channel(CHANNEL).base_url}noarch/repodata_shards.msgpack.zst"
    # Any other failure is left to rattler, which may know other proxies and certificates.
    try:
        client = httpx2.Client(timeout=FETCH_TIMEOUT_S)
    except (OSError, ValueError, httpx2.InvalidURL):
        return

    def ask() -> None:
        with client, contextlib.suppress(Exception):
            client.head(url)

    # httpx2's own timeout would apply to each of the host's addresses, and not to the lookup of its name.
    request = threading.Thread(target=ask, daemon=True)
    request.start()
    request.join(timeout_s)
    if request.is_alive():
        raise TimeoutError("it does not respond")


async def _install(complete: Path) -> None:
    import rattler  # noqa: PLC0415

    from bookstore.launcher import conda_download  # noqa: PLC0415

    _HOME.parent.mkdir(parents=True, exist_ok=True)
    with _HOME.with_suffix(".lock").open("ab") as lock:
        await _acquire(lock)
        if _is_usable(complete):
            # Another process completed the installation while this one waited for the lock.
            return
        packages: list[rattler.RepoDataRecord]
        if complete.exists():  # noqa: ASYNC240
            _log.warning("Installing PostgreSQL again, because its folder has moved...")
            complete.unlink()  # noqa: ASYNC240
            packages = [rattler.PrefixRecord.from_path(path) for path in _HOME.glob("conda-meta/*.json")]
        else:
            _log.warning("Fetching PostgreSQL from %s (40 MB)...", CHANNEL)
            packages = await conda_download.solve(CHANNEL, PACKAGES, RESPONSE_TIMEOUT_S)
        shutil.rmtree(_HOME, ignore_errors=True)
        await conda_download.install(packages, _HOME, RESPONSE_TIMEOUT_S)
        complete.touch()  # noqa: ASYNC240


async def _acquire(lock: IO[bytes]) -> None:
    """Polls, because a blocking call would ignore Ctrl-C. The holder gives up if its download stalls."""
    for attempt in itertools.count():
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        if attempt == 0:
            _log.warning("Waiting for another process that is installing PostgreSQL...")
        await asyncio.sleep(_LOCK_POLL_S)


if __name__ == "__main__":
    status = 0
    try:
        print(programs(is_quick="--quick" in sys.argv), flush=True)
    except PostgresError as problem:
        print(problem, file=sys.stderr, flush=True)
        status = 1
    # Just after a download, rattler's threads can crash the interpreter while it shuts down.
    os._exit(status)
