"""Makes up a run from a seed, and plays a run again."""

import contextlib
import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from assignments.marking.raft_node.adversary import Adversary
from assignments.marking.raft_node.calm import Calm, CalmPeriod
from assignments.marking.raft_node.cluster import Cluster, Step
from assignments.marking.raft_node.host import Program
from assignments.marking.raft_node.refusals import Refusals, last_to_refuse
from assignments.marking.raft_node.stages import Stage
from assignments.marking.submission import Broken

# Three nodes reach the most situations with the fewest calls. Even sizes show whether half counts as a majority.
_SIZES = (3, 5, 3, 4, 3, 5, 1, 3, 5, 3, 2, 5, 3, 4, 3, 5, 3)


@dataclass
class Run:
    """The cluster has the steps and the calls. `broken` is the first fault, at which the run has ended."""

    cluster: Cluster
    seed: int
    calm: Calm | None = None
    broken: Broken | None = None


def improvise(program: Program, stage: Stage, seed: int, *, ends_calmly: bool) -> Run:
    chance = random.Random(seed)
    run = Run(Cluster(program, stage, _SIZES[seed % len(_SIZES)]), seed)
    adversary = Adversary(run.cluster, chance)
    with _playing(run):
        run.cluster.start(seed)
        adversary.play(chance.randint(0, 3) if ends_calmly else chance.randint(2, 7 if stage.proposes else 3))
        if ends_calmly:
            run.calm = Calm(adversary.calm_group(), idles=chance.random() < (0.03 if stage.proposes else 0.2))
        elif stage.reorders and (name := last_to_refuse(run.cluster)):
            run.calm = Calm((name,), idles=False, repeats_refusal=True)
        _play_ending(run)
    return run


def replay(program: Program, original: Run, steps: Sequence[Step], *, substitutes: bool = False) -> Run:
    """Plays other steps in the same setting.

    A step may name a message that is no longer sent. With `substitutes`, it delivers the latest one of the same kind,
    sender and recipient instead.
    """
    run = Run(Cluster(program, original.cluster.stage, len(original.cluster.nodes)), original.seed)
    with _playing(run):
        run.cluster.start(run.seed)
        for step in steps:
            run.cluster.perform(_with_substitute(step, run.cluster) if substitutes else step)
        run.calm = original.calm
        _play_ending(run)
    return run


def _play_ending(run: Run) -> None:
    if run.calm and run.calm.repeats_refusal:
        Refusals(run.cluster, run.calm.group[0]).run()
    elif run.calm:
        CalmPeriod(run.cluster, run.calm, run.seed).run()


def _with_substitute(step: Step, cluster: Cluster) -> Step:
    if step.message is None or step.message in cluster.envelopes:
        return step
    similar = (envelope.id for envelope in reversed(cluster.mail) if envelope.id[1:4] == step.message[1:4])
    return step._replace(message=next(similar, step.message))


@contextlib.contextmanager
def _playing(run: Run) -> Iterator[None]:
    with contextlib.redirect_stdout(run.cluster.output):
        try:
            yield
        except Broken as broken:
            run.broken = broken
