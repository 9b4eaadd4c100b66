"""Makes a new shop from a backup, or puts a backup's order records and covers into a running shop."""

import asyncio
import contextlib
import hashlib
import random
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace
from psycopg.sql import SQL, Identifier

from bookstore.backup import archive, tables
from bookstore.backup.create import BACK_OFFICE, KEYS
from bookstore.backup.ownership import ORDER_ID_KEY
from bookstore.backup.target import Target
from bookstore.errors import InvalidInputError, RefusedError
from bookstore.launcher import participants
from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.rules.billing.bill_rules import new_bill
from bookstore.shop.rules.billing.bill_steps import BillStep, StepKind, next_step
from bookstore.shop.rules.changes.mail_changes import FinishMail
from bookstore.shop.rules.record.mail import MailState
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import DatabaseMachine
from order_queue.witnesses import marks_store
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.db_client.keys import OFFICE_TOKENS_PREFIX
from utils.domain.order_result import OrderState
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.raft.core.founding import FOUNDING_ID_MAX
from utils.raft.core.messages import LogBase, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import FileStorage
from utils.settings import stored
from utils.storage.durable_files import create_file, sync_directory
from utils.storage.format_levels import NEWEST_LEVEL, Stored, version_at
from utils.storage.formats import FormatTooNewError
from utils.two_phase_commit.decision_log import DecisionLog

# An order's number is its index in the queue's log. Customers still have the numbers of the orders that are newer than
# the backup, and may quote one in a bank transfer. The restored log skips this many indexes, so that none is reused.
SKIPPED_INDEXES: Final = 100_000
_HEADER_BYTES: Final = 100
_SQLITE_USER_VERSION: Final = slice(60, 64)
# By the name of a backup's part. The queue's version is the shop's level, so it also covers settings and book details.
_NEWEST_VERSIONS: Final = {
    ORDER_QUEUE: NEWEST_LEVEL,
    DB_NODE: version_at(NEWEST_LEVEL, Stored.DATABASE_SNAPSHOT),
    ORDER_EXECUTOR: version_at(NEWEST_LEVEL, Stored.DECISION_LOG),
    PAYMENT: version_at(NEWEST_LEVEL, Stored.PAYMENT_JOURNAL),
    BACK_OFFICE: version_at(NEWEST_LEVEL, Stored.BACK_OFFICE),
    "order_records": version_at(NEWEST_LEVEL, Stored.ORDER_RECORDS),
    "covers": version_at(NEWEST_LEVEL, Stored.COVERS),
}


@dataclass
class Restored:
    manifest: archive.Manifest
    is_live: bool = False
    # The numbers of the orders whose waiting email was dropped.
    dropped_mail: list[str] = field(default_factory=list)
    # The numbers of the card orders that lapse, because the backup does not know their payment pages.
    lapsed: list[str] = field(default_factory=list)
    # The added participants whose journals reached no volume.
    without_volume: list[str] = field(default_factory=list)


def verify(path: Path, identities: Sequence[Any] = ()) -> archive.Manifest:
    """Reads the whole archive, and changes nothing. Raises InvalidInputError or OSError."""
    with archive.reading(path, identities) as (manifest, parts):
        headers = {name: next(pieces, b"")[:_HEADER_BYTES] for name, pieces in parts}
    is_expected = (
        manifest.clusters.keys() == NODE_PREFIXES.keys()
        and all(map(participants.is_valid_name, _added_participants(manifest)))
        and all(name == Path(name).name and name.endswith(".sqlite") for name in manifest.journals.values())
        and headers.keys() - {BACK_OFFICE, *manifest.tables} == {*KEYS, *manifest.clusters, *manifest.journals}
    )
    if not is_expected:
        raise InvalidInputError(f"{path} does not have the parts that this program needs")
    for name, header in headers.items():
        version = manifest.tables[name].schema_version if name in manifest.tables else _version_in(header)
        if name in _NEWEST_VERSIONS and version > _NEWEST_VERSIONS[name]:
            raise InvalidInputError(f"{path} has {name} of format {version}: use a later version")
    return manifest


def _added_participants(manifest: archive.Manifest) -> list[str]:
    return [name for name in manifest.journals if name != PAYMENT]


def _version_in(header: bytes) -> int:
    """Takes the start of an SQLite file or of a snapshot."""
    if header.startswith(b"SQLite format 3\0"):
        return int.from_bytes(header[_SQLITE_USER_VERSION])
    return int.from_bytes(header[:1])


def read_keys(path: Path, identities: Sequence[Any] = ()) -> dict[str, bytes]:
    """Verifies the archive, and returns the shop's keys by file name. Raises InvalidInputError or OSError."""
    verify(path, identities)
    with archive.reading(path, identities) as (_, parts):
        return {Path(name).name: b"".join(pieces) for name, pieces in parts if name in KEYS}


def restore(path: Path, target: Target, identities: Sequence[Any] = ()) -> Restored:
    """Raises ShopError or OSError, and then leaves no shop behind."""
    manifest = verify(path, identities)
    backup_id = manifest.created_at.isoformat()
    if target.finish_interrupted(backup_id):
        return _describe(path, target, identities)
    is_repeated = target.is_unfinished()
    with target.claimed(manifest.sample_books, backup_id, _added_participants(manifest)) as database_url:
        try:
            return asyncio.run(_restore(path, target, database_url, identities, is_repeated=is_repeated))
        except FormatTooNewError as error:
            raise InvalidInputError(f"{path} has {error.what} of format {error.version}: use a later version") from None
        except StorageFullError as error:
            raise RefusedError(str(error)) from error


