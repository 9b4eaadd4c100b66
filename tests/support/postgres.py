"""A temporary PostgreSQL server for tests. It uses the same binaries as `make up`."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import psycopg

from bookstore.launcher.postgres_programs import programs
from tests.support.waiting import eventually
from utils import portability

START_TIMEOUT_S = 20.0
# macOS limits a socket path to 103 bytes, and PostgreSQL's socket name takes 14 of those bytes.
_DIRECTORY_BYTES_MAX = 89
# PostgreSQL refuses to run as root. A user namespace maps root to another uid, without changing file ownership. On
# Linux, `--pdeathsig` stops the server when its parent dies.
_AS_ANOTHER_USER = ("unshare", "--user", "--map-user=65534", "--map-group=65534")
_WITH_PARENT = ("setpriv", "--pdeathsig", "QUIT") if portability.is_linux() else ()
_SETTINGS = ("-c", "listen_addresses=", "-c", "fsync=off", "-c", "shared_buffers=16MB")


class PostgresServer:
    """Listens only on a Unix socket in `directory`, whose path must be shorter than 90 bytes."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.dsn = f"host={directory} user=bookstore dbname=postgres"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the server, reusing existing data, and waits until it accepts connections. Raises RuntimeError."""
        data = self.directory / "data"
        log = self.directory / "postgres.log"
        prefix = _AS_ANOTHER_USER if os.geteuid() == 0 else ()
        # On macOS the server refuses to start without a valid locale.
        environment = {**os.environ, "LC_ALL": "C"}
        with log.open("ab") as output:
            if not data.exists():
                settings = ("--auth=trust", "--username=bookstore", "--encoding=UTF8", "--no-locale", "--no-sync")
                subprocess.run(
                    (*prefix, programs() / "initdb", "-D", data, *settings),
                    env=environment,
                    stdout=output,
                    stderr=output,
                    check=True,
                )
            self._process = subprocess.Popen(
                (*prefix, *_WITH_PARENT, programs() / "postgres", "-D", data, "-k", self.directory, *_SETTINGS),
                env=environment,
                stdout=output,
                stderr=output,
            )
        process = self._process
        with suppress(AssertionError):
            eventually(
                lambda: process.poll() is not None or self._accepts_connections(),
                "PostgreSQL is ready",
                START_TIMEOUT_S,
            )
        if not self._accepts_connections():
            raise RuntimeError(f"PostgreSQL did not start:\n{log.read_text()}")

    def stop(self) -> None:
        """Stops the server with a fast shutdown, which closes all connections. The data is kept."""
        if self._process is not None:
            self._process.send_signal(signal.SIGINT)
            self._process.wait()
            self._process = None

    def pause(self) -> None:
        """Simulates a hung server: connections stay open, but nothing responds."""
        for pid in self._pids():
            os.kill(pid, signal.SIGSTOP)

    def resume(self) -> None:
        for pid in self._pids():
            os.kill(pid, signal.SIGCONT)

    def _pids(self) -> list[int]:
        assert self._process is not None
        return [self._process.pid, *(child.pid for child in psutil.Process(self._process.pid).children())]

    def _accepts_connections(self) -> bool:
        try:
            psycopg.connect(self.dsn, connect_timeout=2).close()
        except psycopg.OperationalError:
            return False
        return True


@contextmanager
def running_postgres() -> Iterator[PostgresServer]:
    # Avoid tmp_path, because pytest's nested directories would make the socket path too long.
    fits = len(os.fsencode(f"{tempfile.gettempdir()}/bookstore-12345678")) <= _DIRECTORY_BYTES_MAX
    with tempfile.TemporaryDirectory(prefix="bookstore-", dir=None if fits else "/tmp") as directory:
        server = PostgresServer(Path(directory))
        server.start()
        try:
            yield server
        finally:
            server.stop()
