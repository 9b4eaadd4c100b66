"""Writes a backup that every store can read, from the samples of the stored formats."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import IO, Any

from bookstore.backup import archive
from bookstore.backup.contents import KEYS
from tests.support.formats import samples
from tests.support.formats.written import COMMANDS, applied, payment_machine
from utils.cluster.topology import NODE_PREFIXES, PAYMENT
from utils.identity.permissions import DB_NODE, ORDER_EXECUTOR, ORDER_QUEUE

MANIFEST = archive.Manifest(
    created_at=datetime(2030, 3, 17, tzinfo=UTC),
    sample_books="on",
    clusters=dict.fromkeys(NODE_PREFIXES, archive.Position(1, 1)),
    journals={PAYMENT: "payment.sqlite"},
    tables={"covers": archive.ArchivedTable(1, ("digest", "image"))},
)


def sample_parts() -> dict[str, bytes]:
    parts = dict.fromkeys(KEYS, b"the key")
    for cluster, log in {ORDER_QUEUE: "order_queue", DB_NODE: "database", ORDER_EXECUTOR: "decision_log"}.items():
        kept, commands = COMMANDS[log]
        parts[cluster] = applied(log, map(kept.encode, commands.values())).snapshot()
    with payment_machine(len(samples.PAYMENT_COMMANDS)) as machine:
        parts[PAYMENT] = machine.journal.database.serialize()
    return parts | {"covers": b"ab\t\\\\x01\ncd\t\\\\x02\n"}


def write_parts(file: IO[bytes], parts: Mapping[str, bytes], recipients: Sequence[Any] = ()) -> None:
    with archive.writing(file, MANIFEST, recipients) as writer:
        for name, data in parts.items():
            writer.add(name, data)
