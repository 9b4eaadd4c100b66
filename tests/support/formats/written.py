"""Encodes the samples with the current code. Results are keyed by golden file name (format plus version)."""

import contextlib
import json
import sqlite3
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, Protocol

import msgspec
import psycopg

from bookstore.shop.extensions.order_queue.log_format import COMMAND as QUEUE_COMMAND
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.shop_state import SNAPSHOT as QUEUE_SNAPSHOT
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import COMMAND, SNAPSHOT as DATABASE_SNAPSHOT, DatabaseMachine
from order_queue.records import record_schema
from payment import journal_format
from payment.payment_machine import COMMAND as PAYMENT_COMMAND, SNAPSHOT as PAYMENT_SNAPSHOT, PaymentMachine
from payment.simulated_gateway import SimulatedGateway
from suggestions import book_writer, cover_store
from tests.support.formats import samples
from tests.support.payment.resource_manager import PaymentCore
from utils.catalogue import details
from utils.db_client.keys import details_key
from utils.etcd.layout import VERSION as ETCD_LAYOUT, Layout
from utils.raft.core.messages import LogBase
from utils.raft.io import log_file, snapshot_file
from utils.raft.io.files import OsFiles
from utils.raft.io.log_file import FileHeader, LogFile
from utils.raft.io.snapshot_file import write_snapshot
from utils.raft.io.storage import LogRecord
from utils.settings import stored
from utils.storage.formats import Format
from utils.two_phase_commit.decision_log import (
    COMMANDS as DECISION_COMMANDS,
    SNAPSHOT as DECISION_SNAPSHOT,
    DecisionLog,
)
from utils.two_phase_commit.watermark import Watermark

GOLDEN: Final = Path(__file__).with_name("golden")
CLUSTER_ID, NODE_ID = "order_queue", "node_1"
_FILES: Final = OsFiles()


class Machine(Protocol):
    def apply(self, index: int, command: bytes) -> Any: ...
    def snapshot(self) -> bytes: ...
    def restore(self, snapshot: bytes) -> None: ...


# COMMANDS and MACHINES each have one entry per replicated log. The key is the prefix of that log's golden file names.
# The values are (command format, sample commands) in COMMANDS, and (snapshot format, state machine) in MACHINES.
COMMANDS: Final[dict[str, tuple[Format[Any], Mapping[str, Any]]]] = {
    "order_queue": (QUEUE_COMMAND, samples.QUEUE_COMMANDS),
    "database": (COMMAND, samples.DATABASE_COMMANDS),
    "decision_log": (DECISION_COMMANDS, {name: (one,) for name, one in samples.DECISION_COMMANDS.items()}),
}
MACHINES: Final[dict[str, tuple[Format[Any], type[Machine] | Any]]] = {
    "order_queue": (QUEUE_SNAPSHOT, ShopMachine),
    "database": (DATABASE_SNAPSHOT, DatabaseMachine),
    "decision_log": (DECISION_SNAPSHOT, DecisionLog),
}
STEPS: Final = {"order_records": record_schema.STEPS, "books": book_writer.STEPS, "covers": cover_store.STEPS}


def applied(name: str, commands: Iterable[bytes]) -> Machine:
    """Returns a state machine that has applied the commands as the first entries of its log."""
    machine: Machine = MACHINES[name][1]()
    for index, command in enumerate(commands, 1):
        machine.apply(index, command)
    return machine


def raft_files(directory: Path) -> tuple[Path, Path]:
    """Writes a Raft snapshot and a two-record log that continues from it. Returns (log path, snapshot path)."""
    snapshot, log = directory / "snapshot-0000000000000002.raft", directory / "log-0000000000000003.raft"
    sample = samples.RAFT_SNAPSHOT_BY_VERSION[snapshot_file.VERSION]
    write_snapshot(_FILES, snapshot, sample, cluster_id=CLUSTER_ID, node_id=NODE_ID)
    header = FileHeader(log_file.VERSION, CLUSTER_ID, NODE_ID, first_sequence=3, base=LogBase(2, 1))
    state = samples.RAFT_HARD_STATE
    first = LogRecord(state.current_term - 1, None, ())
    records = [first, LogRecord(state.current_term, state.voted_for, samples.RAFT_ENTRIES[2:])]
    LogFile.create(_FILES, log, header, [msgspec.msgpack.encode(record) for record in records], space_bytes=16).close()
    return log, snapshot


def payment_journal(directory: Path) -> str:
    """Returns an SQL dump of a payment journal that holds the samples."""
    path = directory / "payment.sqlite"
    core = PaymentCore(SimulatedGateway("", None, 0), path)
    core.records.finish(Watermark(samples.FINISHED_BELOW))
    for record, payment in samples.PAYMENTS:
        core.records.put(record)
        if payment is not None:
            core.payments.put(payment)
    core.journal.close()
    connection = sqlite3.connect(path)
    ((version,),) = connection.execute("PRAGMA user_version").fetchall()
    statements = [*connection.iterdump(), f"PRAGMA user_version = {version};", ""]
    connection.close()
    return "\n".join(statements)


