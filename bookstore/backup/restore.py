"""Makes a new shop from a backup, or puts a backup's order records and covers into a running shop."""

import asyncio
import contextlib
import hashlib
import random
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import msgspec
from psycopg.sql import SQL, Identifier

from bookstore.backup import archive, contents, tables
from bookstore.backup.contents import BACK_OFFICE, KEYS
from bookstore.backup.extension import Extension
from bookstore.backup.ownership import ORDER_ID_KEY
from bookstore.backup.restored import Restored
from bookstore.backup.target import Target
from bookstore.errors import InvalidInputError, RefusedError
from db_node.database_machine import DatabaseMachine
from order_queue.witnesses import marks_store
from utils.db_client.keys import OFFICE_TOKENS_PREFIX
from utils.extensions import load_extension
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.observe import bugs
from utils.raft.core.founding import FOUNDING_ID_MAX
from utils.raft.core.messages import LogBase, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import FileStorage
from utils.settings import stored
from utils.storage.durable_files import create_file, sync_directory
from utils.storage.format_levels import NEWEST_LEVEL
from utils.storage.formats import ForeignFormatError, FormatTooNewError
from utils.two_phase_commit.decision_log import DecisionLog

# An order's number is its index in the queue's log. Customers still have the numbers of the orders that are newer than
# the backup, and may quote one in a bank transfer. The restored log skips this many indexes, so that none is reused.
SKIPPED_INDEXES: Final = 100_000


class _Snapshot(NamedTuple):
    state: bytes
    log_index: int


def check(path: Path, identities: Sequence[Any] = ()) -> archive.Manifest:
    """Raises ShopError or OSError unless this program could restore the backup, and then read all of it."""
    _prepare(path, identities)
    return contents.verify(path, identities)


def read_keys(path: Path, identities: Sequence[Any] = ()) -> dict[str, bytes]:
    """Verifies the archive, and returns the shop's keys by file name. Raises InvalidInputError or OSError."""
    contents.check_parts(path, identities)
    with archive.reading(path, identities) as (_, parts):
        return {Path(name).name: b"".join(pieces) for name, pieces in parts if name in KEYS}


def restore(path: Path, target: Target, identities: Sequence[Any] = ()) -> Restored:
    """Raises ShopError or OSError, and then leaves no shop behind."""
    restored, queue = _prepare(path, identities)
    manifest = restored.manifest
    backup_id = manifest.created_at.isoformat()
    if target.finish_interrupted(backup_id):
        restored.without_volume = target.without_volume(manifest.journals)
        return restored
    is_repeated = target.is_unfinished()
    with target.claimed(manifest.sample_books, backup_id, contents.added_participants(manifest)) as database_url:
        restored.without_volume = target.without_volume(manifest.journals)
        try:
            with _refusing_unreadable(path):
                writing = _restore(
                    path,
                    target,
                    database_url,
                    identities,
                    queue=queue,
                    is_live=restored.is_live,
                    is_repeated=is_repeated,
                )
                asyncio.run(writing)
        except StorageFullError as error:
            raise RefusedError(str(error)) from error
    return restored


def restore_records(
    path: Path, data_directory: Path, database_url: str, identities: Sequence[Any] = ()
) -> dict[str, int]:
    """Loads the rows that a running shop lacks or has in an older state, and counts them. Raises ShopError."""
    # A program that cannot read the backup's queue cannot read its rows either.
    _prepare(path, identities)

    async def load() -> dict[str, int]:
        counts: dict[str, int] = {}
        async with tables.connect(database_url) as postgres:
            await tables.create(postgres)
            with archive.reading(path, identities) as (manifest, parts):
                for name, pieces in parts:
                    if name == ORDER_ID_KEY and b"".join(pieces) != (data_directory / name).read_bytes():
                        raise RefusedError(f"{path} is a backup of another shop")
                    if name in manifest.tables:
                        counts[name] = await tables.load(postgres, name, manifest.tables[name], pieces)
            await tables.commit(postgres)
        return counts

    return asyncio.run(load())


def _prepare(path: Path, identities: Sequence[Any]) -> tuple[Restored, _Snapshot]:
    """Returns the report and the new queue's snapshot, and writes nothing. Raises ShopError or OSError.

    Only the queue's state tells whether the backup was made with the shop, so it is read before anything is written.
    """
    state = b""

    def keep_queue(_manifest: archive.Manifest, name: str, pieces: Iterator[bytes]) -> None:
        nonlocal state
        if name == ORDER_QUEUE:
            state = contents.joined(pieces)

    # `verify` would also refuse a bad row of payment, which can rebuild its journal. The owner may have no other file.
    manifest = contents.check_parts(path, identities, keep_queue)
    restored = Restored(manifest)
    try:
        with _refusing_unreadable(path):
            state, index = restored_queue(state, manifest.clusters[ORDER_QUEUE].index, restored)
    except msgspec.DecodeError as error:
        raise contents.undecodable(path, {ORDER_QUEUE: bugs.describe(error)}) from error
    return restored, _Snapshot(state, index)


@contextlib.contextmanager
def _refusing_unreadable(path: Path) -> Iterator[None]:
    try:
        yield
    except ForeignFormatError as error:
        raise RefusedError(f"{path} cannot be restored, because {error.cause}") from None
    except FormatTooNewError as error:
        raise InvalidInputError(f"{path} has {error.what} of format {error.version}: use a later version") from None


