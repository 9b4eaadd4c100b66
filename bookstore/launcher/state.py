"""The lock file and the state file, through which other commands find a running bookstore, and the live marker."""

import fcntl
import os
import time
from pathlib import Path
from typing import IO

import msgspec

from bookstore.launcher.code import Code
from utils.cluster.topology import CLUSTER_NODES_MAX, HOST, NODE_PREFIXES, ProcessState, nodes_of
from utils.storage.durable_files import write_durably

STATE_FILE = "system.json"
LOCK_FILE = "system.lock"
# This empty file exists once the shop is live. Its creation switches the running processes to mutual TLS.
# Its name is stored data, and must not change.
LIVE_MARKER = "has_been_live"
_LOCK_TRIES = 10
_LOCK_PAUSE_S = 0.05


class SystemState(msgspec.Struct, frozen=True):
    """The content of the state file. `pid` is the supervisor's.

    `ready` means that all processes have been healthy at the same time, or that the wait for the last ones timed out.
    `processes` is empty while the start is being prepared. `tls_dir` holds the operator's certificate, and is ""
    while the shop runs without TLS.
    """

    pid: int
    ready: bool
    page: str
    processes: tuple[ProcessState, ...]
    tls_dir: str = ""
    # The lab's URL, including its token. It is empty in a live shop.
    lab: str = ""
    # The URL of the back office's first page.
    back_office: str = ""
    # Releases up to 1.1 did not record their code.
    code: Code | None = None
    # Where `bookstore run` reaches the launcher. It is empty unless the shop runs under `make dev`.
    dev_socket: str = ""
    # The file with LAUNCHER_TOKEN. Releases up to 1.3 had none.
    token_file: str = ""
    # Whether the services switch to mutual TLS when the shop goes live.
    follows_tls_switch: bool = False
    # True if a node calls etcd without a client certificate.
    is_etcd_open: bool = False

    def process(self, name: str) -> ProcessState:
        return next(process for process in self.processes if process.name == name)

    def nodes(self, cluster: str) -> tuple[str, ...]:
        """Returns the names of a cluster's nodes. For a single-process service, returns just the service's name."""
        if any(process.name == cluster for process in self.processes):
            return (cluster,)
        known = nodes_of(cluster, CLUSTER_NODES_MAX)
        return tuple(process.name for process in self.processes if process.name in known)

    def addresses(self, cluster: str) -> list[str]:
        return [f"{HOST}:{self.process(node).port}" for node in self.nodes(cluster)]


def write_state(data_directory: Path, state: SystemState) -> None:
    """Replaces the state file atomically. Only the file's owner may read the file."""
    partial = data_directory / f"{STATE_FILE}.partial"
    with os.fdopen(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        file.write(msgspec.json.encode(state))
    partial.rename(data_directory / STATE_FILE)


def read_state(data_directory: Path) -> SystemState | None:
    """Returns None if no bookstore runs in this data directory."""
    if not is_locked(data_directory):
        return None
    path = data_directory / STATE_FILE
    return msgspec.json.decode(path.read_bytes(), type=SystemState) if path.exists() else None


def has_node_data(data_directory: Path) -> bool:
    """A node's folder alone proves nothing, because `reset` keeps it if the owner has put a file there."""
    nodes = (node for cluster in NODE_PREFIXES for node in nodes_of(cluster, CLUSTER_NODES_MAX))
    files = ("raft/*.raft", "engine", "election")
    return any(any((data_directory / node).glob(file)) for node in nodes for file in files)


def mark_as_live(data_directory: Path) -> None:
    """Raises OSError."""
    if not (data_directory / LIVE_MARKER).exists():
        write_durably(data_directory / LIVE_MARKER, "")


def lock(data_directory: Path) -> IO[bytes] | None:
    """Locks the data directory until the returned file is closed. Returns None if another bookstore has the lock."""
    data_directory.mkdir(parents=True, exist_ok=True)
    for _ in range(_LOCK_TRIES):
        if file := _try_lock(data_directory):
            return file
        # Retry, because `is_locked` in another process holds the lock briefly while it tests it.
        time.sleep(_LOCK_PAUSE_S)
    return None


def _try_lock(data_directory: Path) -> IO[bytes] | None:
    file = (data_directory / LOCK_FILE).open("ab")
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        file.close()
        return None
    return file


def is_locked(data_directory: Path) -> bool:
    """Returns whether a bookstore runs in this data directory."""
    if not (data_directory / LOCK_FILE).exists():
        return False
    if held := _try_lock(data_directory):
        held.close()
    return held is None
