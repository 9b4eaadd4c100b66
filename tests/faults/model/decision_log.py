"""The model's decision log. It records decisions and fully acknowledged orders, and resolves in-doubt attempts."""

from typing import NamedTuple

from tests.faults.model.rules import Rule
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt, ResolutionKind


class State(NamedTuple):
    """The applied state of the log."""

    decisions: frozenset[OrderDecision] = frozenset()
    finished: frozenset[str] = frozenset()


class ModelLog:
    def __init__(self, without: frozenset[Rule] = frozenset()) -> None:
        self._without = without

    def initial(self) -> State:
        return State()

    def decision(self, state: State, order_id: str) -> OrderDecision | None:
        return next((decision for decision in state.decisions if decision.order_id == order_id), None)

    def is_finished(self, state: State, order_id: str) -> bool:
        return order_id in state.finished

    def record(self, state: State, decision: OrderDecision) -> tuple[State, OrderDecision | None]:
        """Returns the log's next state, and the decision (if any) that the log sends back to the proposer."""
        first = self.decision(state, decision.order_id)
        if first is None:
            return state._replace(decisions=state.decisions | {decision}), decision
        if Rule.FIRST_DECISION_WINS in self._without:
            return state._replace(decisions=state.decisions - {first} | {decision}), decision
        return state, first

    def finish(self, state: State, order_id: str) -> State:
        return state._replace(finished=state.finished | {order_id})

    def resolve(self, state: State, attempt: Attempt, epoch: int, *, was_abandoned: bool) -> ResolutionKind:
        """Returns the answer that the leader of `epoch` gives when a prepared participant asks for the decision."""
        if attempt.epoch > epoch and Rule.LATER_EPOCH_IS_NOT_ANSWERED not in self._without:
            return ResolutionKind.UNDECIDED
        decision = self.decision(state, attempt.order_id)
        if decision is not None:
            return _of(decision.commit and decision.attempt == attempt)
        if attempt.epoch == epoch and not was_abandoned and Rule.OWN_EPOCH_IS_UNDECIDED not in self._without:
            return ResolutionKind.UNDECIDED
        return ResolutionKind.ABORTED


def _of(is_committed: bool) -> ResolutionKind:
    return ResolutionKind.COMMITTED if is_committed else ResolutionKind.ABORTED
