"""Writes a backup of a running shop."""

import asyncio
import contextlib
import functools
import sqlite3
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import IO, Any, Final

import pyrage

from bookstore.backup import archive, contents, ownership, report, tables
from bookstore.backup.concurrency import concurrently
from bookstore.backup.connections import Connections
from bookstore.backup.contents import BACK_OFFICE, KEYS
from bookstore.backup.cut import find_leader, take_cut
from bookstore.backup.downloads import download_all, release
from bookstore.backup.ownership import Ownership
from bookstore.backup.report import FileInTheWayError, NotReadBackError
from bookstore.backup.series import dated
from bookstore.backup.turn import keep_turn, take_turn
from bookstore.connection import ClusterConnection
from bookstore.errors import InvalidInputError, ShopError, UnavailableError
from bookstore.operation import order_archive
from utils.identity.permissions import ORDER_EXECUTOR, ORDER_QUEUE

ATTEMPTS: Final = 4
# The orders that waited for a failed attempt run during this time, so no order waits for two attempts.
RETRY_AFTER_S: Final = 3.0
_LEADER_TIMEOUT_S: Final = 60.0
_REMEDY: Final = "choose another name, or move that file away"


@dataclass(frozen=True)
class Source:
    """A running shop. `addresses` has the nodes of the three clusters and of each participant, by name."""

    data_directory: Path
    addresses: Mapping[str, Sequence[str]]
    database_url: str = field(repr=False)
    sample_books: str


@dataclass(frozen=True)
class Backup:
    path: Path
    # The number of old orders that PostgreSQL has lost. Only an earlier backup has them.
    missing_orders: int
    # Why the shop could not be told about this backup, or "".
    not_recorded: str = ""
    # The new name of the file that was at `path`, if it may be another shop's.
    set_aside: Path | None = None


def back_up(
    source: Source,
    path: Path,
    recipients: Sequence[Any] = (),
    *,
    is_dated: bool = False,
    shop: ClusterConnection | None = None,
) -> Backup:
    """Replaces the file atomically, once the new one has been read back. Raises ShopError or OSError otherwise.

    Only this shop's backup is replaced. An encrypted file whose shop is unknown is kept under another name, and any
    other file is a reason to refuse.

    With `is_dated`, or if the existing file may have orders that PostgreSQL has lost, the time is added to the file's
    name. `recipients` are the public keys to encrypt for. `shop` is a connection to the queue that stays open.
    """
    if shop is None:
        with ClusterConnection(queue_nodes=source.addresses[ORDER_QUEUE]) as own:
            return back_up(source, path, recipients, is_dated=is_dated, shop=own)
    # The shop lacks the owner's secret key, so it reads the file back with one that exists only during this call.
    own_key = pyrage.x25519.Identity.generate()
    if recipients:
        recipients = [*recipients, own_key.to_public(), ownership.label(ownership.shop_id(source.data_directory))]
    with _connecting(source, shop) as connections:
        write = functools.partial(_write, source, connections, recipients)
        return _check_and_write(source, path, write, own_key, is_dated=is_dated, shop=shop)


@contextlib.contextmanager
def _connecting(source: Source, shop: ClusterConnection) -> Iterator[Connections]:
    connections = shop.run(Connections.open, source.addresses, source.database_url, shop.backups)
    try:
        yield connections
    finally:
        shop.run(connections.close)


def _check_and_write(
    source: Source,
    path: Path,
    write: Callable[[IO[bytes]], Awaitable[None]],
    own_key: Any,
    *,
    is_dated: bool,
    shop: ClusterConnection,
) -> Backup:
    partial = path.with_name(f"{path.name}.partial")
    # A backup of a shop that has lost data, or with the wrong key, would replace the good ones.
    shop_id = ownership.shop_id(source.data_directory)
    shop.require_intact(shop_id, fresh=True, timeout_s=_LEADER_TIMEOUT_S)
    # This call waits for a leader by itself, so it is not repeated.
    status = order_archive.check_archive(shop)
    if is_dated or (status.missing and path.is_file()):
        path = dated(path, datetime.now(UTC))
    with archive.replacing(path, partial) as file:
        set_aside = _check_replaceable(path, shop_id)
        for attempt in range(1, ATTEMPTS + 1):
            is_loss_new = False
            try:
                # PostgreSQL may have failed over. The backup must have the rows that the queue then writes again, and
                # must not replace a file that has the others.
                if is_loss_new := attempt > 1 and order_archive.check_archive(shop).missing > status.missing:
                    raise UnavailableError("PostgreSQL lost orders during the backup: run the command again")
                _run_to_its_end(shop, functools.partial(write, file))
                break
            except ShopError as error:
                if attempt == ATTEMPTS or is_loss_new or error.code in ("permission_denied", "unimplemented"):
                    raise
            file.seek(0)
            file.truncate()
            time.sleep(RETRY_AFTER_S)
        file.flush()
        _read_back(partial, own_key)
        if set_aside:
            path.rename(set_aside)
    try:
        report.record_backup(shop, status, path.absolute())
    except ShopError as error:
        return Backup(path, status.missing, str(error), set_aside)
    return Backup(path, status.missing, set_aside=set_aside)


