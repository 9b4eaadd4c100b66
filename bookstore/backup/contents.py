"""The parts of a backup, and the checks that this program can read them.

A restore needs `check_parts`. A new backup and `restore --check` need `verify`, which also decodes what a restored shop
would. It holds one store at a time, in its encoded form, so it needs far less memory than a restore.
"""

import contextlib
import io
import itertools
import sqlite3
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from bookstore.backup import archive
from bookstore.backup.ownership import ORDER_ID_KEY
from bookstore.errors import InvalidInputError
from bookstore.launcher import participants
from bookstore.operation import extension
from db_node.database_machine import DatabaseMachine
from payment.payment_machine import decoded_rows
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE
from utils.observe import bugs
from utils.storage.format_levels import NEWEST_LEVEL, Stored, version_at
from utils.two_phase_commit.decision_log import DecisionLog

# These files are copied from the data directory. A part has the name of its file.
KEYS: Final = (ORDER_ID_KEY, "secrets/fraud_key")
BACK_OFFICE: Final = "back_office/back_office.sqlite"
# A single process's journal grows for ever. SQLite needs all of it in memory, and twice, because a temporary file would
# put unencrypted data on the backup's disk. The containers that make backups have 1,024 MiB.
SQLITE_BYTES_MAX: Final = 320 * 1024 * 1024
_HEADER_BYTES: Final = 100
_SQLITE_JOURNAL_MODE: Final = slice(18, 20)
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

# Gets the manifest, a part's name and its pieces.
PartReader = Callable[[archive.Manifest, str, Iterator[bytes]], None]


class _UndecodableError(Exception):
    """Its message quotes none of the data."""


def check_parts(path: Path, identities: Sequence[Any], read: PartReader | None = None) -> archive.Manifest:
    """Checks that the archive is undamaged, and has every part in a known format. Raises InvalidInputError or OSError.

    `read` gets each part before those checks are complete.
    """
    headers: dict[str, bytes] = {}
    with archive.reading(path, identities) as (manifest, parts):
        for name, pieces in parts:
            first = next(pieces, b"")
            headers[name] = first[:_HEADER_BYTES]
            if read:
                read(manifest, name, itertools.chain([first], pieces))
    is_expected = (
        manifest.clusters.keys() == NODE_PREFIXES.keys()
        and all(map(participants.is_valid_name, added_participants(manifest)))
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


def verify(path: Path, identities: Sequence[Any] = ()) -> archive.Manifest:
    """Checks and decodes the whole archive, and changes nothing. Raises InvalidInputError or OSError."""
    causes: dict[str, str] = {}

    def decode(manifest: archive.Manifest, name: str, pieces: Iterator[bytes]) -> None:
        try:
            _decode_part(manifest, name, pieces)
        except _UndecodableError as error:
            causes[name] = str(error)

    # A damaged file or a later format cannot be decoded either, so those causes are reported first.
    manifest = check_parts(path, identities, decode)
    if causes:
        raise undecodable(path, causes)
    return manifest


def undecodable(path: Path, causes: Mapping[str, str]) -> InvalidInputError:
    """`causes` are by the name of a part."""
    problems = (f"data of {name} that cannot be decoded: {cause}" for name, cause in causes.items())
    return InvalidInputError(f"{path} has {'; and '.join(problems)}")


def added_participants(manifest: archive.Manifest) -> list[str]:
    return [name for name in manifest.journals if name != PAYMENT]


def joined(pieces: Iterable[bytes]) -> bytes:
    """Needs half the memory of `bytes.join`, which first collects all pieces."""
    buffer = io.BytesIO()
    buffer.writelines(pieces)
    return buffer.getvalue()


def _version_in(header: bytes) -> int:
    """Takes the start of an SQLite file or of a snapshot."""
    if header.startswith(b"SQLite format 3\0"):
        return int.from_bytes(header[_SQLITE_USER_VERSION])
    return int.from_bytes(header[:1])


def _decode_part(manifest: archive.Manifest, name: str, pieces: Iterator[bytes]) -> None:
    if name in NODE_PREFIXES:
        _decode_snapshot(name, joined(pieces))
    elif name in manifest.tables:
        _check_rows(manifest.tables[name], pieces)
    elif name in (*manifest.journals, BACK_OFFICE):
        _decode_sqlite_file(name, pieces)


def _decode_snapshot(cluster: str, snapshot: bytes) -> None:
    queue_machine = extension.installed().queue_machine
    machine = {ORDER_QUEUE: queue_machine, DB_NODE: DatabaseMachine, ORDER_EXECUTOR: DecisionLog}[cluster]()
    with _decoding():
        machine.check_snapshot(snapshot)


def _check_rows(table: archive.ArchivedTable, pieces: Iterator[bytes]) -> None:
    """PostgreSQL has printed each value from its column's type. COPY escapes the separators within a value."""
    rows = separators = 0
    for piece in pieces:
        rows += piece.count(b"\n")
        separators += piece.count(b"\t")
    if rows + separators != rows * len(table.columns):
        raise _UndecodableError(f"its rows do not have the table's {len(table.columns)} columns")


def _decode_sqlite_file(name: str, pieces: Iterator[bytes]) -> None:
    file = bytearray()
    for piece in pieces:
        file += piece
        if len(file) > SQLITE_BYTES_MAX:
            print(f"The data of {name} is too large to decode here, so only its checksum is verified.", file=sys.stderr)
            return
    # SQLite opens no file in memory whose header asks for a write-ahead log.
    file[_SQLITE_JOURNAL_MODE] = b"\x01\x01"
    with _decoding(), contextlib.closing(sqlite3.connect(":memory:")) as database:
        database.deserialize(file)
        del file
        # A participant makes the same check when it starts. Only an added one knows the types of its own rows.
        ((verdict,), *_) = database.execute("PRAGMA quick_check(1)").fetchall()
        if verdict != "ok":
            raise sqlite3.DatabaseError(verdict)
        if name == PAYMENT:
            for _row in decoded_rows(database):
                pass


@contextlib.contextmanager
def _decoding() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        # A decoder's own message may quote a customer.
        raise _UndecodableError(bugs.describe(error)) from error