def restore_records(
    path: Path, data_directory: Path, database_url: str, identities: Sequence[Any] = ()
) -> dict[str, int]:
    """Loads the rows that a running shop lacks or has in an older state, and counts them. Raises ShopError."""
    verify(path, identities)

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


def _describe(path: Path, target: Target, identities: Sequence[Any]) -> Restored:
    """Returns what a restore of this backup has done, and writes nothing."""
    with archive.reading(path, identities) as (manifest, parts):
        restored = Restored(manifest, without_volume=target.without_volume(manifest.journals))
        for name, pieces in parts:
            if name == ORDER_QUEUE:
                restored_queue(b"".join(pieces), manifest.clusters[name].index, restored)
    return restored


async def _restore(
    path: Path, target: Target, database_url: str, identities: Sequence[Any], *, is_repeated: bool
) -> Restored:
    has_a_shop = RefusedError("PostgreSQL has the orders or covers of a shop, and a restore never overwrites a shop")
    async with tables.connect(database_url) as postgres:
        # A killed restore may have committed its rows.
        if (has_rows := await tables.create(postgres)) and not is_repeated:
            raise has_a_shop
        with archive.reading(path, identities) as (manifest, parts):
            if has_rows and not manifest.tables:
                raise has_a_shop
            restored = Restored(manifest, without_volume=target.without_volume(manifest.journals))
            for name, pieces in parts:
                if name == DB_NODE:
                    database = b"".join(pieces)
                elif name in manifest.clusters:
                    _write_cluster(target, name, b"".join(pieces), restored)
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
        # The database comes last, because the queue knows whether the shop is live.
        _write_cluster(target, DB_NODE, database, restored)
        # A shop without orders may have used this PostgreSQL, and its marks would stop the restored one.
        await postgres.execute(SQL("DROP TABLE IF EXISTS {}").format(Identifier(marks_store.TABLE)))
        await tables.commit(postgres)
    return restored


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


def _write_cluster(target: Target, cluster: str, state: bytes, restored: Restored) -> None:
    """Gives every node the same snapshot. It has no configuration, so the peers come from the nodes' settings."""
    position = restored.manifest.clusters[cluster]
    index, term = position.index, position.term
    if cluster == ORDER_QUEUE:
        state, index = restored_queue(state, index, restored)
    elif cluster == DB_NODE:
        state = restored_database(state, is_live=restored.is_live)
    else:
        # Find out now if the nodes could not read the snapshot.
        DecisionLog().restore(state)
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
    """Returns the snapshot and the log index with which the new shop's queue starts, and fills in `restored`.

    After the backup, the old shop may have opened a payment page for each card order that had none. A second page
    would let the customer pay twice, so those orders lapse.
    """
    machine = ShopMachine()
    machine.restore(state)
    machine.queue.restore([_lapsing(record, restored) for record in machine.queue.snapshot()])
    machine.rewrite_completed(lambda record: _lapsing(record, restored))
    restored.lapsed.sort()
    restored.is_live = machine.is_live
    # A counter would repeat if the same backup were restored twice, so the series is named after the time.
    machine.ledger.series = f"{datetime.now(UTC):%y%m%d%H%M%S}"
    index = _drop_waiting_mail(machine, index, restored)
    # The new clusters have founding ids, which release 1.0 cannot read. An earlier release restores the backup itself.
    machine.apply(index + 1, log_format.activation(NEWEST_LEVEL))
    encode = machine.capture()
    return encode(), index + SKIPPED_INDEXES


def _lapsing(record: ShopRecord, restored: Restored) -> ShopRecord:
    """Makes a card order without a payment page overdue. The executors then close its bill, and return its copies.

    A pending order cannot simply be rejected, because its commit may be decided.
    """
    order = record.order
    if order is None or order.terms is None:
        return record
    bill = new_bill(order) if record.state is OrderState.PENDING else record.bill
    if bill is None or next_step(bill) != BillStep(StepKind.OPEN):
        return record
    restored.lapsed.append(record.number)
    # The email about a lapsed order says that the customer was not charged, which may be wrong here.
    order = replace(order, terms=replace(order.terms, due_at_ms=order.accepted_at_ms), notify=False)
    return replace(record, order=order, bill=record.bill and replace(bill, due_at_ms=order.accepted_at_ms))


def _drop_waiting_mail(machine: ShopMachine, index: int, restored: Restored) -> int:
    """The shop went on after the backup and sent these messages, so they would arrive twice. Returns the new index."""
    while waiting := list(machine.work.mails()):
        for order_id, number in waiting:
            index += 1
            command = commands.ChangeOrder(order_id, FinishMail(number, MailState.SKIPPED))
            result = machine.apply(index, log_format.encode(command))
            assert isinstance(result, commands.Changed)
            restored.dropped_mail.append(result.record.number)
    restored.dropped_mail = sorted(set(restored.dropped_mail))
    return index
