"""Plays the runs of one stage."""

from dataclasses import dataclass, field

from assignments.marking.raft_node.host import VALID, Program
from assignments.marking.raft_node.runs import Run, improvise, replay
from assignments.marking.raft_node.shared_state import SharedState
from assignments.marking.raft_node.stages import Stage
from assignments.marking.submission import Broken

# Several failed runs show more of the broken properties, and give the shrinking a choice.
_FAILURES_MAX = 8
_CALM_SHARE = 0.3


@dataclass
class Outcome:
    calls: int = 0
    failures: list[Run] = field(default_factory=list)


def play(program: Program, shared: SharedState, stage: Stage, seed: int) -> Outcome:
    """Uses the seeds from `seed` on. Raises Broken if the runs depend on more than their seeds."""
    outcome, calm_calls = Outcome(), 0
    while outcome.calls < stage.calls and len(outcome.failures) < _FAILURES_MAX:
        ends_calmly = calm_calls < _CALM_SHARE * outcome.calls
        run = improvise(program, stage, seed, ends_calmly=ends_calmly)
        if (run.broken and not outcome.failures) or not outcome.calls:
            shared.check()
            _check_determinism(program, run)
        if run.broken:
            outcome.failures.append(run)
        outcome.calls += len(run.cluster.calls)
        calm_calls += len(run.cluster.calls) * ends_calmly
        seed += 1
    shared.check()
    return outcome


def _check_determinism(program: Program, run: Run) -> None:
    first, second = (
        [(call.after, call.effects.sent, call.effects.timers) for call in each.cluster.calls]
        for each in (run, replay(program, run, run.cluster.steps))
    )
    if first != second:
        advice = "Use no clock, no random.Random of your own, and no state outside `self`"
        raise Broken(VALID, f"the nodes behave differently when the same run is repeated. {advice}")
