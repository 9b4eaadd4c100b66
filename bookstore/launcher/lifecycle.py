"""Prepares a data directory for startup, and stops a running bookstore."""

import contextlib
import os
import shlex
import shutil
import signal
import tempfile
import time
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Literal, NamedTuple

import msgspec
import psutil

from bookstore.launcher import data_files, etcd_keys, participants, reserved_variables, state, system
from utils.cluster.topology import CLUSTER_NODES, CLUSTER_NODES_MAX
from utils.storage.durable_files import write_durably

# Clusters lose their leaders when the disk fills up.
DISK_BYTES_MIN = 500 * 1024 * 1024
STOP_TIMEOUT_S = 40
_STOP_POLL_S = 0.02

Cause = Literal["running", "sample_books", "cluster_size", "disk_space", "file_modes", "all_ports", "ports", "other"]


class CannotStart(Exception):
    """The bookstore cannot start. The caller can use `cause` to suggest a command that fixes the problem."""

    def __init__(self, message: str, cause: Cause = "other") -> None:
        super().__init__(message)
        self.cause = cause


class Plan(NamedTuple):
    data_directory: Path
    ports: Mapping[str, int]
    own_settings: system.SettingsByProcess


@contextlib.contextmanager
def claim(data_directory: Path, *, is_empty: bool, on_free_ports: bool, settings_file: Path | None) -> Iterator[Plan]:
    """Locks the data directory for the block, and checks that a bookstore can start in it.

    Raises CannotStart, ConfigError or OSError.
    """
    reserved_variables.take_over()
    _check_owner(data_directory)
    if (held := state.lock(data_directory)) is None:
        raise CannotStart(f"a bookstore already runs in {data_directory}", "running")
    with held:
        # A supervisor that was killed may have left its state file behind.
        (data_directory / state.STATE_FILE).unlink(missing_ok=True)
        etcd_keys.claim(data_directory)
        os.environ["SAMPLE_BOOKS"] = _sample_books(data_directory, is_empty=is_empty)
        ports = system.usual_ports(_cluster_nodes(data_directory))
        if on_free_ports:
            ports = system.free_ports(ports)
        own_settings = _read_settings(settings_file, ports) if settings_file else {}
        _check_machine(data_directory, ports)
        participants.adopt(data_directory)
        data_files.ignore_in_git(data_directory)
        etcd_keys.remember_endpoints(data_directory)
        # Publish the pid early, so that `down` can interrupt a slow start.
        state.write_state(data_directory, state.SystemState(os.getpid(), ready=False, page="", processes=()))
        yield Plan(data_directory, ports, own_settings)


def stop(data_directory: Path) -> bool:
    """Stops the bookstore and waits for it to exit. Returns False if none is running. Raises TimeoutError."""
    if (running := state.read_state(data_directory)) is None:
        return False
    supervisor = psutil.Process(running.pid)
    os.kill(running.pid, signal.SIGTERM)
    # A supervisor that Ctrl-Z has suspended handles no signals until it is resumed.
    os.kill(running.pid, signal.SIGCONT)
    deadline = time.monotonic() + STOP_TIMEOUT_S
    while not _has_exited(supervisor):
        if time.monotonic() > deadline:
            raise TimeoutError(f"the bookstore (pid {running.pid}) has not stopped within {STOP_TIMEOUT_S} s")
        time.sleep(_STOP_POLL_S)
    return True


def _has_exited(process: psutil.Process) -> bool:
    """A process stays a zombie until its parent collects it, and `psutil.Process.wait` would wait for that too."""
    try:
        # The first thread is a zombie as soon as it has exited, but the files stay open until the last one has.
        return not process.is_running() or (process.status() == psutil.STATUS_ZOMBIE and process.num_threads() <= 1)
    except psutil.NoSuchProcess:
        return True


def _fixed_setting(data_directory: Path, name: str, *, wanted: str, default: str) -> str:
    """Returns a setting that is fixed when the bookstore first starts. An empty `wanted` selects the default."""
    file = data_directory / name
    if not file.exists():
        # If there is data but no settings file, an older version created the data, and it always used the default.
        is_new = not state.has_node_data(data_directory)
        write_durably(file, wanted if wanted and is_new else default)
    return file.read_text()


