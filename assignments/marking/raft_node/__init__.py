"""Marks assignments/raft_node.py, a whole Raft node, in a deterministic simulator.

There are four stages: elections, replication, persistence and unreliable. Each plays seeded runs of 1 to 5 nodes until
its budget of calls is spent, or eight runs have failed. In a run, an adversary chooses the faults, and the safety
properties are checked after every call. Some runs end with a calm period in virtual time, which checks liveness.

Every stage gets a verdict for each of its properties. The counterexample is a shrunk run of the first stage that fails.
`states` counts the calls. This is random testing and no exhaustive search, but it gives the same verdict every time.
"""

from assignments.marking.finding import Finding, Misstep
from assignments.marking.raft_node.campaign import Outcome, play
from assignments.marking.raft_node.drawing import draw
from assignments.marking.raft_node.host import MESSAGES, Program
from assignments.marking.raft_node.missteps import WrongCall, first_wrong_call
from assignments.marking.raft_node.narration import Scene, narrate
from assignments.marking.raft_node.shared_state import SharedState
from assignments.marking.raft_node.shrinking import shortest
from assignments.marking.raft_node.stages import STAGES
from assignments.marking.submission import Submission
from assignments.marking.verdict import StageVerdict

NAMES = ("Entry", *MESSAGES, "Node", "Node.on_timer", "Node.receive", "Node.propose")
THEORY = (
    "The mistake is often some steps before the property breaks. Compare each step with figure 2 of the Raft paper: "
    "should the node have accepted this message, and has it changed, stored and sent what the figure says?"
)


def search(submission: Submission, stage: str | None = None, seed: int = 0) -> Finding:
    """Marks one stage, or all of them. Raises Broken if the nodes share state or are not deterministic."""
    program = Program(submission)
    shared = SharedState(program)
    outcomes = {name: play(program, shared, STAGES[name], seed) for name in ([stage] if stage else STAGES)}
    calls = sum(outcome.calls for outcome in outcomes.values())
    verdicts = tuple(_verdict(name, outcome) for name, outcome in outcomes.items())
    failures = next((outcome.failures for outcome in outcomes.values() if outcome.failures), None)
    if failures is None:
        return Finding(calls, stages=verdicts)
    run = shortest(program, failures)
    assert run.broken
    wrong = first_wrong_call(run)
    scenes = narrate(run, wrong.call if wrong else None)
    misstep = _misstep(wrong, scenes) if wrong else None
    return Finding(calls, run.broken.fault, draw(scenes), {"node": run.cluster.nodes}, verdicts, misstep=misstep)


def _misstep(wrong: WrongCall, scenes: list[Scene]) -> Misstep:
    number = next(number for number, scene in enumerate(scenes, start=1) if wrong.call in scene.calls)
    return Misstep(number, f"{wrong.call.node} {wrong.what}")


def _verdict(stage: str, outcome: Outcome) -> StageVerdict:
    broken = {run.broken.fault.guarantee: "broken" for run in outcome.failures if run.broken}
    return StageVerdict(
        stage, not broken, dict.fromkeys(STAGES[stage].properties, "undecided" if broken else "holds") | broken
    )
