"""The place into which a backup is restored: a new data directory, or the empty volumes of containers.

Volumes cannot be renamed into place. So every node's directory has a marker until the restore is complete. A node with
the marker refuses to start, and the next restore may delete what a killed one has left.
"""

import contextlib
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import psycopg

from bookstore.launcher import postgres, state
from bookstore.launcher.lifecycle import delete_paths
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.system import POSTGRES, free_ports
from bookstore.shop.errors import RefusedError, UnavailableError
from utils.cluster.engines import UNFINISHED_RESTORE
from utils.cluster.topology import CLUSTER_NODES, NODE_PREFIXES, PARTICIPANTS, PAYMENT, nodes_of
from utils.identity.permissions import BACK_OFFICE
from utils.storage.durable_files import sync_directory, write_durably

_POSTGRES_TIMEOUT_S: Final = 120.0
_POLL_S: Final = 0.1


@dataclass(frozen=True)
class Target:
    """In containers, `database_url` names an empty PostgreSQL, and `sample_books` is the services' SAMPLE_BOOKS."""

    directory: Path
    cluster_nodes: int = CLUSTER_NODES
    database_url: str = field(default="", repr=False)
    sample_books: str = ""

    def nodes(self, cluster: str) -> tuple[str, ...]:
        return nodes_of(cluster, self.cluster_nodes)

    def without_volume(self, participants: Iterable[str]) -> list[str]:
        """Returns those whose restored journal would be lost with the container. Payment can rebuild its own."""
        if not self.database_url:
            return []
        return [name for name in participants if name != PAYMENT and not (self.directory / name).is_dir()]

    def is_unfinished(self) -> bool:
        """Returns whether the directory has what a killed restore has left, and no node's data besides."""
        used = [node for node in self._node_directories() if _contents([node])]
        return bool(used) and all((node / UNFINISHED_RESTORE).exists() for node in used)

    @contextlib.contextmanager
    def claimed(self, sample_books: str) -> Iterator[str]:
        """Yields PostgreSQL's URL. If the block fails, the target is emptied again. Raises ShopError or OSError."""
        if self.database_url and self.sample_books != sample_books:
            raise RefusedError(
                f"this shop runs with SAMPLE_BOOKS={sample_books}: set that for the restore and the shop"
            )
        nodes = self._node_directories()
        volumes = [*(self.directory / name for name in (*PARTICIPANTS, BACK_OFFICE)), *nodes]
        # Check before taking the lock too, because the lock file marks a directory that `reset` may delete.
        self._check_unused(volumes)
        if (lock := state.lock(self.directory)) is None:
            raise RefusedError(f"a bookstore or another restore runs in {self.directory}")
        with lock:
            self._check_unused(volumes)
            try:
                for node in nodes:
                    node.mkdir(exist_ok=True)
                    write_durably(node / UNFINISHED_RESTORE, "")
                delete_paths(path for path in _contents(volumes) if path.name != UNFINISHED_RESTORE)
                if self.database_url:
                    yield self.database_url
                else:
                    write_durably(self.directory / "sample_books", sample_books)
                    write_durably(self.directory / "cluster_nodes", str(self.cluster_nodes))
                    with _local_postgres(self.directory) as database_url:
                        yield database_url
                sync_directory(self.directory)
            except BaseException:
                # The markers go last, in case this process is killed meanwhile.
                delete_paths(path for path in _contents(volumes) if path.name != UNFINISHED_RESTORE)
                delete_paths(_contents(nodes) if self.database_url else self._written_locally(volumes))
                raise
            for node in nodes:
                (node / UNFINISHED_RESTORE).unlink()
                sync_directory(node)

    def _node_directories(self) -> list[Path]:
        return [self.directory / node for cluster in NODE_PREFIXES for node in self.nodes(cluster)]

    def _check_unused(self, volumes: list[Path]) -> None:
        found = _contents(volumes) if self.database_url else self._without_owner_secrets(_contents([self.directory]))
        if found and not self.is_unfinished():
            raise RefusedError(f"{found[0]} exists, and a restore never overwrites anything: use an empty directory")

    def _written_locally(self, volumes: list[Path]) -> list[Path]:
        """Leaves out any other file, which someone may have put here after a killed restore."""
        others = (self.directory / name for name in (POSTGRES, "secrets", "sample_books", "cluster_nodes"))
        return self._without_owner_secrets([path for path in (*others, *volumes) if path.exists()])

    def _without_owner_secrets(self, paths: list[Path]) -> list[Path]:
        """No backup has the owner's secrets, so the owner may store them before a restore, which leaves them alone."""
        stored = {secret.path(self.directory) for secret in OWNER_SECRETS.values()}
        folder = self.directory / "secrets"
        return [path for path in (*paths, *_contents([folder])) if path != folder and path not in stored]


def _contents(folders: Iterable[Path]) -> list[Path]:
    ignored = ("lost+found", state.LOCK_FILE)
    return [path for folder in folders if folder.exists() for path in folder.iterdir() if path.name not in ignored]


@contextlib.contextmanager
def _local_postgres(directory: Path) -> Iterator[str]:
    port = free_ports([POSTGRES])[POSTGRES]
    try:
        spec = postgres.prepare(directory, port)
    except PostgresError as error:
        raise UnavailableError(str(error)) from error
    database_url, deadline = postgres.database_url(directory, port), time.monotonic() + _POSTGRES_TIMEOUT_S
    server = subprocess.Popen(spec.command, env=spec.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        while True:
            try:
                psycopg.connect(database_url, connect_timeout=2).close()
                break
            except psycopg.OperationalError as error:
                if server.poll() is not None or time.monotonic() > deadline:
                    raise UnavailableError(f"PostgreSQL did not start in {directory}: {error}") from error
                time.sleep(_POLL_S)
        yield database_url
    finally:
        server.send_signal(signal.SIGINT)
        server.wait(_POSTGRES_TIMEOUT_S)
