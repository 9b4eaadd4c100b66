"""The fenced log that Bully executors use, both as a model and as an adapter for the real code."""

from typing import Any, NamedTuple

from tests.faults.model.decision_log import ModelLog
from tests.faults.model.messages import EPOCHS
from tests.faults.model.real import RealLog
from tests.faults.model.rules import Rule
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import RecordDecision, RecordFinished, resolve
from utils.two_phase_commit.fenced_log import NO_EPOCH, Epoch, FencedLog
from utils.two_phase_commit.messages import Attempt, ResolutionKind


class State(NamedTuple):
    decisions: frozenset[OrderDecision] = frozenset()
    finished: frozenset[str] = frozenset()
    epoch: int = EPOCHS[0]


class ModelFencedLog(ModelLog):
    """A log that rejects decisions from any epoch but the current one.

    `learn` copies a decision into a leader's local log.
    """

    def initial(self) -> Any:
        return State()

    def raise_epoch(self, state: Any, epoch: int) -> Any:
        return state._replace(epoch=epoch)

    def record(self, state: Any, decision: OrderDecision) -> tuple[Any, OrderDecision | None]:
        if decision.attempt.epoch != state.epoch and Rule.EPOCH_IS_CHECKED_AS_WRITTEN not in self._without:
            return state, None
        return super().record(state, decision)

    def learn(self, state: Any, decision: OrderDecision) -> Any:
        return super().record(state, decision)[0]


class RealFencedLog(RealLog):
    """Adapts `utils.two_phase_commit.fenced_log` to the model's interface."""

    def initial(self) -> Any:
        return self.raise_epoch((NO_EPOCH, None), EPOCHS[0])

    def raise_epoch(self, state: Any, epoch: int) -> Any:
        log = _log(state)
        raised = log.raise_epoch(log.epoch.number, f"executor {epoch}", f"start of {epoch}", above=epoch - 1)
        assert raised == _epoch(epoch)
        return _state(log)

    def decision(self, state: Any, order_id: str) -> OrderDecision | None:
        return _log(state).decisions.decision(order_id)

    def is_finished(self, state: Any, order_id: str) -> bool:
        return super().is_finished(_log(state).decisions.snapshot(), order_id)

    def record(self, state: Any, decision: OrderDecision) -> tuple[Any, OrderDecision | None]:
        log = _log(state)
        recorded = log.record(_epoch(decision.attempt.epoch), [RecordDecision(decision)])
        return _state(log), None if isinstance(recorded, Epoch) else recorded[0]

    def learn(self, state: Any, decision: OrderDecision) -> Any:
        log = _log(state)
        log.decisions.record(RecordDecision(decision))
        return _state(log)

    def finish(self, state: Any, order_id: str) -> Any:
        log = _log(state)
        log.record(log.epoch, [RecordFinished(order_id)])
        return _state(log)

    def resolve(self, state: Any, attempt: Attempt, epoch: int, *, was_abandoned: bool) -> ResolutionKind:
        return resolve(attempt, epoch=epoch, log=_log(state).decisions, was_abandoned=was_abandoned).kind


def _epoch(number: int) -> Epoch:
    return Epoch(number, f"executor {number}", f"start of {number}")


def _log(state: tuple[Epoch, bytes | None]) -> FencedLog:
    return FencedLog(*state)


def _state(log: FencedLog) -> tuple[Epoch, bytes]:
    return log.epoch, log.decisions.snapshot()
