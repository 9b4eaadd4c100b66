"""The simulated gateway, authorisation, capture, refunds, and the migration of older journals."""

import sqlite3
from pathlib import Path

import msgspec
import pytest

from payment.config import PaymentConfig
from payment.journal_format import SCHEMA
from payment.payments import CardPayment, CardPaymentState, Charge
from payment.simulated_gateway import SimulatedGateway
from tests.support.payment.resource_manager import PaymentCore
from tests.support.two_phase_commit.builders import CARD, abort, attempt, commit, compensation, order_id, transaction
from utils.config import from_environment
from utils.domain.order import PaymentInstrument, PaymentMethod
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.messages import VoteKind
from utils.two_phase_commit.participant import Phase, Record

ALWAYS = SimulatedGateway("seed", 1.0, 1.0)
NEVER = SimulatedGateway("seed", 0.0, 0.0)
BANK = PaymentInstrument(PaymentMethod.BANK_TRANSFER, "", "0001")
GOOD_TEST_CARD = PaymentInstrument(PaymentMethod.CARD, "test-approved", "1111")
BAD_TEST_CARD = PaymentInstrument(PaymentMethod.CARD, "test-declined", "0002")


def authorised(gateway: SimulatedGateway, instrument: PaymentInstrument, orders: int = 200) -> list[bool]:
    return [gateway.why_declined(order_id(order), instrument) is None for order in range(orders)]


@pytest.mark.parametrize(("instrument", "rate"), [(CARD, 0.95), (BANK, 0.90)])
def test_the_default_gateway_authorises_at_the_usual_rates(instrument: PaymentInstrument, rate: float) -> None:
    config = from_environment(PaymentConfig, {"DATA_DIR": "unused", "ORDER_EXECUTOR": "executor:50051"})
    share = sum(authorised(config.gateway, instrument, 4_000)) / 4_000
    assert share == pytest.approx(rate, abs=0.015)


def test_test_cards_have_fixed_outcomes_unless_a_rate_is_set() -> None:
    usual = SimulatedGateway("bookstore", None, 0.90)
    assert all(authorised(usual, GOOD_TEST_CARD))
    assert not any(authorised(usual, BAD_TEST_CARD))
    assert not any(authorised(NEVER, GOOD_TEST_CARD))
    assert all(authorised(ALWAYS, BAD_TEST_CARD))


def test_the_outcome_depends_only_on_the_seed_and_the_order() -> None:
    assert authorised(SimulatedGateway("a", 0.5, 0.5), CARD) == authorised(SimulatedGateway("a", 0.5, 0.5), CARD)
    assert authorised(SimulatedGateway("a", 0.5, 0.5), CARD) != authorised(SimulatedGateway("b", 0.5, 0.5), CARD)
    assert all(authorised(SimulatedGateway("a", 1.0, 0.0), CARD))
    assert not any(authorised(SimulatedGateway("a", 1.0, 0.0), BANK))


def test_a_confirmation_code_belongs_to_one_attempt_of_one_seed() -> None:
    attempts = [attempt(number, epoch=epoch, order=order) for number in (1, 2) for epoch in (1, 2) for order in (1, 2)]
    codes = {SimulatedGateway(seed, 1, 1).confirmation_code(of) for seed in ("a", "b") for of in attempts}
    assert len(codes) == 2 * len(attempts)


def test_a_new_attempt_has_the_same_outcome() -> None:
    core = PaymentCore(SimulatedGateway("bookstore", 0.5, 0.5))
    for order in range(50):
        kinds = {
            core.prepare(transaction(attempt(number, epoch=epoch, order=order))).kind
            for epoch in (1, 2)
            for number in (1, 2)
        }
        assert len(kinds) == 1


def test_prepare_authorises_and_abort_voids() -> None:
    core = PaymentCore(ALWAYS)
    assert core.prepare(transaction(attempt())).kind is VoteKind.COMMIT
    assert core.state(order_id(1)) is CardPaymentState.AUTHORISED
    core.decide(abort(attempt()))
    assert core.state(order_id(1)) is CardPaymentState.VOIDED
    assert core.decide(abort(attempt(order=2))).done
    assert core.state(order_id(2)) is None


def test_a_declined_payment_says_why_and_stays_declined() -> None:
    core = PaymentCore(NEVER)
    vote = core.prepare(transaction(attempt()))
    [reason] = vote.reasons
    assert (vote.kind, reason.code) == (VoteKind.ABORT, "payment_declined")
    assert "The bank is simulated" in reason.message
    assert "trying again may work" in reason.message
    core.decide(abort(attempt()))
    assert core.state(order_id(1)) is CardPaymentState.DECLINED


def test_commit_captures_the_amount_once() -> None:
    core = PaymentCore(ALWAYS)
    core.prepare(transaction(attempt(), amount_cents=4_999))
    assert not core.decide(commit(attempt(2))).done
    assert core.state(order_id(1)) is CardPaymentState.AUTHORISED
    first = core.decide(commit(attempt()))
    assert first.done
    assert 1 <= len(first.confirmation_code) <= 64
    assert core.decide(commit(attempt())) == first
    charge = Charge(4_999, CARD)
    assert core.payments.get(order_id(1)) == CardPayment(
        attempt(), CardPaymentState.CAPTURED, charge, first.confirmation_code
    )


