"""The commands and snapshots of a payment cluster. SQLite's bytes vary with its version, so rows are compared."""

import contextlib
import typing
from collections.abc import Iterator
from pathlib import Path

import pytest

from payment.journal_format import SCHEMA
from payment.payment_machine import COMMAND, SNAPSHOT, Change, PaymentMachine
from tests.support.formats.samples import PAYMENT_COMMANDS
from tests.support.formats.written import GOLDEN, payment_machine, read
from utils.storage.formats import FormatTooNewError


@pytest.fixture
def machine() -> Iterator[PaymentMachine]:
    made = PaymentMachine()
    with contextlib.closing(made.journal):
        yield made


def state(machine: PaymentMachine) -> tuple[list[str], bool]:
    return list(machine.journal.database.iterdump()), machine.is_rebuilding


def test_every_kind_of_payment_command_has_a_sample() -> None:
    assert {type(command.change) for command in PAYMENT_COMMANDS.values()} == set(typing.get_args(Change))


@pytest.mark.parametrize("path", sorted(GOLDEN.glob("payment_log-*.json")), ids=lambda path: path.stem)
def test_payment_commands_of_every_version_decode_to_their_samples(path: Path) -> None:
    for name, data in read(path).items():
        assert COMMAND.decode(data) == PAYMENT_COMMANDS[name]


@pytest.mark.parametrize("path", sorted(GOLDEN.glob("payment_state-*.json")), ids=lambda path: path.stem)
def test_payment_snapshots_of_every_version_match_a_replay(path: Path, machine: PaymentMachine) -> None:
    for counted, snapshot in read(path).items():
        machine.restore(snapshot)
        with payment_machine(int(counted.split()[1])) as replayed:
            assert state(machine) == state(replayed)


def test_later_commands_snapshots_and_journals_are_refused_and_change_nothing(machine: PaymentMachine) -> None:
    before = state(machine)
    with payment_machine(len(PAYMENT_COMMANDS)) as later:
        snapshot = later.snapshot()
        later.journal.database.execute(f"PRAGMA user_version = {len(SCHEMA) + 1}")
        with pytest.raises(FormatTooNewError, match="the journal of format"):
            machine.restore(later.snapshot())
    with pytest.raises(FormatTooNewError):
        machine.restore(bytes((SNAPSHOT.version + 1,)) + snapshot[1:])
    with pytest.raises(FormatTooNewError):
        machine.apply(1, COMMAND.encode(PAYMENT_COMMANDS["Prepare"], version=COMMAND.version + 1))
    assert state(machine) == before