def _read_back(path: Path, key: Any) -> None:
    try:
        contents.verify(path, [key])
    except InvalidInputError as error:
        raise NotReadBackError(f"it could not be read back, because {error}") from error


def _check_replaceable(path: Path, shop_id: str) -> Path | None:
    """Returns the name under which the existing file must be kept, if any. Raises RefusedError or OSError."""
    # A script may have created the file with mktemp.
    if not path.exists() or not path.stat().st_size:
        return None
    match ownership.owner_of(path, shop_id):
        case Ownership.THIS_SHOP:
            return None
        case Ownership.OTHER_SHOP:
            raise FileInTheWayError(f"{path} is a backup of another shop: {_REMEDY}")
        case Ownership.NOT_A_BACKUP:
            raise FileInTheWayError(f"{path} exists, and is not a backup: {_REMEDY}")
        case Ownership.UNKNOWN:
            # A refusal would stop the nightly backup of a shop that has just been upgraded.
            moment = datetime.fromtimestamp(path.stat().st_mtime, UTC)
            while dated(path, moment).exists():
                moment += timedelta(seconds=1)
            return dated(path, moment)


def _run_to_its_end(shop: ClusterConnection, call: Callable[[], Awaitable[None]]) -> None:
    """Like `shop.run`, but Ctrl-C also stops the call, which would otherwise keep writing to a closed file."""
    tasks: list[Any] = []

    async def run() -> None:
        tasks.append(asyncio.current_task())
        await call()

    async def cancel() -> None:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    try:
        shop.run(run)
    except KeyboardInterrupt:
        shop.run(cancel)
        raise


async def _write(source: Source, connections: Connections, recipients: Sequence[Any], file: IO[bytes]) -> None:
    stubs = connections.stubs
    async with connections.postgres() as postgres:
        await take_turn(postgres)
        files = _read_files(source.data_directory)
        # The checks have found the queue's leader. A capture would pause it.
        clusters = [name for name, nodes in source.addresses.items() if len(nodes) > 1 and name != ORDER_QUEUE]
        await concurrently(*(find_leader(stubs[name]) for name in clusters))
        cut = await take_cut(stubs, postgres)
        manifest = archive.Manifest(
            created_at=datetime.now(UTC),
            sample_books=source.sample_books,
            clusters={name: archive.Position(c.index, c.term) for name, c in cut.captures.items() if c.index},
            journals={name: c.file_name for name, c in cut.captures.items() if c.file_name},
            tables=cut.tables,
        )
        with archive.writing(file, manifest, recipients) as writer:
            for name, data in {**files, ORDER_EXECUTOR: cut.decisions}.items():
                writer.add(name, data)
            captures = {name: capture for name, capture in cut.captures.items() if name != ORDER_EXECUTOR}
            sizes = await download_all(stubs, captures, writer.add, functools.partial(keep_turn, postgres))
            sizes[ORDER_EXECUTOR] = len(cut.decisions)
            releases = (release(stubs[name], capture, sizes[name]) for name, capture in cut.captures.items())
            await concurrently(_dump_tables(postgres, cut.tables, writer), *releases)


async def _dump_tables(
    postgres: tables.Connection, described: Mapping[str, archive.ArchivedTable], writer: archive.ArchiveWriter
) -> None:
    for name, table in described.items():
        await tables.dump(postgres, name, table, functools.partial(writer.add, name))


def _read_files(data_directory: Path) -> dict[str, bytes]:
    files = {name: (data_directory / name).read_bytes() for name in KEYS}
    if (path := data_directory / BACK_OFFICE).exists():
        try:
            with (
                contextlib.closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as database,
                contextlib.closing(sqlite3.connect(":memory:")) as copy,
            ):
                # Reading first waits for a writer with a timeout. The copy alone would wait for ever.
                database.executescript("BEGIN; SELECT count(*) FROM sqlite_schema;")
                database.backup(copy)
                # A restore must not revive a session or a login link that has ended since.
                copy.executescript("DELETE FROM tokens; VACUUM;")
                files[BACK_OFFICE] = copy.serialize()
        except sqlite3.Error as error:
            raise UnavailableError(f"{path} cannot be read: {error}") from error
    return files