def test_refunding_a_captured_payment_is_idempotent() -> None:
    core = PaymentCore(ALWAYS)
    core.prepare(transaction(attempt()))
    acknowledgement = core.decide(commit(attempt()))
    first = core.compensate(compensation())
    changes = core.journal.database.total_changes
    assert core.compensate(compensation()) == first
    assert core.journal.database.total_changes == changes, "refunded twice"
    # The refund does not undo the commit, so a duplicate commit gets the same acknowledgement as before.
    assert core.decide(commit(attempt())) == acknowledgement
    payment = core.payments.get(order_id(1))
    assert payment is not None
    assert (payment.state, payment.refund_code) == (CardPaymentState.REFUNDED, first.refund_code)
    assert payment.confirmation_code == acknowledgement.confirmation_code
    assert first.refund_code


def test_an_uncaptured_payment_is_not_refunded() -> None:
    core = PaymentCore(ALWAYS)
    for order in (1, 2):
        core.prepare(transaction(attempt(order=order)))
    core.decide(abort(attempt(order=2)))
    for order in (1, 2, 3):
        with pytest.raises(FailedPrecondition, match="nothing was captured"):
            core.compensate(compensation(order=order))
    core.decide(commit(attempt(order=1)))
    with pytest.raises(FailedPrecondition, match="2500 cents were captured, not 2499"):
        core.compensate(compensation(order=1, amount_cents=2_499))
    assert core.state(order_id(1)) is CardPaymentState.CAPTURED


def test_captures_are_paginated_and_exclude_authorisations() -> None:
    core = PaymentCore(ALWAYS)
    for order in range(1, 8):
        core.prepare(transaction(attempt(order=order)))
        if order % 2:
            core.decide(commit(attempt(order=order)))
    core.compensate(compensation(order=3))
    first = core.payments.captures("", 3)
    assert [payment.attempt.order_id for payment in first] == [order_id(1), order_id(3), order_id(5)]
    assert [payment.attempt.order_id for payment in core.payments.captures(order_id(5), 3)] == [order_id(7)]


@pytest.mark.parametrize("version", [1, 2, 3])
def test_an_older_journal_is_migrated_and_then_supports_refunds(version: int, tmp_path: Path) -> None:
    """The old journal has an authorised order, a captured order, and a garbage-collection watermark."""
    path = tmp_path / "payment.sqlite"
    old = sqlite3.connect(path, isolation_level=None)
    old.executescript(SCHEMA[0])
    charge = Charge(2_500, CARD)
    held, captured = (
        CardPayment(attempt(order=1), CardPaymentState.AUTHORISED, charge),
        CardPayment(attempt(order=2), CardPaymentState.CAPTURED, charge, "PAY-2"),
    )
    entries = {
        1: (Record(attempt(order=1), Phase.PREPARED, 11, charge), held),
        2: (Record(attempt(order=2), Phase.COMMITTED, 2, confirmation_code="PAY-2"), captured),
        3: (Record[Charge](attempt(order=3), Phase.ABORTED, 13), None),
    }
    for order, (record, payment) in entries.items():
        row = (order_id(order), msgspec.msgpack.encode({"record": record, "payment": payment}))
        old.execute("INSERT INTO orders VALUES (?, ?)", row)
    old.execute("UPDATE finished SET below = 9")
    if version > 1:
        old.executescript(
            "ALTER TABLE orders ADD COLUMN position INTEGER NOT NULL DEFAULT 0;"
            "ALTER TABLE orders ADD COLUMN captured INTEGER NOT NULL DEFAULT 0;"
            "CREATE INDEX orders_by_position ON orders (position);"
            "CREATE INDEX captures ON orders (order_id) WHERE captured;"
        )
        old.execute("UPDATE orders SET captured = 1 WHERE order_id = ?", (order_id(2),))
    old.execute(f"PRAGMA user_version = {version}")
    old.close()
    core = PaymentCore(ALWAYS, path)
    assert core.records.finished.below == 9
    assert core.records.in_doubt() == [attempt(order=1)]
    for order, (record, payment) in entries.items():
        assert (core.records.get(order_id(order)), core.payments.get(order_id(order))) == (record, payment)
    assert core.payments.captures("", 10) == [captured]
    assert core.compensate(compensation(order=2)).refund_code
    assert core.decide(commit(attempt(order=1))).done
    core.journal.close()


@pytest.mark.parametrize("method", [method for method in PaymentMethod if not method.is_simulated])
def test_an_order_with_a_real_method_commits_without_a_simulated_payment(method: PaymentMethod) -> None:
    core, instrument = PaymentCore(NEVER), PaymentInstrument(method, "", "")
    for number in (1, 2):
        assert core.prepare(transaction(attempt(number), instrument=instrument)).kind is VoteKind.COMMIT
    assert core.decide(commit(attempt(2))).confirmation_code
    assert core.state(order_id(1)) is None
    assert core.payments.captures("", 10) == []
