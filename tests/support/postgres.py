"""A temporary PostgreSQL server for tests. It uses the same binaries as `make up`."""

import atexit
import functools
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

import psutil
import psycopg

from bookstore.launcher.postgres_programs import NoProgramsError, programs
from tests.support.needs import skip_without
from tests.support.relay import Relay
from tests.support.waiting import eventually
from utils.rpc.blocking import BlockingRuntime
from utils.runtime import portability

START_TIMEOUT_S = 20.0
# macOS limits a socket path to 103 bytes, and PostgreSQL's socket name takes 14 of those bytes.
_DIRECTORY_BYTES_MAX = 89
# PostgreSQL refuses to run as root. A user namespace maps root to another uid, without changing file ownership. On
# Linux, `--pdeathsig` stops the server when its parent dies.
_AS_ANOTHER_USER = ("unshare", "--user", "--map-user=65534", "--map-group=65534")
_USER = _AS_ANOTHER_USER if os.geteuid() == 0 else ()
_WITH_PARENT = ("setpriv", "--pdeathsig", "QUIT") if portability.is_linux() else ()
_SETTINGS = ("-c", "listen_addresses=", "-c", "fsync=off", "-c", "shared_buffers=16MB")
_Server = TypeVar("_Server", bound="PostgresServer")


@functools.cache
def _programs() -> Path | NoProgramsError:
    """Remembers a failure too, so that only one test waits for the registry."""
    try:
        return programs()
    except NoProgramsError as error:
        return error


def programs_or_skip() -> Path:
    outcome = _programs()
    if isinstance(outcome, NoProgramsError):
        skip_without("postgres", str(outcome))
    return outcome


@functools.cache
def _empty_cluster() -> Path:
    """Runs initdb once per process. A copy of its result takes a sixth of the CPU time."""
    data = tempfile.mkdtemp(prefix="bookstore-initdb-")
    atexit.register(shutil.rmtree, data, ignore_errors=True)
    options = ("--auth=trust", "--username=bookstore", "--encoding=UTF8", "--no-locale", "--no-sync")
    command = (*_USER, programs_or_skip() / "initdb", "-D", data, *options)
    subprocess.run(command, env=_environment(), stdout=subprocess.DEVNULL, check=True)
    return Path(data)


def _environment() -> dict[str, str]:
    # On macOS the server refuses to start without a valid locale.
    return {**os.environ, "LC_ALL": "C"}


class PostgresServer:
    """Listens only on a Unix socket in `directory`, whose path must be shorter than 90 bytes."""

    def __init__(self, directory: Path, settings: Sequence[str] = ()) -> None:
        """`settings` are further arguments of the server."""
        self.directory = directory
        self.settings = settings
        self.dsn = f"host={directory} user=bookstore dbname=postgres"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Starts the server, reusing existing data, and waits until it accepts connections. Raises RuntimeError."""
        data = self.directory / "data"
        log = self.directory / "postgres.log"
        if not data.exists():
            shutil.copytree(_empty_cluster(), data, copy_function=shutil.copyfile)
        with log.open("ab") as output:
            arguments = ("-D", data, "-k", self.directory, *_SETTINGS, *self.settings)
            self._process = subprocess.Popen(
                (*_USER, *_WITH_PARENT, programs_or_skip() / "postgres", *arguments),
                env=_environment(),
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

    def kill(self) -> None:
        """Ends the server as a crash does, without a checkpoint."""
        assert self._process is not None
        self._process.send_signal(signal.SIGQUIT)
        self._process.wait()
        self._process = None

    def sql(self, statement: str) -> list[Any]:
        """Returns the first column of the result."""
        with psycopg.connect(self.dsn, autocommit=True) as connection:
            cursor = connection.execute(statement)
            return [row[0] for row in cursor] if cursor.description else []

    def pause(self) -> None:
        """Simulates a hung server: connections stay open, but nothing responds."""
        self._signal_all(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal_all(signal.SIGCONT)

    def recover(self) -> None:
        """Undoes `stop`, `kill` or `pause`."""
        if self._process is None:
            self.start()
        else:
            self.resume()

    def _signal_all(self, number: signal.Signals) -> None:
        assert self._process is not None
        server = psutil.Process(self._process.pid)
        server.send_signal(number)
        for child in server.children():
            # A backend exits when its client disconnects.
            with suppress(psutil.NoSuchProcess):
                child.send_signal(number)

    def _accepts_connections(self) -> bool:
        try:
            psycopg.connect(self.dsn, connect_timeout=2).close()
        except psycopg.OperationalError:
            return False
        return True


class Standby(PostgresServer):
    """An asynchronous streaming replica. `both_dsn` names the primary first, and then the standby."""

    def __init__(self, directory: Path, primary: PostgresServer) -> None:
        super().__init__(directory)
        self._primary = primary
        self.both_dsn = f"{self.dsn} host={primary.directory},{directory}"
        options = ("--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest")
        subprocess.run(
            (programs_or_skip() / "pg_basebackup", "-d", primary.dsn, "-D", directory / "data", *options), check=True
        )

    def partition(self) -> None:
        """Waits until the standby has all commits so far, and keeps it from receiving later ones."""
        (position,) = self._primary.sql("SELECT pg_current_wal_lsn()")
        eventually(lambda: self.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'")[0], "the standby is current")
        self.sql("ALTER SYSTEM SET primary_conninfo = ''")
        self.sql("SELECT pg_reload_conf()")
        eventually(lambda: not self.sql("SELECT pid FROM pg_stat_wal_receiver"), "the standby is disconnected")

    def promote(self) -> None:
        assert self.sql("SELECT pg_promote()") == [True]


class DistantPostgres(Relay):
    """A relay in front of a PostgresServer. A test may change `round_trip_s` at any time."""

    @property
    def url(self) -> str:
        return f"postgresql://bookstore@{self.address}/postgres"


@contextmanager
def distant(server: PostgresServer, round_trip_s: float) -> Iterator[DistantPostgres]:
    """Puts `server` into another region. The relay has its own thread, so it also serves synchronous tests."""
    relay = DistantPostgres(server.directory / ".s.PGSQL.5432", round_trip_s)
    with closing(BlockingRuntime()) as runtime:
        runtime.run(relay.__aenter__())
        try:
            yield relay
        finally:
            runtime.run(relay.__aexit__())


def running_postgres() -> AbstractContextManager[PostgresServer]:
    return _running(PostgresServer)


def running_standby(primary: PostgresServer) -> AbstractContextManager[Standby]:
    return _running(lambda directory: Standby(directory, primary))


@contextmanager
def _running(make: Callable[[Path], _Server]) -> Iterator[_Server]:
    # Avoid tmp_path, because pytest's nested directories would make the socket path too long.
    fits = len(os.fsencode(f"{tempfile.gettempdir()}/bookstore-12345678")) <= _DIRECTORY_BYTES_MAX
    with tempfile.TemporaryDirectory(prefix="bookstore-", dir=None if fits else "/tmp") as directory:
        server = make(Path(directory))
        server.start()
        try:
            yield server
        finally:
            server.stop()
