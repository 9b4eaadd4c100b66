"""Removes steps from a failed run for as long as it still breaks the same property."""

from collections.abc import Iterator, Sequence

from assignments.marking.raft_node.cluster import Step
from assignments.marking.raft_node.host import Program
from assignments.marking.raft_node.runs import Run, replay

_CALLS_MAX = 40_000
# An endless loop runs as many lines as this number of ordinary calls.
_LOOP_CALLS = 300


def shortest(program: Program, failures: Sequence[Run]) -> Run:
    """Shrinks the runs, the simplest first, until the budget is spent. Each gets stuck at another length."""
    calls_left, shrunk = _CALLS_MAX, []
    for run in sorted(failures, key=_complexity):
        if calls_left > 0:
            smaller, calls_left = _shrink(program, run, calls_left)
            shrunk.append(smaller)
    return min(shrunk, key=_complexity)


def _complexity(run: Run) -> tuple[bool, int, int]:
    """A run with a calm period is the hardest to read."""
    return run.calm is not None, len(run.cluster.steps) + 2 * len(run.cluster.nodes), len(run.cluster.nodes)


def _shrink(program: Program, run: Run, calls_left: int) -> tuple[Run, int]:
    assert run.broken
    guarantee, before = run.broken.fault.guarantee, None
    while run is not before:
        before = run
        for removed, substitutes in _removals(run.cluster.steps):
            steps = [step for step in run.cluster.steps if step.number not in removed]
            if len(steps) < len(run.cluster.steps) and calls_left > 0:
                tried = replay(program, run, steps, substitutes=substitutes)
                calls_left -= len(tried.cluster.calls)
                broken = tried.broken.fault.guarantee if tried.broken else None
                calls_left -= _LOOP_CALLS * (broken == "termination")
                if broken == guarantee:
                    run = tried
    return run, calls_left


def _removals(steps: Sequence[Step]) -> Iterator[tuple[set[int], bool]]:
    """Yields the numbers of steps to remove, and whether other messages may replace the ones that those steps sent."""
    numbers = [step.number for step in steps]
    for node in sorted({step.node for step in steps}):
        yield {step.number for step in steps if step.node == node}, False
    length = len(numbers)
    while length:
        for end in range(len(numbers), 0, -length):
            yield set(numbers[max(0, end - length) : end]), False
        length //= 2
    for length in (6, 4, 3, 2, 1):
        for start in range(len(numbers)):
            yield set(numbers[start : start + length]), True
    # Two rivals keep the same term only if each loses an election.
    wakes = [step.number for step in steps if step.action != "deliver"]
    for place, first in enumerate(wakes):
        for second in wakes[place + 1 : place + 4]:
            yield {first, second}, True