@contextlib.contextmanager
def payment_machine(count: int) -> Iterator[PaymentMachine]:
    """Yields the state machine of a payment node that has applied the first `count` samples."""
    machine = PaymentMachine()
    with contextlib.closing(machine.journal):
        for index, command in enumerate(list(samples.PAYMENT_COMMANDS.values())[:count], 1):
            machine.apply(index, PAYMENT_COMMAND.encode(command))
        yield machine


def payment_log() -> dict[str, bytes]:
    """An existing golden snapshot is kept, because another version of SQLite or zlib writes other bytes."""
    commands = {name: PAYMENT_COMMAND.encode(command) for name, command in samples.PAYMENT_COMMANDS.items()}
    golden = GOLDEN / f"payment_state-{PAYMENT_SNAPSHOT.version}.json"
    with payment_machine(len(commands)) as machine:
        state = read(golden) if golden.exists() else {f"after {len(commands)} samples": machine.snapshot()}
    return {f"payment_log-{PAYMENT_COMMAND.version}.json": _json(commands), golden.name: _json(state)}


def etcd_layout() -> dict[str, bytes]:
    """Returns the serialized etcd requests that a leader sends to write each kind of key."""
    layout, term = Layout(CLUSTER_ID), samples.ETCD_TERM
    requests = {
        "campaign": layout.campaign(samples.ETCD_LEADER, lease_id=5),
        "append": layout.append(term, *samples.ETCD_COMMANDS),
        "write_chunk": layout.write_chunk(term, samples.ETCD_SNAPSHOT.last_included_index, 0, samples.ETCD_CHUNK),
        "adopt_snapshot": layout.adopt_snapshot(term, samples.ETCD_SNAPSHOT, keep_after=2),
    }
    return {name: request.SerializeToString(deterministic=True) for name, request in requests.items()}


def written(directory: Path) -> dict[str, bytes]:
    """Returns the golden files of the current versions, by name. `directory` holds temporary files."""
    log, snapshot = raft_files(directory)
    made = {
        f"raft_log-{log_file.VERSION}.raft": log.read_bytes(),
        f"raft_snapshot-{snapshot_file.VERSION}.raft": snapshot.read_bytes(),
        f"payment_journal-{len(journal_format.SCHEMA)}.sql": payment_journal(directory).encode(),
        **payment_log(),
        f"etcd_layout-{ETCD_LAYOUT}.json": _json(etcd_layout()),
        f"shop_settings-{stored.VERSION}.json": (
            json.dumps(stored.encode(samples.SHOP_SETTINGS_BY_VERSION[stored.VERSION]), indent=1, ensure_ascii=False)
            + "\n"
        ).encode(),
        f"book_details-{details.VERSION}.json": _json(
            {details_key(title): details.encode(book).encode() for title, book in samples.BOOK_DETAILS.items()}
        ),
    }
    for name, (kept, commands) in COMMANDS.items():
        encoded = {sample: kept.encode(command) for sample, command in commands.items()}
        made[f"{name}_commands-{kept.version}.json"] = _json(encoded)
        # A command's format can change without the snapshot's. That snapshot keeps the samples that it was made from.
        golden = GOLDEN / f"{name}_snapshot-{MACHINES[name][0].version}.json"
        count = int(next(iter(read(golden))).split()[1]) if golden.exists() else len(encoded)
        state = applied(name, list(encoded.values())[:count]).snapshot()
        made[golden.name] = _json({f"after {count} samples": state})
    for name, steps in STEPS.items():
        made |= {f"{name}-{number}.sql": step for number, step in enumerate(steps, 1)}
    return made


def completed_orders() -> list[ShopRecord]:
    """Returns an approved order, and one that verification rejected."""
    machine = ShopMachine()
    for index, name in enumerate(("Enqueue", "RecordRejection", "Complete"), 1):
        machine.apply(index, QUEUE_COMMAND.encode(samples.QUEUE_COMMANDS[name]))
    return machine.first_unrecorded(2)


async def written_rows(dsn: str) -> dict[str, bytes]:
    """Writes the sample orders to an empty PostgreSQL database, and returns the resulting rows as a golden file."""
    store = ShopRecordStore(dsn)
    await store.write(completed_orders())
    await store.close()
    connection = await psycopg.AsyncConnection.connect(dsn, options="-c timezone=UTC")
    async with connection:
        query = "SELECT to_jsonb(r) - 'recorded_at' FROM order_records r ORDER BY order_id"
        rows = [row for (row,) in await (await connection.execute(query)).fetchall()]
    text = json.dumps(rows, indent=1, ensure_ascii=False) + "\n"
    return {f"order_records-{len(record_schema.STEPS)}.json": text.encode()}


def read(path: Path) -> dict[str, bytes]:
    """Reads a golden file of commands or snapshots, and returns the encoded samples by name."""
    return {name: bytes.fromhex(data) for name, data in json.loads(path.read_text()).items()}


def _json(encoded: Mapping[str, bytes]) -> bytes:
    return (json.dumps({name: data.hex() for name, data in encoded.items()}, indent=1) + "\n").encode()
