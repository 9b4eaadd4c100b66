"""Wraps the real coordinator, participants and decision log, so that the model checker can run them as nodes.

A node's state consists of the real object's attributes or its snapshot. Each step restores that state, runs the real
code, and saves the new state.
"""

from collections.abc import Hashable
from typing import Any

import msgspec

from db_node.database_machine import DatabaseMachine, OrderedCopies, Prepare, Seed, encode
from payment.payments import CardPaymentState
from payment.simulated_gateway import SimulatedGateway
from tests.faults.model.messages import (
    DATABASE,
    NOTHING,
    PARTICIPANTS,
    PAYMENT,
    Acknowledged,
    Completed,
    Finished,
    LostDisk,
    PowerCut,
    Recorded,
    Silence,
    Standing,
    ToCoordinator,
    ToParticipant,
    Unanswered,
    Voted,
)
from tests.faults.model.participant import Resource, code_of
from tests.faults.model.parts import Parts
from tests.support.payment.resource_manager import PaymentCore
from utils.db_client.keys import stock_key
from utils.domain.order import PaymentInstrument, PaymentMethod, PricedItem, Reason
from utils.two_phase_commit.actions import Action, OrderDecision, SendDecision, SendPrepare, TryAgain
from utils.two_phase_commit.coordinator import PREPARE_TRIES_MAX, Coordinator
from utils.two_phase_commit.decision_log import (
    DecisionLog,
    RecordDecision,
    RecordFinished,
    encode as encode_log,
    resolve,
)
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decide, ResolutionKind, Transaction, Vote
from utils.two_phase_commit.participant import Record

TITLE = "The Last Copy"
_CARD = PaymentInstrument(PaymentMethod.CARD, "visa", "1111")
_TRANSFER = PaymentInstrument(PaymentMethod.BANK_TRANSFER, "bank", "1111")
# This gateway authorises every card payment and declines every bank transfer.
_GATEWAY = SimulatedGateway("model", 1.0, 0.0)
_TABLES = ("records", "payments")
Tables = tuple[tuple[Any, ...], tuple[Any, ...]]


class RealCoordinator:
    """Adapts `utils.two_phase_commit.coordinator.Coordinator`. Its state is the set of all its attributes."""

    def start(
        self, order_id: str, position: int, epoch: int, known: OrderDecision | None
    ) -> tuple[Hashable, list[Action]]:
        coordinator = Coordinator(
            order_id, position, epoch=epoch, participants=PARTICIPANTS, recorded_decision=lambda _: known
        )
        return self._save(coordinator, coordinator.start())

    def step(self, state: Any, known: OrderDecision | None, message: ToCoordinator) -> tuple[Hashable, list[Action]]:
        coordinator = _restore(state, known)
        actions: list[Action] = []
        match message:
            case Voted(participant, vote):
                actions = coordinator.voted(participant, vote)
            case Silence(attempt):
                for participant in PARTICIPANTS:
                    actions += coordinator.failed(SendPrepare(participant, attempt, PREPARE_TRIES_MAX - 1))
            case TryAgain(attempt):
                actions = coordinator.try_again(attempt)
            case Recorded(_, decision):
                actions = coordinator.recorded(decision)
            case Acknowledged(participant, decision, acknowledgement):
                actions = coordinator.acknowledged(SendDecision(participant, decision), acknowledgement)
            case Unanswered(participant, decision):
                actions = coordinator.failed(SendDecision(participant, decision))
            case Completed():
                actions = coordinator.completed()
            case Finished():
                actions = coordinator.finished()
        return self._save(coordinator, actions)

    def has_abandoned(self, state: Any, attempt: Attempt) -> bool:
        return _restore(state, None).has_abandoned(attempt)

    def attempt(self, state: Any) -> Attempt:
        return _restore(state, None).attempt

    def is_finished(self, state: Any) -> bool:
        return _restore(state, None).is_finished

    def _save(self, coordinator: Coordinator, actions: list[Action]) -> tuple[Hashable, list[Action]]:
        attributes = vars(coordinator).items()
        return tuple((name, _frozen(value)) for name, value in attributes if name != "_recorded_decision"), actions


