"""The place into which a backup is restored: a new data directory, or the empty volumes of containers.

Volumes cannot be renamed into place. So every node's directory has a marker until the restore is complete. A node with
the marker refuses to start. Once all data is written, the backup's id is put into every marker, and then they go.

| a restore is killed | the next one |
|---|---|
| while every node with data has a marker | deletes what is there, and starts over |
| while it removes the markers | only removes the rest, because the other nodes may have started meanwhile |
"""

import contextlib
import shutil
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO, Final

import psycopg

from bookstore.errors import RefusedError, UnavailableError
from bookstore.launcher import data_files, etcd_namespace, gitignore, participants, postgres, state
from bookstore.launcher.owner_secrets import OWNER_SECRETS
from bookstore.launcher.postgres_programs import PostgresError
from bookstore.launcher.system import POSTGRES, free_ports
from utils.cluster.engines import UNFINISHED_RESTORE
from utils.cluster.topology import CLUSTER_NODES, NODE_PREFIXES, PAYMENT, nodes_of
from utils.identity.permissions import BACK_OFFICE
from utils.storage.durable_files import create_file, sync_directory, write_durably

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

    def without_volume(self, journals: Iterable[str]) -> list[str]:
        """Returns those whose restored journal would be lost with the container. Payment can rebuild its own."""
        if not self.database_url:
            return []
        return [name for name in journals if name != PAYMENT and not (self.directory / name).is_dir()]

    def is_unfinished(self) -> bool:
        """Returns whether the directory has what a killed restore has left, and no node's data besides."""
        used = [node for node in self._node_directories() if _contents([node])]
        return bool(used) and all((node / UNFINISHED_RESTORE).exists() for node in used)

    def finish_interrupted(self, backup_id: str) -> bool:
        """Removes the markers that a restore of this backup has left after writing all its data.

        Returns False, and changes nothing, in any other state. Raises ShopError or OSError.
        """
        if not self._is_written(backup_id):
            return False
        with self._lock():
            if is_written := self._is_written(backup_id):
                self._remove_markers()
        return is_written

    @contextlib.contextmanager
    def claimed(self, sample_books: str, backup_id: str = "", added: Sequence[str] = ()) -> Iterator[str]:
        """Yields PostgreSQL's URL. If the block fails, the target is emptied again. Raises ShopError or OSError.

        `added` names the backup's added participants.
        """
        if self.database_url and self.sample_books != sample_books:
            raise RefusedError(
                f"this shop runs with SAMPLE_BOOKS={sample_books}: set that for the restore and the shop"
            )
        volumes = [*(self.directory / name for name in (PAYMENT, *added, BACK_OFFICE)), *self._node_directories()]
        # Check before taking the lock too, because the lock file marks a directory that `reset` may delete.
        self._check_unused(volumes)
        with self._lock():
            self._check_unused(volumes)
            is_repeated = self.is_unfinished()
            try:
                self._write_markers("")
                delete_paths(path for path in _contents(volumes) if path.name != UNFINISHED_RESTORE)
                if self.database_url:
                    yield self.database_url
                else:
                    write_durably(self.directory / "sample_books", sample_books)
                    write_durably(self.directory / "cluster_nodes", str(self.cluster_nodes))
                    participants.remember_restored(self.directory, added)
                    data_files.ignore_in_git(self.directory)
                    etcd_namespace.create_namespace(self.directory)
                    with _local_postgres(self.directory) as database_url:
                        yield database_url
                sync_directory(self.directory)
            except BaseException as error:
                # The markers go last, in case this process is killed meanwhile.
                delete_paths(path for path in _contents(volumes) if path.name != UNFINISHED_RESTORE)
                # An interrupted restore may have committed rows, which the next one accepts only with the markers.
                is_interrupted = is_repeated or isinstance(error, KeyboardInterrupt)
                if not self.database_url:
                    delete_paths(self._written_locally(volumes))
                elif not is_interrupted:
                    delete_paths(self._markers())
                raise
            self._write_markers(backup_id)
            self._remove_markers()

    def _lock(self) -> IO[bytes]:
        if (lock := state.lock(self.directory)) is None:
            raise RefusedError(f"a bookstore or another restore runs in {self.directory}")
        return lock

    def _write_markers(self, content: str) -> None:
        for node in self._node_directories():
            node.mkdir(exist_ok=True)
            # A temporary file that a kill leaves behind would pass for a node's data.
            create_file(node / UNFINISHED_RESTORE, [content.encode()], overwrite=True)
            sync_directory(node)
        sync_directory(self.directory)

    def _remove_markers(self) -> None:
        for marker in self._markers():
            marker.unlink()
            sync_directory(marker.parent)

    def _markers(self) -> list[Path]:
        return [marker for node in self._node_directories() if (marker := node / UNFINISHED_RESTORE).exists()]

    def _is_written(self, backup_id: str) -> bool:
        return {marker.read_bytes() for marker in self._markers()} == {backup_id.encode()} and not self.is_unfinished()

    def _node_directories(self) -> list[Path]:
        return [self.directory / node for cluster in NODE_PREFIXES for node in self.nodes(cluster)]

    def _check_unused(self, volumes: list[Path]) -> None:
        found = _contents(volumes) if self.database_url else self._without_owner_secrets(_contents([self.directory]))
        # A killed restore may have left a node's directory without its marker.
        found = [path for path in found if path not in volumes or _contents([path])]
        if found and not self.is_unfinished():
            raise RefusedError(f"{found[0]} exists, and a restore never overwrites anything: use an empty directory")

    def _written_locally(self, volumes: list[Path]) -> list[Path]:
        """Leaves out any other file, which someone may have put here after a killed restore."""
        names = (POSTGRES, "sample_books", "cluster_nodes", etcd_namespace.NAMESPACE_FILE, participants.REMEMBERED_FILE)
        others = [self.directory / f"{name}{suffix}" for name in names for suffix in ("", ".partial")]
        return [path for path in (*self._without_owner_secrets(others), *volumes) if path.exists()]

    def _without_owner_secrets(self, paths: list[Path]) -> list[Path]:
        """No backup has the owner's secrets, so the owner may store them before a restore, which leaves them alone."""
        stored = {secret.path(self.directory) for secret in OWNER_SECRETS.values()}
        folder = self.directory / "secrets"
        return [path for path in (*paths, *_contents([folder])) if path != folder and path not in stored]


def _contents(folders: Iterable[Path]) -> list[Path]:
    ignored = ("lost+found", state.LOCK_FILE, gitignore.FILE)
    return [path for folder in folders if folder.exists() for path in folder.iterdir() if path.name not in ignored]


def delete_paths(paths: Iterable[Path]) -> None:
    for path in paths:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()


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
