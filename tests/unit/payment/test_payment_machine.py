"""What the state machine of a payment cluster adds to the journal: eviction, and the choice of a deployment."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from payment.commits import Commit, Commits
from payment.config import PaymentNodeConfig, read_config
from payment.payment_machine import (
    Decide,
    PaymentMachine,
    RefundPayment,
    RestorePayments,
)
from payment.payments import Charge
from tests.support.payment.local_payment import GATEWAY
from tests.support.two_phase_commit.builders import abort, attempt, commit, order_id
from tests.unit.payment.machine_commands import SIMULATED, apply, prepare
from utils.config import ConfigError
from utils.domain.order import PaymentInstrument, PaymentMethod
from utils.two_phase_commit.messages import VoteKind

REAL = Charge(700, PaymentInstrument(PaymentMethod.STRIPE, "", ""))


@pytest.fixture
def machine() -> Iterator[PaymentMachine]:
    made = PaymentMachine()
    with contextlib.closing(made.journal):
        yield made


def test_the_state_does_not_grow_with_the_orders_of_a_live_shop(machine: PaymentMachine) -> None:
    sizes = []
    for order in range(1, 1_001):
        prepare(machine, order, REAL, finished_below=order // 50 * 50)
        apply(machine, Decide((commit(attempt(order=order), order),)))
        if order % 250 == 0:
            sizes.append(len(machine.journal.database.serialize()))
    assert sizes[-1] <= 1.5 * sizes[0]


def test_an_evicted_order_is_not_charged_again_but_can_be_refunded_and_a_hold_stays(machine: PaymentMachine) -> None:
    prepare(machine, 1, SIMULATED)
    apply(machine, Decide((commit(attempt(), 1),)))
    prepare(machine, 2, SIMULATED)
    prepare(machine, 3, SIMULATED, finished_below=3)
    assert machine.records.get(order_id(1)) is None
    assert machine.records.in_doubt() == [attempt(order=2), attempt(order=3)]
    assert prepare(machine, 1, SIMULATED) is VoteKind.REFUSED
    assert apply(machine, RefundPayment(order_id(1), 700)).refund_code == GATEWAY.refund_code(attempt())


def test_a_page_that_was_read_before_an_eviction_is_not_taken_for_a_loss(machine: PaymentMachine) -> None:
    prepare(machine, 1, SIMULATED)
    apply(machine, Decide((commit(attempt(), 1),)))
    prepare(machine, 2, SIMULATED, finished_below=2)
    assert apply(machine, RestorePayments(Commits((Commit(attempt(), 1, SIMULATED),), 0))) == 0


def test_a_late_prepare_at_an_empty_journal_does_not_void_the_restored_capture(machine: PaymentMachine) -> None:
    prepare(machine, 1, SIMULATED)
    apply(machine, RestorePayments(Commits((Commit(attempt(0, epoch=0), 1, SIMULATED, "PAY-1"),), 2)))
    apply(machine, Decide((abort(attempt()),)))
    assert apply(machine, RefundPayment(order_id(1), 700)).refund_code


@pytest.mark.parametrize(
    ("peers", "own", "other"), [("", "payment.sqlite", "raft"), ("payment_1=host:50053", "raft", "payment.sqlite")]
)
def test_a_node_and_a_single_process_refuse_each_others_data(
    peers: str, own: str, other: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = {"RAFT_PEERS": peers, "NODE_ID": "payment_1", "DATA_DIR": str(tmp_path), "ORDER_EXECUTOR": "host:1"}
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    (tmp_path / own).touch()
    config = read_config()
    assert (isinstance(config, PaymentNodeConfig), config.port) == (bool(peers), 50053)
    (tmp_path / other).touch()
    with pytest.raises(ConfigError, match=f"RAFT_PEERS is .* wrote .*{other}"):
        read_config()