class RealDatabase:
    """Adapts `db_node.database_machine.DatabaseMachine`, with one copy per order. Its state is its snapshot."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource

    def initial(self) -> bytes:
        machine = DatabaseMachine()
        machine.apply(1, encode(Seed({stock_key(TITLE): self._resource.copies})))
        return machine.snapshot()

    def step(self, state: bytes, message: ToParticipant) -> tuple[bytes, Vote | Acknowledgement | None]:
        machine = DatabaseMachine()
        machine.restore(state)
        command: Prepare | Decide
        match message:
            case LostDisk():
                return self.initial(), None
            case PowerCut():
                return machine.snapshot(), None
            case SendPrepare(_, attempt):
                position = self._resource.order_ids.index(attempt.order_id) + 1
                command = Prepare((OrderedCopies(attempt, position, {TITLE: 1}),), 0)
            case SendDecision(_, decision):
                command = Decide((decision,))
        answers = machine.apply(2, encode(command))
        assert isinstance(answers, tuple)
        answer = answers[0]
        assert isinstance(answer, Vote | Acknowledgement)
        return machine.snapshot(), _plain_answer(answer)

    def standings(self, state: bytes) -> tuple[Standing, ...]:
        machine = DatabaseMachine()
        machine.restore(state)
        entry = machine.keyspace.get(stock_key(TITLE))
        assert entry is not None
        assert isinstance(entry.value, int)
        records = [machine.records.get(order_id) for order_id in self._resource.order_ids]
        standings = tuple(
            _standing(
                record,
                held=((record is not None and record.work) or {}).get(TITLE, 0),
                done=record is not None and record.phase == "committed",
            )
            for record in records
        )
        # The book's reserved count and stock level must agree with the per-order records.
        assert entry.reserved == sum(standing.held for standing in standings)
        assert entry.value == self._resource.copies - sum(standing.done for standing in standings)
        return standings


class RealPayment:
    """Adapts `payment.payments.Payments` and its participant records. Its state is the content of its tables."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._core = PaymentCore(_GATEWAY)
        self._database = self._core.journal.database

    def initial(self) -> Tables:
        return (), ()

    def step(self, state: Tables, message: ToParticipant) -> tuple[Tables, Vote | Acknowledgement | None]:
        if isinstance(message, LostDisk):
            return self.initial(), None
        self._restore(state)
        answer: Vote | Acknowledgement | None = None
        match message:
            case SendPrepare(_, attempt):
                position = self._resource.order_ids.index(attempt.order_id) + 1
                instrument = _TRANSFER if attempt.order_id in self._resource.declined else _CARD
                items = (PricedItem(TITLE, 1, 1_250),)
                answer = self._core.prepare(Transaction(attempt, position, items, 1_250, instrument))
            case SendDecision(_, decision):
                answer = self._core.decide(decision)
        rows = (tuple(self._database.execute(f"SELECT * FROM {name} ORDER BY order_id")) for name in _TABLES)
        records, payments = rows
        return (records, payments), None if answer is None else _plain_answer(answer)

    def standings(self, state: Tables) -> tuple[Standing, ...]:
        self._restore(state)
        return tuple(
            _standing(
                self._core.records.get(order_id),
                held=self._core.state(order_id) is CardPaymentState.AUTHORISED,
                done=self._core.state(order_id) is CardPaymentState.CAPTURED,
            )
            for order_id in self._resource.order_ids
        )

    def _restore(self, state: Tables) -> None:
        for name, rows in zip(_TABLES, state, strict=True):
            self._database.execute(f"DELETE FROM {name}")
            for row in rows:
                placeholders = ", ".join("?" * len(row))
                self._database.execute(f"INSERT INTO {name} VALUES ({placeholders})", row)


class RealLog:
    """Adapts `utils.two_phase_commit.decision_log`. Its state is its snapshot."""

    def initial(self) -> bytes:
        return DecisionLog().snapshot()

    def decision(self, state: bytes, order_id: str) -> OrderDecision | None:
        return _log(state).decision(order_id)

    def is_finished(self, state: bytes, order_id: str) -> bool:
        log = _log(state)
        unfinished = {decision.order_id for decision in log.unfinished()}
        return log.decision(order_id) is not None and order_id not in unfinished

    def record(self, state: bytes, decision: OrderDecision) -> tuple[bytes, OrderDecision | None]:
        log = _log(state)
        (answer,) = log.apply(1, encode_log((RecordDecision(decision),)))
        return log.snapshot(), answer

    def finish(self, state: bytes, order_id: str) -> bytes:
        log = _log(state)
        log.apply(1, encode_log((RecordFinished(order_id),)))
        return log.snapshot()

    def resolve(self, state: bytes, attempt: Attempt, epoch: int, *, was_abandoned: bool) -> ResolutionKind:
        return resolve(attempt, epoch=epoch, log=_log(state), was_abandoned=was_abandoned).kind


def real_parts(database: Resource, payment: Resource) -> Parts:
    return Parts(RealCoordinator(), {DATABASE: RealDatabase(database), PAYMENT: RealPayment(payment)}, RealLog())


def _frozen(value: Any) -> Hashable:
    if isinstance(value, dict):
        return dict, tuple(sorted(value.items()))
    hash(value)
    return None, value


def _restore(state: Any, known: OrderDecision | None) -> Coordinator:
    coordinator = Coordinator.__new__(Coordinator)
    for name, (kind, value) in state:
        setattr(coordinator, name, value if kind is None else kind(value))
    coordinator._recorded_decision = lambda _: known
    return coordinator


def _standing(record: Record[Any] | None, *, held: int, done: int) -> Standing:
    return NOTHING if record is None else Standing(record.attempt, str(record.phase), int(held), int(done))


def _log(state: bytes) -> DecisionLog:
    log = DecisionLog()
    log.restore(state)
    return log


def _plain_answer(answer: Vote | Acknowledgement) -> Vote | Acknowledgement:
    """Converts a real response to the model's form.

    Human-readable messages are removed, and the confirmation code is replaced by one that identifies the attempt.
    """
    if isinstance(answer, Vote):
        reasons = tuple(Reason(reason.code, "") for reason in answer.reasons)
        return msgspec.structs.replace(answer, reasons=reasons)
    if not answer.confirmation_code:
        return answer
    assert answer.confirmation_code == _GATEWAY.confirmation_code(answer.attempt)
    return msgspec.structs.replace(answer, confirmation_code=code_of(answer.attempt))
