"""Initialises and configures the PostgreSQL server of a bookstore that runs without containers."""

import contextlib
import hashlib
import os
import signal
import subprocess
from pathlib import Path

import psutil
from psycopg.sql import SQL, Identifier

from bookstore.launcher.postgres_programs import PostgresError, programs
from bookstore.launcher.system import POSTGRES, ProcessSpec, secret
from utils.cluster.topology import HOST
from utils.runtime import portability
from utils.storage.durable_files import sync_directory, write_durably
from utils.storage.postgres_stand_in import StandIn

USER = "bookstore"
DATABASE = "postgres"
_LEFTOVER_TIMEOUT_S = 10
# This file in the server's directory has the hash of the password that the server knows.
_PASSWORD_HASH = "bookstore_password.sha256"  # noqa: S105


def database_url(data_directory: Path, port: int) -> str:
    """Returns the connection URL, including the password."""
    return f"postgresql://{USER}:{secret(data_directory, POSTGRES)}@{HOST}:{port}/{DATABASE}"


def prepare(data_directory: Path, port: int, folder: Path | None = None) -> ProcessSpec:
    """Runs initdb if needed, and returns how to run the server. Raises PostgresError.

    `folder` has the programs. By default, those are chosen that can read the shop's data.
    """
    files = data_directory / POSTGRES
    _stop_leftover(files)
    folder = folder or programs(_major_of_data(files))
    if not (files / "PG_VERSION").exists():
        _initialise(folder, files, data_directory)
    StandIn.of(data_directory).end()
    _set_password(folder, files, secret(data_directory, POSTGRES))
    command = (
        *_program(folder / "postgres", files),
        "-p", str(port),
        "-c", f"listen_addresses={HOST}",
        # Disable the Unix socket, because its file would prevent another user from starting a bookstore.
        "-c", "unix_socket_directories=",
        "-c", "shared_buffers=32MB",
        "-c", "max_connections=50",
        *portability.postgres_sync_options(),
    )  # fmt: skip
    return ProcessSpec(POSTGRES, command, _environment(), port, "postgres")


def _major_of_data(files: Path) -> int | None:
    """Returns None if there is no data. If the file is damaged, the server says so later."""
    try:
        return int((files / "PG_VERSION").read_text())
    except (OSError, ValueError):
        return None


def _initialise(folder: Path, files: Path, data_directory: Path) -> None:
    if files.is_dir() and any(files.iterdir()):
        raise PostgresError(f"{files} has files, but no PostgreSQL database: move them to another folder")
    password_file = data_directory / "secrets" / POSTGRES
    secret(data_directory, POSTGRES)
    partial = files.with_suffix(".partial")
    subprocess.run(["rm", "-rf", str(partial)], check=True)
    command = [
        *_program(folder / "initdb", partial),
        "-U", USER,
        "-E", "UTF8",
        "--no-locale",
        "--auth=scram-sha-256",
        f"--pwfile={password_file}",
    ]  # fmt: skip
    outcome = subprocess.run(command, env=_environment(), capture_output=True, text=True, check=False)
    if outcome.returncode:
        raise PostgresError(
            f"PostgreSQL's files could not be made in {files}: {outcome.stderr.strip() or outcome.stdout.strip()}"
        )
    write_durably(partial / _PASSWORD_HASH, _hash(password_file.read_text()))
    partial.rename(files)
    sync_directory(data_directory)


def _set_password(folder: Path, files: Path, password: str) -> None:
    """Gives the stopped server a password that has replaced a lost one. If the server is damaged, it says so later."""
    known = files / _PASSWORD_HASH
    if known.exists() and known.read_text() == _hash(password):
        return
    command = [*_program(folder / "postgres", files, "--single"), "-c", "exit_on_error=on", DATABASE]
    statement = SQL("ALTER ROLE {} PASSWORD {}").format(Identifier(USER), password.strip()).as_string().encode()
    outcome = subprocess.run(command, input=statement, env=_environment(), capture_output=True, check=False)
    if not outcome.returncode:
        write_durably(known, _hash(password))


def _hash(password: str) -> str:
    return hashlib.sha256(password.encode()).hexdigest()


def _stop_leftover(files: Path) -> None:
    """Stops a server that is still running after its supervisor was killed, and removes the server's lock file.

    After a power failure, the pid in the lock file may belong to an unrelated process, and PostgreSQL would refuse to
    start. The server's processes are therefore identified by their working directory, `files`.
    """
    leftovers = [process for process in psutil.process_iter() if _works_in(process, files)]
    for process in leftovers:
        with contextlib.suppress(psutil.NoSuchProcess):
            # Signal only the postmaster. Its child processes exit with it.
            if str(files) in process.cmdline():
                process.send_signal(signal.SIGINT)
    _, alive = psutil.wait_procs(leftovers, timeout=_LEFTOVER_TIMEOUT_S)
    if alive:
        numbers = ", ".join(str(process.pid) for process in alive)
        raise PostgresError(f"a PostgreSQL of an earlier run (pid {numbers}) does not stop: stop it, then try again")
    (files / "postmaster.pid").unlink(missing_ok=True)


def _works_in(process: psutil.Process, directory: Path) -> bool:
    try:
        return process.name().startswith("postgres") and Path(process.cwd()) == directory.resolve()
    except psutil.Error:
        # The process has exited, or belongs to another user.
        return False


def _environment() -> dict[str, str]:
    """Returns a minimal environment. The user's variables could select the wrong libraries or a missing locale."""
    # If LC_ALL is unset, macOS starts a thread to look up the locale, and a multithreaded PostgreSQL refuses to start.
    return {"PATH": os.environ.get("PATH", os.defpath), "LC_ALL": "C"}


def _program(program: Path, files: Path, *mode: str) -> tuple[str, ...]:
    """Returns the start of a command that runs on `files` as a non-root user. Raises PostgresError."""
    try:
        prefix = portability.not_as_root()
    except PermissionError:
        raise PostgresError("PostgreSQL does not run as root: start the bookstore without sudo") from None
    return (*prefix, str(program), *mode, "-D", str(files))
