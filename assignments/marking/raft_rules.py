"""Marks assignments/raft_rules.py: tries every short run with the student's rules, and then all small arguments."""

import contextlib
import functools
import itertools
from collections.abc import Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from assignments.marking.finding import Finding, Misstep
from assignments.marking.raft_drawing import Drawing
from assignments.marking.raft_exchanges import Cluster, Rules, Step
from assignments.marking.raft_specification import cases
from assignments.marking.submission import NO_EXCEPTION, SPECIFICATION, TERMINATION, VALID, Broken, Submission
from tests.faults.model.explorer import Search
from tests.faults.model.invariants import Fault
from tests.support.handout import Handout

NAMES = ("grants_vote", "new_commit_index")
THEORY = (
    "The two rules depend on each other. A leader may commit only what the vote rule forces on every later leader, and "
    "any two majorities share a node."
)
# The number of steps in a run, for each size of cluster. Figure 8 of the paper takes six. Four nodes show whether half
# counts as a majority.
STEPS_MAX = {4: 3, 3: 6}
_RULE_NAMES = {"grants_vote": "vote rule", "new_commit_index": "commit rule"}
_cases = functools.cache(cases)


def search(submission: Submission) -> Finding:
    rules, states = rules_of(submission), 0
    failures: list[tuple[tuple[str, ...], tuple[Step, ...], Fault]] = []
    for size, steps_max in STEPS_MAX.items():
        world = _World(tuple(f"node_{number}" for number in range(1, size + 1)), rules)
        depth_max = min([steps_max, *(len(script) for _, script, _ in failures)])
        explorer = Search(world, depth_max=depth_max)
        explored = explorer.run()
        states += explored.states
        if example := explored.counter_example:
            failures.append((world.names, explorer.steps_to_fault, example.fault))
        elif stuck := world.first_without_progress(explorer.known):
            failures.append((world.names, *stuck))
    # A run shows what harm a wrong result does, so the marker prefers it.
    deviations = {name: fault for name in NAMES if (fault := _deviation(submission, rules, name))}
    if not failures:
        if deviations:
            raise Broken(*next(iter(deviations.values())))
        return Finding(states)
    names, script, fault = min(failures, key=lambda failure: (len(failure[1]), len(failure[0])))
    hint = None if fault.guarantee in (VALID, NO_EXCEPTION, TERMINATION) else _hint(deviations)
    handout, misstep = _drawn(names, rules, script)
    return Finding(states, fault, handout, {"node": names}, hint=hint, misstep=misstep)


def rules_of(submission: Submission) -> Rules:
    @functools.cache
    def grants_vote(voted_for: str | None, log: tuple[int, ...], *request: Any) -> bool:
        granted: bool = submission.call("grants_vote", voted_for, list(log), *request)
        submission.require(isinstance(granted, bool), granted, "True or False")
        return granted

    @functools.cache
    def new_commit_index(term: int, log: tuple[int, ...], stored: tuple[int, ...], commit_index: int) -> int:
        index: int = submission.call("new_commit_index", term, list(log), list(stored), commit_index)
        is_index = type(index) is int and commit_index <= index <= len(log)
        submission.require(is_index, index, f"an integer from {commit_index} to {len(log)}")
        return index

    return Rules(grants_vote, new_commit_index)


def _deviation(submission: Submission, rules: Rules, name: str) -> Fault | None:
    """Returns the simplest call whose result differs from the specification."""
    # The cache would hide the call and the line to blame.
    rule = getattr(rules, name).__wrapped__
    for arguments, expected in _cases()[name]:
        try:
            result = rule(*arguments)
            submission.require(result == expected, result, repr(expected), SPECIFICATION)
        except Broken as broken:
            return broken.fault
    return None


def _hint(deviations: dict[str, Fault]) -> str | None:
    """The broken property does not tell which rule is wrong: a wrong commit shows only at a later election."""
    return " ".join(f"Your {_RULE_NAMES[name]} is wrong: {fault.what}." for name, fault in deviations.items()) or None


@dataclass(frozen=True)
class _State:
    """Two states are equal if their clusters differ only in the names of the nodes."""

    key: Hashable
    cluster: Cluster = field(compare=False)
    script: tuple[Step, ...] = field(compare=False)


