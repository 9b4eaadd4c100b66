"""A replica's digest depends on its state, and not on how the node came by that state."""

import asyncio
import contextlib
import subprocess
import sys
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from bookstore.shop.extensions.order_queue import machine as queue_machine
from db_node import database_machine
from order_queue.completed import record_pages
from payment import payment_machine
from tests.support.formats import samples
from tests.support.formats.recorded_logs import RELEASES, log_of
from tests.support.formats.written import COMMANDS, GOLDEN, MACHINES, read
from tests.support.released import released_code
from utils.cluster.digest_service import ObservedMachine, digest_of
from utils.raft.state_machine import capture

NewMachine = Callable[..., Any]
NAMES = [*MACHINES, "payment"]
_REPLAY = """
import pkgutil, sys, msgspec
machine = pkgutil.resolve_name(sys.argv[1])()
for index, command in enumerate(msgspec.msgpack.decode(sys.stdin.buffer.read()), 1):
    machine.apply(index, command)
sys.stdout.buffer.write(machine.snapshot())
"""


@pytest.fixture
def new() -> Iterator[NewMachine]:
    """Makes a state machine that has applied a log, or restored a snapshot."""

    def make(name: str, log: list[bytes] | None = None, snapshot: bytes = b"") -> Any:
        machine = payment_machine.PaymentMachine() if name == "payment" else MACHINES[name][1]()
        if name == "payment":
            stack.callback(machine.journal.close)
        if snapshot:
            machine.restore(snapshot)
        for index, command in enumerate(log or [], 1):
            machine.apply(index, command)
        return machine

    with contextlib.ExitStack() as stack:
        yield make


def sample_log(name: str) -> list[bytes]:
    encoding, commands = (payment_machine.COMMAND, samples.PAYMENT_COMMANDS) if name == "payment" else COMMANDS[name]
    return [encoding.encode(command) for command in commands.values()]


async def digest(machine: Any) -> bytes:
    return await digest_of(machine.contents())


@pytest.mark.parametrize("name", NAMES)
async def test_the_digest_changes_exactly_when_the_state_does_and_survives_a_snapshot(
    new: NewMachine, name: str
) -> None:
    machine = new(name)

    def state() -> object:
        if name == "payment":
            return list(machine.journal.database.iterdump()), machine.is_rebuilding
        return machine.snapshot()

    for index, command in enumerate(sample_log(name), 1):
        state_before, digest_before, copy = state(), await digest(machine), machine.contents()
        machine.apply(index, command)
        assert await digest_of(copy) == digest_before
        assert (await digest(machine) == digest_before) == (state() == state_before)
        assert await digest(new(name, snapshot=machine.snapshot())) == await digest(machine)


async def test_the_queue_s_page_boundaries_and_encodings_do_not_matter(
    new: NewMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    def compressed_differently(page: record_pages.Page) -> bytes:
        fields = {key: msgspec.msgpack.decode(record) for key, record in record_pages.opened(page).items()}
        reordered = {key: msgspec.msgpack.encode(record, order="sorted") for key, record in fields.items()}
        return zlib.compress(msgspec.msgpack.encode(reordered))

    monkeypatch.setattr(queue_machine.snapshot_format, "compressed", compressed_differently)
    log = log_of("1.2").entries
    half = len(log) // 2
    restored = new("order_queue", snapshot=new("order_queue", log[:half])._captured().encode_paged())
    for index, command in enumerate(log[half:], half + 1):
        restored.apply(index, command)
    replayed = new("order_queue", log)
    assert restored.snapshot() != replayed.snapshot()
    assert await digest(restored) == await digest(replayed)


@pytest.mark.parametrize("release", [release for release in RELEASES if release >= "1.0"])
async def test_the_snapshots_of_a_release_agree_with_today_s_replay(
    new: NewMachine, tmp_path: Path, release: str
) -> None:
    def golden(name: str) -> list[bytes]:
        return list(read(GOLDEN / f"{name}.json").values())

    queue = log_of(release)
    assert await digest(new("order_queue", snapshot=queue.snapshot)) == await digest(new("order_queue", queue.entries))
    code = released_code(tmp_path, commit=queue.commit)
    payment_format = 2 if release == "1.0" else 3
    for name, kind, log in (
        ("database", "db_node.database_machine:DatabaseMachine", golden("database_commands-7")),
        ("decision_log", "utils.two_phase_commit.decision_log:DecisionLog", golden("decision_log_commands-3")),
        ("payment", "payment.payment_machine:PaymentMachine", golden(f"payment_log-{payment_format}")),
    ):
        script = [sys.executable, "-c", _REPLAY, kind]
        snapshot = await asyncio.to_thread(subprocess.check_output, script, input=msgspec.msgpack.encode(log), cwd=code)
        assert await digest(new(name, snapshot=snapshot)) == await digest(new(name, log)), name


async def test_the_wording_of_a_refusal_does_not_matter(new: NewMachine) -> None:
    order = database_machine.OrderedCopies(database_machine.Attempt("a" * 32, 1, 1), 1, {"Kelp": 1})
    refused = [
        database_machine.DecrementStock("Kelp", 1, database_machine.RequestId("client", 1)),
        database_machine.Prepare((order,), 0),
    ]
    machine = new("database", [database_machine.COMMAND.encode(command) for command in refused])
    snapshot = machine.snapshot()
    assert snapshot.count(b"Kelp") == len(refused)
    assert await digest(new("database", snapshot=snapshot.replace(b"Kelp", b"Reed"))) == await digest(machine)


async def test_the_state_is_copied_at_the_awaited_index_within_a_batch(new: NewMachine) -> None:
    log = [database_machine.COMMAND.encode(database_machine.Seed({key: 1})) for key in "abc"]
    machine = new("database")
    observed = ObservedMachine(machine, machine)
    copies = asyncio.gather(*(observed.contents_at(index, 20) for index in (1, 3, 9)))
    await asyncio.sleep(0)
    # Entry 3 is Raft's own, and a snapshot skips entry 9.
    for index, command in zip((1, 2, 4), log, strict=True):
        observed.apply(index, command)
    observed.restore(capture(observed)())
    observed.apply(20, log[0])
    first, third, skipped = await copies
    assert await digest_of(first) == await digest(new("database", log[:1]))
    assert await digest_of(third) == await digest(new("database", log[:2]))
    assert skipped is None
