"""Writes a backup of a running shop, and removes old backups."""

import asyncio
import bisect
import contextlib
import functools
import glob
import itertools
import sqlite3
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import IO, Any, Final

from bookstore.backup import archive, report, tables
from bookstore.backup.cut import find_leader, take_cut
from bookstore.backup.downloads import download_all
from bookstore.backup.turn import keep_turn, take_turn
from bookstore.shop.checks import health
from bookstore.shop.checks.dates import SKEW
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError, UnavailableError
from utils.identity.permissions import ORDER_EXECUTOR, ORDER_QUEUE
from utils.pb.backup_pb2_grpc import BackupServiceStub
from utils.rpc.channel import Channel
from utils.rpc.cluster import ClusterChannel
from utils.witnesses import fingerprint

# These files are copied from the data directory. A part has the name of its file.
ORDER_ID_KEY: Final = "secrets/order_id_key"
KEYS: Final = (ORDER_ID_KEY, "secrets/fraud_key")
BACK_OFFICE: Final = "back_office/back_office.sqlite"
ATTEMPTS: Final = 4
# The orders that waited for a failed attempt run during this time, so no order waits for two attempts.
RETRY_AFTER_S: Final = 3.0
_LEADER_TIMEOUT_S: Final = 60.0
_STAMP: Final = "%Y%m%dT%H%M%SZ"
_STAMP_PATTERN: Final = f"{'[0-9]' * 8}T{'[0-9]' * 6}Z"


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


def back_up(
    source: Source, path: Path, recipients: Sequence[Any] = (), *, is_dated: bool = False, shop: Shop | None = None
) -> Backup:
    """Replaces the file atomically. Raises ShopError or OSError, and the file is then unchanged.

    With `is_dated`, or if the existing file may have orders that PostgreSQL has lost, the time is added to the file's
    name. `recipients` are the public keys to encrypt for. `shop` is a connection to the queue that stays open.
    """
    if shop is None:
        with Shop(queue_nodes=source.addresses[ORDER_QUEUE]) as own:
            return back_up(source, path, recipients, is_dated=is_dated, shop=own)
    partial = path.with_name(f"{path.name}.partial")
    # A backup of a shop that has lost data, or with the wrong key, would replace the good ones.
    key = fingerprint((source.data_directory / ORDER_ID_KEY).read_text())
    shop.require_intact(key, fresh=True, timeout_s=_LEADER_TIMEOUT_S)
    # This call waits for a leader by itself, so it is not repeated.
    status = health.check_archive(shop)
    if is_dated or (status.missing and path.is_file()):
        path = _dated(path, datetime.now(UTC))
    with archive.replacing(path, partial) as file:
        for attempt in range(1, ATTEMPTS + 1):
            is_loss_new = False
            try:
                # PostgreSQL may have failed over. The backup must have the rows that the queue then writes again, and
                # must not replace a file that has the others.
                if is_loss_new := attempt > 1 and health.check_archive(shop).missing > status.missing:
                    raise UnavailableError("PostgreSQL lost orders during the backup: run the command again")
                _run_to_its_end(shop, functools.partial(_write, source, file, recipients))
                break
            except ShopError as error:
                if attempt == ATTEMPTS or is_loss_new or error.code in ("permission_denied", "unimplemented"):
                    raise
            file.seek(0)
            file.truncate()
            time.sleep(RETRY_AFTER_S)
    try:
        report.record_backup(shop, status.recorded_up_to, path.absolute())
    except ShopError as error:
        return Backup(path, status.missing, str(error))
    return Backup(path, status.missing)


def dated_backups(path: Path) -> list[Path]:
    """Returns the files that `back_up` wrote for `path` with `is_dated`, oldest first, without `future_backups`."""
    return _split_by_date(path)[0]


def future_backups(path: Path) -> list[Path]:
    """Returns the files whose age is unknown, because the clock was ahead when they were written, or is behind now."""
    return _split_by_date(path)[1]


def _split_by_date(path: Path) -> tuple[list[Path], list[Path]]:
    files = sorted(path.parent.glob(f"{glob.escape(path.stem)}-{_STAMP_PATTERN}{glob.escape(path.suffix)}"))
    count = bisect.bisect(files, _dated(path, datetime.now(UTC) + SKEW))
    return files[:count], files[count:]


def _dated(path: Path, moment: datetime) -> Path:
    return path.with_stem(f"{path.stem}-{moment.strftime(_STAMP)}")


def is_newest_encrypted(path: Path, *, is_dated: bool) -> bool:
    """Returns whether the last file that `back_up` wrote for `path` is encrypted. Raises OSError."""
    # Either of these two may be the last one.
    newest = dated_backups(path)[-1:] + future_backups(path)[-1:] if is_dated else [path]
    return any(file.is_file() and archive.is_encrypted(file) for file in newest)


def remove_old(path: Path, keep: int, newest: Path, at_most: int | None = None) -> list[Path]:
    """Removes dated backups until `keep` are left or `at_most` are removed, oldest first, and returns them.

    `newest` stays even if the clock was set back. `future_backups` are neither counted nor removed.
    """
    others = [other for other in dated_backups(path) if other != newest]
    old = others[: max(0, len(others) + 1 - keep)][:at_most]
    for file in old:
        file.unlink()
    return old


def _run_to_its_end(shop: Shop, call: Callable[[], Awaitable[None]]) -> None:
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


async def _write(source: Source, file: IO[bytes], recipients: Sequence[Any]) -> None:
    async with contextlib.AsyncExitStack() as stack:
        for address in itertools.chain(*source.addresses.values()):
            # The channels below share these connections, so that no handshake delays a redirect or the queue's pause.
            channel = await stack.enter_async_context(contextlib.aclosing(Channel(address)))
            channel.ping()
        postgres = await stack.enter_async_context(tables.connect(source.database_url))
        await take_turn(postgres)
        files = _read_files(source.data_directory)
        stubs: dict[str, BackupServiceStub] = {}
        for name, nodes in source.addresses.items():
            cluster = await stack.enter_async_context(contextlib.aclosing(ClusterChannel(nodes)))
            stubs[name] = BackupServiceStub(cluster)
        # The queue's first capture begins the pause, and finds its leader before that.
        clusters = [name for name, nodes in source.addresses.items() if len(nodes) > 1 and name != ORDER_QUEUE]
        await asyncio.gather(*(find_leader(stubs[name]) for name in clusters))
        cut = await take_cut(stubs, postgres)
        manifest = archive.Manifest(
            created_at=datetime.now(UTC),
            sample_books=source.sample_books,
            clusters={name: archive.Position(c.index, c.term) for name, c in cut.captures.items() if c.index},
            journals={name: c.file_name for name, c in cut.captures.items() if c.file_name},
            tables=cut.tables,
        )
        writer = stack.enter_context(archive.writing(file, manifest, recipients))
        for name, data in {**files, ORDER_EXECUTOR: cut.decisions}.items():
            writer.add(name, data)
        captures = {name: capture for name, capture in cut.captures.items() if name != ORDER_EXECUTOR}
        await download_all(stubs, captures, writer.add, functools.partial(keep_turn, postgres))
        for name, table in cut.tables.items():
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