async def _restore(
    path: Path,
    target: Target,
    database_url: str,
    identities: Sequence[Any],
    *,
    queue: _Snapshot,
    is_live: bool,
    is_repeated: bool,
) -> None:
    has_a_shop = RefusedError("PostgreSQL has the orders or covers of a shop, and a restore never overwrites a shop")
    async with tables.connect(database_url) as postgres:
        # A killed restore may have committed its rows.
        if (has_rows := await tables.create(postgres)) and not is_repeated:
            raise has_a_shop
        with archive.reading(path, identities) as (manifest, parts):
            if has_rows and not manifest.tables:
                raise has_a_shop
            for name, pieces in parts:
                if name == DB_NODE:
                    database = restored_database(contents.joined(pieces), is_live=is_live)
                    _write_cluster(target, name, _Snapshot(database, manifest.clusters[name].index), manifest)
                elif name == ORDER_QUEUE:
                    _write_cluster(target, name, queue, manifest)
                elif name == ORDER_EXECUTOR:
                    decisions = b"".join(pieces)
                    # Find out now if the nodes could not read the snapshot.
                    DecisionLog().restore(decisions)
                    _write_cluster(target, name, _Snapshot(decisions, manifest.clusters[name].index), manifest)
                elif name in manifest.tables and has_rows:
                    if not await _has_exactly(postgres, name, manifest.tables[name], pieces):
                        raise has_a_shop
                elif name in manifest.tables:
                    await tables.load(postgres, name, manifest.tables[name], pieces)
                elif name in (*manifest.journals, *KEYS, BACK_OFFICE):
                    # A journal's part has the name of its directory.
                    file = target.directory / name / manifest.journals.get(name, "")
                    file.parent.mkdir(exist_ok=True, mode=0o700)
                    create_file(file, pieces, overwrite=True)
                    sync_directory(file.parent)
        # A shop without orders may have used this PostgreSQL, and its marks would stop the restored one.
        await postgres.execute(SQL("DROP TABLE IF EXISTS {}").format(Identifier(marks_store.TABLE)))
        await tables.commit(postgres)


async def _has_exactly(
    postgres: tables.Connection, name: str, table: archive.ArchivedTable, pieces: Iterable[bytes]
) -> bool:
    """Compares a table with the backup's rows, without changing it."""

    async def digest() -> int:
        total = 0

        def add(row: memoryview) -> None:
            nonlocal total
            total += int.from_bytes(hashlib.sha256(row).digest())

        await tables.dump(postgres, name, table, add)
        return total

    found = await digest()
    # The temporary table hides the real one. Both are dumped by this server, so equal rows have the same text.
    await postgres.execute(
        SQL("CREATE TEMP TABLE {0} (LIKE {0} INCLUDING ALL) ON COMMIT DROP").format(Identifier(name))
    )
    await tables.load(postgres, name, table, pieces)
    return await digest() == found


def _write_cluster(target: Target, cluster: str, snapshot: _Snapshot, manifest: archive.Manifest) -> None:
    """Gives every node the same snapshot. It has no configuration, so the peers come from the nodes' settings."""
    state, index = snapshot
    term = manifest.clusters[cluster].term
    # The restored log diverges from the original one, whose disks may still turn up.
    founding_id = random.randint(1, FOUNDING_ID_MAX)
    for node in target.nodes(cluster):
        with contextlib.closing(
            FileStorage(target.directory / node / "raft", cluster_id=cluster, node_id=node)
        ) as disk:
            disk.open()
            disk.save_snapshot(RaftSnapshot(index, term, b"", state, founding_id))
            # The first leader gets a higher term, so its epoch fences every attempt that the participants have seen.
            disk.begin_log(LogBase(index, term), HardState(term), ())


def restored_database(state: bytes, *, is_live: bool) -> bytes:
    """Returns the snapshot with which the new shop's database starts.

    The back office's sessions and login link end, because they may have ended since the backup. A live shop waits until
    its owner has caught up with what happened since.
    """
    machine = DatabaseMachine()
    machine.restore(state)
    entries = machine.keyspace.stored
    writes: dict[str, int | str] = {key: "" for key in entries if key.startswith(OFFICE_TOKENS_PREFIX)}
    settings = {key: entry.value for key, entry in entries.items() if key.startswith(stored.PREFIX)}
    if is_live or stored.may_be_live(settings):
        writes |= stored.after_loss(settings.get(stored.HEADER_KEY))
    for key, value in writes.items():
        machine.keyspace.write(key, value, None)
    return machine.snapshot() if writes else state


def restored_queue(state: bytes, index: int, restored: Restored) -> tuple[bytes, int]:
    """Returns the snapshot and the log index with which the new shop's queue starts, and fills in `restored`."""
    extension = load_extension("backup", Extension)()
    machine, index = extension.restored_machine(state, index, restored)
    restored.is_live = machine.is_live
    # The new clusters have founding ids, which release 1.0 cannot read. An earlier release restores the backup itself.
    machine.apply(index + 1, machine.activation(NEWEST_LEVEL))
    encode = machine.capture()
    return encode(), index + SKIPPED_INDEXES
