"""Says in words what an order in flight is waiting for."""

from collections.abc import Iterable

from order_executor.steps import Step
from utils.two_phase_commit import actions
from utils.two_phase_commit.coordinator import AttemptState, Coordinator
from utils.two_phase_commit.messages import VoteKind


def obstacle(coordinator: Coordinator, step: Step) -> str:
    """Returns why the participant's response to this step does not help the order, or "" if it does."""
    if isinstance(step, actions.SendPrepare) and coordinator.decision is None:
        kind = coordinator.votes.get(step.participant)
        if kind is VoteKind.BUSY:
            return f"{step.participant} votes BUSY, so something that the order needs is in use"
        if kind is not None and not kind.is_vote:
            return f"{step.participant} responds {kind.name} instead of voting"
    if isinstance(step, actions.SendDecision) and coordinator.is_contradicted_by(step.participant):
        return f"{step.participant} has no record of its vote, so it cannot apply the decision"
    return ""


def awaited(coordinator: Coordinator, participants: Iterable[str]) -> str:
    """Returns a sentence that names the next thing that must happen to the order."""
    if coordinator.state is AttemptState.PREPARING:
        missing = [participant for participant in participants if participant not in coordinator.votes]
        return f"It is undecided, and waits for the vote of {' and '.join(missing)}."
    if coordinator.decision is None:
        return "It is undecided, and waits for its next attempt."
    if not coordinator.is_recorded:
        return "It waits for the executors' log to record its decision."
    outcome = "committed" if coordinator.decision.commit else "rejected"
    if unacknowledged := coordinator.unacknowledged:
        return f"It is {outcome}, and waits for the acknowledgement of {' and '.join(unacknowledged)}."
    return f"It is {outcome}, and waits for the queue to store that result."
