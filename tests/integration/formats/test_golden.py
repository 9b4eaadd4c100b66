"""Data written by any earlier version stays readable, and a format changes only together with its version number."""

import sqlite3
import typing
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.extensions.order_queue.log_format import LoggedCommand as QueueCommand
from bookstore.shop.extensions.order_queue.shop_state import SNAPSHOT as QUEUE_SNAPSHOT
from bookstore.shop.rules import changes
from bookstore.shop.rules.record.shop_record import ShopRecord
from db_node.database_machine import Command as DatabaseCommand
from payment.simulated_gateway import SimulatedGateway
from tests.support.formats import samples
from tests.support.formats.written import CLUSTER_ID, COMMANDS, GOLDEN, MACHINES, NODE_ID, applied, read, written
from tests.support.payment.resource_manager import PaymentCore
from utils.catalogue.details import VERSION, decode
from utils.db_client.keys import DETAILS_PREFIX
from utils.etcd.layout import CommandBatch, Layout, View
from utils.pb import etcd_pb2 as pb
from utils.raft.core.messages import LogBase, RaftSnapshot
from utils.raft.io.files import OsFiles
from utils.raft.io.snapshot_file import read_snapshot
from utils.raft.io.storage import FileStorage, StoredState
from utils.storage.formats import FormatTooNewError
from utils.two_phase_commit.decision_log import Command as DecisionCommand


def golden(pattern: str) -> list[Path]:
    paths = sorted(GOLDEN.glob(pattern))
    assert paths, pattern
    return paths


def names(paths: list[Path]) -> list[str]:
    return [path.stem for path in paths]


def test_current_encodings_match_their_golden_files(tmp_path: Path) -> None:
    for name, data in written(tmp_path).items():
        path = GOLDEN / name
        assert path.exists(), f"a new version needs its golden file: make golden writes {name}"
        assert path.read_bytes() == data, f"{name} is another format than before: it needs the next version"


def test_every_kind_of_command_has_a_sample() -> None:
    for kinds, sampled in (
        (QueueCommand, samples.QUEUE_COMMANDS.values()),
        (DatabaseCommand, samples.DATABASE_COMMANDS.values()),
        (DecisionCommand, samples.DECISION_COMMANDS.values()),
    ):
        assert {type(command) for command in sampled} == set(typing.get_args(kinds))
    sampled_changes = {type(one.change) for one in samples.QUEUE_COMMANDS.values() if isinstance(one, ChangeOrder)}
    assert sampled_changes == set(changes.KINDS)


_COMMANDS = golden("*_commands-*.json")
_SNAPSHOTS = golden("*_snapshot-*.json")
# Snapshots of this version were written before orders had event histories. Replaying the same commands today does add
# histories.
BEFORE_HISTORIES = "order_queue_snapshot-1"


@pytest.mark.parametrize("path", _COMMANDS, ids=names(_COMMANDS))
def test_commands_of_every_version_decode_to_their_samples(path: Path) -> None:
    name = path.name.partition("_commands")[0]
    kept, expected = COMMANDS[name]
    assert {sample: kept.decode(data) for sample, data in read(path).items()} == {
        sample: expected[sample] for sample in read(path)
    }


def without_histories(snapshot: bytes) -> bytes:
    """Removes the event histories from a snapshot of the order queue."""
    state, decoder = QUEUE_SNAPSHOT.decode(snapshot), msgspec.msgpack.Decoder(ShopRecord)
    return QUEUE_SNAPSHOT.encode(
        replace(
            state,
            pending=[replace(record, history=()) for record in state.pending],
            ended=[msgspec.msgpack.encode(replace(decoder.decode(record), history=())) for record in state.ended],
        ),
        version=snapshot[0],
    )


@pytest.mark.parametrize("path", _SNAPSHOTS, ids=names(_SNAPSHOTS))
def test_snapshots_of_every_version_match_a_replay_of_their_commands(path: Path) -> None:
    """Replaying the commands must give the state in the snapshot.

    Otherwise upgraded nodes would diverge from nodes that run the old version.
    """
    name = path.name.partition("_snapshot")[0]
    kept, commands = COMMANDS[name]
    for counted, state in read(path).items():
        encoded = [kept.encode(command) for command in commands.values()][: int(counted.split()[1])]
        machine = MACHINES[name][1]()
        machine.restore(state)
        if path.stem.endswith("-paged"):
            # A page keeps its release's bytes, which lack later fields. Restoring a flat snapshot encodes them anew.
            machine.restore(machine.snapshot())
        expected = applied(name, encoded).snapshot()
        assert machine.snapshot() == (without_histories(expected) if path.stem == BEFORE_HISTORIES else expected)