class _World:
    def __init__(self, names: tuple[str, ...], rules: Rules) -> None:
        self.names, self._rules = names, rules

    def initial(self) -> _State:
        return _State(None, Cluster(self.names, self._rules), ())

    def steps(self, state: _State) -> Iterator[tuple[Step, _State, Fault | None]]:
        # An undisturbed start counts as one step, which leaves the others for what follows.
        for step in (*([] if state.script else [("settle",)]), *choices(state.cluster)):
            cluster, fault = _after(state.cluster, step)
            yield step, _State(self._key(cluster), cluster, (*state.script, step)), fault

    def check(self, state: _State) -> None:
        """`steps` has already checked each step."""

    def describe(self, step: Step, before: _State, after: _State) -> str:
        return str(step)

    def first_without_progress(self, states: Iterable[_State]) -> tuple[tuple[Step, ...], Fault] | None:
        """Partitions each node in each state. What the others then do depends only on their logs."""
        tried = set()
        for state, partitioned in itertools.product(states, self.names):
            others = [state.cluster.nodes[name] for name in state.cluster.others(partitioned)]
            logs = tuple(sorted(node.log for node in others))
            if logs not in tried and not any(node.leads for node in others):
                tried.add(logs)
                if fault := _after(state.cluster, ("settle", partitioned))[1]:
                    return (*state.script, ("settle", partitioned)), fault
        return None

    def _key(self, cluster: Cluster) -> Hashable:
        def renamed(order: tuple[str, ...]) -> Iterator[Hashable]:
            for node in (cluster.nodes[name] for name in order):
                stored = tuple(node.stored[self.names.index(name)] for name in order) if node.leads else ()
                vote = order.index(node.voted_for) if node.voted_for else -1
                yield node.term, node.log, node.commit_index, vote, stored

        return min(tuple(renamed(order)) for order in itertools.permutations(self.names))


def choices(cluster: Cluster) -> Iterator[Step]:
    for name, node in cluster.nodes.items():
        if node.leads:
            yield "propose", name
            stored = zip(cluster.nodes, node.stored, strict=True)
            yield from (("copy", name, other) for other, count in stored if count < len(node.log))
        else:
            others = cluster.others(name)
            yield from (("campaign", name, voters) for voters in (*zip(others, strict=True), others))


def _after(before: Cluster, step: Step) -> tuple[Cluster, Fault | None]:
    cluster = before.clone()
    try:
        cluster.perform(step)
    except Broken as broken:
        return cluster, broken.fault
    return cluster, None


class _ComparedRules:
    """The student's rules, with a note of each result that differs from a case of the specification."""

    def __init__(self, rules: Rules, handout: Handout) -> None:
        self.missteps: list[Misstep] = []
        self._rules = rules
        self._handout = handout
        self._expected = {name: dict(_cases()[name]) for name in NAMES}

    def grants_vote(self, voted_for: str | None, log: tuple[int, ...], candidate: str, *last_entry: int) -> bool:
        arguments = (voted_for, log, candidate, *last_entry)
        granted = self._rules.grants_vote(*arguments)
        # In every case of the specification, the candidate is node_2.
        vote = {None: None, candidate: "node_2"}.get(voted_for, "node_1")
        self._compare("grants_vote", arguments, granted, case=(vote, log, "node_2", *last_entry))
        return granted

    def new_commit_index(self, term: int, log: tuple[int, ...], stored: tuple[int, ...], commit_index: int) -> int:
        arguments = (term, log, stored, commit_index)
        index = self._rules.new_commit_index(*arguments)
        self._compare("new_commit_index", arguments, index, case=(term, log, tuple(sorted(stored)), commit_index))
        return index

    def _compare(self, name: str, arguments: tuple[Any, ...], result: int, case: tuple[Any, ...]) -> None:
        expected = self._expected[name].get(case, result)
        if result != expected:
            shown = tuple(list(each) if isinstance(each, tuple) else each for each in arguments)
            what = f"{name}{shown} returns {result}, but must return {expected}"
            # A step is told after its calls.
            self.missteps.append(Misstep(len(self._handout.steps) + 1, what))


def _drawn(names: tuple[str, ...], rules: Rules, script: tuple[Step, ...]) -> tuple[Handout, Misstep | None]:
    drawing = Drawing()
    compared = _ComparedRules(rules, drawing.handout)
    cluster = Cluster(names, Rules(compared.grants_vote, compared.new_commit_index), drawing)
    for name in names:
        drawing.show(name, cluster.nodes)
    drawing.tell(f"{len(names)} nodes start with empty logs.")
    with contextlib.suppress(Broken):
        for step in script:
            cluster.perform(step)
    # An exception can end the run before its last step is told.
    told = (misstep for misstep in compared.missteps if misstep.number <= len(drawing.handout.steps))
    return drawing.handout, next(told, None)