def _sample_books(data_directory: Path, *, is_empty: bool) -> str:
    wanted = "off" if is_empty else os.environ.get("SAMPLE_BOOKS", "").lower()
    if wanted not in ("", "on", "off"):
        raise CannotStart(f"SAMPLE_BOOKS must be on or off, not {wanted!r}")
    fixed = _fixed_setting(data_directory, "sample_books", wanted=wanted, default="on")
    if is_empty and fixed != "off":
        raise CannotStart(f"the shop in {data_directory} has the sample books already", "sample_books")
    if wanted not in ("", fixed):
        raise CannotStart(f"the shop in {data_directory} was created with SAMPLE_BOOKS={fixed}: unset that variable")
    return fixed


def _cluster_nodes(data_directory: Path) -> int:
    """Returns the cluster size chosen at the first start.

    The size is fixed, because lowering it later would let a minority of the nodes form a quorum.
    """
    text = os.environ.get("CLUSTER_NODES", "")
    if text and not (text.isdecimal() and 1 <= int(text) <= CLUSTER_NODES_MAX):
        raise CannotStart(f"CLUSTER_NODES must be from 1 to {CLUSTER_NODES_MAX}, not {text!r}")
    fixed = _fixed_setting(data_directory, "cluster_nodes", wanted=text, default=str(CLUSTER_NODES))
    if text and text != fixed:
        problem = f"the clusters in {data_directory} have {fixed} nodes each, not CLUSTER_NODES={text}"
        raise CannotStart(problem, "cluster_size")
    return int(fixed)


def _read_settings(file: Path, names: Collection[str]) -> system.SettingsByProcess:
    try:
        settings = msgspec.json.decode(file.read_bytes(), type=dict[str, dict[str, str]])
    except (OSError, msgspec.DecodeError) as error:
        raise CannotStart(f"the process settings in {file} cannot be read: {error}") from error
    if unknown := settings.keys() - set(names):
        raise CannotStart(f"{file} has settings of {', '.join(sorted(unknown))}, and there is no such process")
    return settings


def _check_owner(data_directory: Path) -> None:
    """PostgreSQL must run as the owner of its files, and root would create files that the owner cannot read."""
    files = data_directory / system.POSTGRES
    if files.exists() and (owner := files.stat().st_uid) != os.geteuid():
        take_over = shlex.join(("chown", "-R", str(os.geteuid()), str(data_directory)))
        raise CannotStart(
            f"the files in {data_directory} belong to the user with id {owner}, and you have id {os.geteuid()}: "
            f"start it with that account, or let root run `{take_over}`"
        )


def _check_machine(data_directory: Path, ports: Mapping[str, int]) -> None:
    if (free_bytes := shutil.disk_usage(data_directory).free) < DISK_BYTES_MIN:
        problem = f"only {free_bytes // 2**20} MB are free in {data_directory}"
        raise CannotStart(f"{problem}, and the bookstore needs {DISK_BYTES_MIN // 2**20} MB", "disk_space")
    # Check that the file system supports permissions. Test on a new directory, because the user may have given the data
    # directory any mode.
    with tempfile.TemporaryDirectory(dir=data_directory) as probe:
        mode = Path(probe).stat().st_mode & 0o777
    if mode != 0o700:
        raise CannotStart(
            f"a directory in {data_directory} cannot have mode 0700 (it gets {mode:04o}), which PostgreSQL and the "
            "secrets need. Under WSL, this happens on Windows drives such as /mnt/c",
            "file_modes",
        )
    taken = system.ports_in_use(ports)
    if len(taken) == len(ports):
        raise CannotStart("another bookstore runs on this machine, and has the usual ports", "all_ports")
    if taken:
        listing = ", ".join(f"{port} ({name})" for name, port in taken.items())
        raise CannotStart(f"these ports are in use by another program: {listing}", "ports")