@pytest.mark.parametrize("name", COMMANDS)
def test_later_commands_and_snapshots_are_refused_and_change_nothing(name: str) -> None:
    kept, commands = COMMANDS[name]
    machine = applied(name, map(kept.encode, commands.values()))
    before = machine.snapshot()
    with pytest.raises(FormatTooNewError, match=f"{kept.what} of format {kept.version + 1} cannot be read"):
        machine.apply(99, bytes((kept.version + 1,)) + kept.encode(next(iter(commands.values())))[1:])
    with pytest.raises(FormatTooNewError, match=r"start that one again \(docs/reference/formats.md\)"):
        machine.restore(bytes((MACHINES[name][0].version + 1,)) + before[1:])
    assert machine.snapshot() == before


@pytest.mark.parametrize("path", golden("raft_log-*.raft"), ids=names(golden("raft_log-*.raft")))
def test_raft_logs_of_every_version_are_read(path: Path, tmp_path: Path) -> None:
    begins_anew = path.stem != "raft_log-1"
    (tmp_path / ("log-0000000000000003.raft" if begins_anew else "log-0000000000000001.raft")).write_bytes(
        path.read_bytes()
    )
    if begins_anew:
        snapshot = (GOLDEN / "raft_snapshot-1.raft").read_bytes()
        (tmp_path / "snapshot-0000000000000002.raft").write_bytes(snapshot)
    storage = FileStorage(tmp_path, cluster_id=CLUSTER_ID, node_id=NODE_ID)
    state = storage.open()
    storage.close()
    assert state == StoredState(
        samples.RAFT_HARD_STATE,
        samples.RAFT_SNAPSHOT if begins_anew else RaftSnapshot(),
        LogBase(2, 1) if begins_anew else LogBase(),
        samples.RAFT_ENTRIES[2:] if begins_anew else samples.RAFT_ENTRIES,
    )


@pytest.mark.parametrize("path", golden("raft_snapshot-*.raft"), ids=names(golden("raft_snapshot-*.raft")))
def test_raft_snapshots_of_every_version_are_read(path: Path) -> None:
    header, snapshot = read_snapshot(OsFiles(), path)
    assert snapshot == samples.RAFT_SNAPSHOT_BY_VERSION[header.version]


@pytest.mark.parametrize("path", golden("payment_journal-*.sql"), ids=names(golden("payment_journal-*.sql")))
def test_payments_journals_of_every_version_are_read(path: Path, tmp_path: Path) -> None:
    file = tmp_path / "payment.sqlite"
    connection = sqlite3.connect(file)
    connection.executescript(path.read_text())
    connection.close()
    core = PaymentCore(SimulatedGateway("", None, 0), file)
    kept = core.journal.database.execute("SELECT count(*) FROM records").fetchone()[0]
    assert kept >= 3
    expected = samples.PAYMENTS[:kept]
    for record, payment in expected:
        order_id = record.attempt.order_id
        assert (core.records.get(order_id), core.payments.get(order_id)) == (record, payment)
    captured = [payment for _, payment in expected if payment is not None and payment.was_captured]
    assert core.payments.captures("", 10) == captured
    assert core.records.in_doubt() == [record.attempt for record, _ in expected if record.work is not None]
    assert core.records.finished.below == samples.FINISHED_BELOW
    core.journal.close()


@pytest.mark.parametrize("path", golden("etcd_layout-*.json"), ids=names(golden("etcd_layout-*.json")))
def test_etcd_layouts_of_every_version_are_read(path: Path) -> None:
    requests = [pb.TxnRequest.FromString(data) for data in read(path).values()]
    kept = {put.key: put.value for request in requests for each in request.success if (put := each.request_put).key}
    layout = Layout(CLUSTER_ID)

    def respond(request: pb.TxnRequest) -> pb.TxnResponse:
        """Responds as etcd would if it held the keys from the golden file."""
        response = pb.TxnResponse(header=pb.ResponseHeader(revision=9))
        for asked in (each.request_range for each in request.success):
            found = (key for key in sorted(kept) if key == asked.key or asked.key <= key < asked.range_end)
            pairs = [pb.KeyValue(key=key, value=kept[key], create_revision=samples.ETCD_TERM) for key in found]
            response.responses.add(response_range=pb.RangeResponse(kvs=pairs))
        return response

    index, commands = samples.ETCD_COMMANDS
    assert layout.view(respond(layout.look(0))) == View(
        revision=9,
        term=samples.ETCD_TERM,
        leader=samples.ETCD_LEADER,
        head=index + len(commands) - 1,
        snapshot=samples.ETCD_SNAPSHOT,
        entries=((index, CommandBatch(samples.ETCD_TERM, commands)),),
    )
    assert layout.chunk(respond(layout.read_chunk(samples.ETCD_SNAPSHOT, 0))) == samples.ETCD_CHUNK


@pytest.mark.parametrize("path", golden("book_details-*.json"), ids=names(golden("book_details-*.json")))
def test_details_of_books_of_every_version_are_read(path: Path) -> None:
    for key, text in read(path).items():
        expected = samples.BOOK_DETAILS[key.removeprefix(DETAILS_PREFIX)]
        assert decode(key, text.decode()) == replace(expected, version=2 if expected.title else 1)


def test_details_of_a_later_version_are_left_out() -> None:
    assert decode("Solaris", f'{{"version":{VERSION + 1}}}') is None
