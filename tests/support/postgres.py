"""A PostgreSQL of the test's own, from the programs that `make up` runs."""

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
# A socket's path has at most 103 bytes on macOS, and PostgreSQL's name for it takes 14 of them.
_DIRECTORY_BYTES_MAX = 89
# PostgreSQL refuses to run as root: it gets a user namespace in which the same user has another number, so that
# nobody's files change hands. It ends with the process that started it, however that ends (on Linux).
_AS_ANOTHER_USER = ("unshare", "--user", "--map-user=65534", "--map-group=65534")
_WITH_PARENT = ("setpriv", "--pdeathsig", "QUIT") if portability.is_linux() else ()
_SETTINGS = ("-c", "listen_addresses=", "-c", "fsync=off", "-c", "shared_buffers=16MB")


class PostgresServer:
    """Listens on a socket in `directory` only, whose path has to be shorter than 90 characters."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.dsn = f"host={directory} user=bookstore dbname=postgres"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Returns when it answers queries; keeps the data of an earlier start. Raises RuntimeError."""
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
            eventually(lambda: process.poll() is not None or self._answers(), "PostgreSQL answers", START_TIMEOUT_S)
        if not self._answers():
            raise RuntimeError(f"PostgreSQL did not start:\n{log.read_text()}")

    def stop(self) -> None:
        """Ends it and every connection at once; the data stays."""
        if self._process is not None:
            self._process.send_signal(signal.SIGINT)
            self._process.wait()
            self._process = None

    def pause(self) -> None:
        """It keeps its connections and answers nobody, as a machine does that hangs."""
        for pid in self._pids():
            os.kill(pid, signal.SIGSTOP)

    def resume(self) -> None:
        for pid in self._pids():
            os.kill(pid, signal.SIGCONT)

    def _pids(self) -> list[int]:
        assert self._process is not None
        return [self._process.pid, *(child.pid for child in psutil.Process(self._process.pid).children())]

    def _answers(self) -> bool:
        try:
            psycopg.connect(self.dsn, connect_timeout=2).close()
        except psycopg.OperationalError:
            return False
        return True


@contextmanager
def running_postgres() -> Iterator[PostgresServer]:
    # Not tmp_path: a socket's path has a limit that pytest's nested names exceed.
    fits = len(os.fsencode(f"{tempfile.gettempdir()}/bookstore-12345678")) <= _DIRECTORY_BYTES_MAX
    with tempfile.TemporaryDirectory(prefix="bookstore-", dir=None if fits else "/tmp") as directory:
        server = PostgresServer(Path(directory))
        server.start()
        try:
            yield server
        finally:
            server.stop()
