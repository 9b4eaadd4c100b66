"""Mutation testing of the marker: a mutant of a model answer passes only if it behaves like that answer.

The comparisons here share nothing with the marker, and go beyond its bounds.
"""

import copy
import ctypes
import random
from collections.abc import Iterator
from typing import Any

import pytest

from assignments.marking.marker import mark
from assignments.marking.mistakes import MISTAKES, SOLUTIONS
from assignments.marking.mutation import mutants_of

# A mutant can be nonsense that the compiler warns of.
pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore::SyntaxWarning")]
ATTEMPTS = [(term, number) for term in (1, 2, 10) for number in (1, 2)]


def clock_calls(generator: random.Random) -> Iterator[tuple[Any, ...]]:
    x, y = (
        {name: generator.randint(1, 4) for name in generator.sample("PQRST", generator.randint(1, 5))} for _ in "xy"
    )
    yield from (("tick", x, "P"), ("merge", x, y), ("compare", x, y), ("compare", x, x))


def raft_calls(generator: random.Random) -> Iterator[tuple[Any, ...]]:
    log, other = (sorted(generator.choices(range(1, 7), k=generator.randint(0, 8))) for _ in "ab")
    yield "grants_vote", generator.choice((None, "P", "Q")), log, "P", len(other), max(other, default=0)
    if log:
        commit_index, *stored = generator.choices(range(len(log) + 1), k=generator.randint(2, 10))
        yield "new_commit_index", log[-1], log, stored, commit_index


def different_call(assignment: str, answer: dict[str, Any], mutant: dict[str, Any]) -> object:
    generator, calls = random.Random(0), clock_calls if assignment == "vector_clocks" else raft_calls
    for _ in range(20_000):
        for name, *arguments in calls(generator):
            if answer[name](*arguments) != mutant[name](*arguments):
                return name, arguments
    return None


class Resource:
    def __init__(self, *, is_available: bool) -> None:
        self.is_available, self.held, self.done = is_available, False, 0

    def hold(self) -> bool:
        is_free = self.is_available and not self.held and not self.done
        self.held |= is_free
        return is_free

    def release(self) -> None:
        self.held = False

    def commit(self) -> None:
        self.held, self.done = False, self.done + 1


def different_history(kinds: list[type], winner: tuple[int, int] | None, *, is_available: bool) -> object:
    """Gives two participants every sequence of messages in which only `winner` commits, with a power cut before each.

    They must agree on the resource, and on each vote that can still count.
    """
    messages = [("prepare", each) for each in ATTEMPTS if not winner or each <= winner]
    messages += [("abort", each) for each in ATTEMPTS if not winner or each < winner]
    pending, seen = [([({}, Resource(is_available=is_available)) for _ in kinds], ())], set()
    while pending:
        before, history = pending.pop(0)
        for method, attempt in (*messages, *[("commit", winner)] * (is_available and ("prepare", winner) in history)):
            after, longer = copy.deepcopy(before), (*history, (method, attempt))
            results = [getattr(kind(*parts), method)(attempt) for kind, parts in zip(kinds, after, strict=True)]
            highest = max((each, name != "prepare") for name, each in longer)
            if vars(after[0][1]) != vars(after[1][1]) or (highest == (attempt, False) and results[0] != results[1]):
                return longer
            if (key := (repr([(disk, vars(resource)) for disk, resource in after]), highest)) not in seen:
                seen.add(key)
                pending.append((after, longer))
    return None


def difference(assignment: str, *sources: str) -> object:
    """Returns an input on which the two sources differ, or None."""
    modules: list[dict[str, Any]] = [{} for _ in sources]
    for source, module in zip(sources, modules, strict=True):
        exec(source, module)
    if assignment != "participant":
        return different_call(assignment, *modules)
    kinds = [module["Participant"] for module in modules]
    found = (different_history(kinds, winner, is_available=it) for winner in (None, *ATTEMPTS) for it in (True, False))
    return next(filter(None, found), None)


@pytest.mark.parametrize("assignment", ["vector_clocks", "raft_rules", "participant"])
def test_each_mutant_fails_or_is_equivalent(assignment, tmp_path):
    answer, path = (SOLUTIONS / f"{assignment}.py").read_text(), tmp_path / "mutant.py"
    mutants, wrongly_passed = mutants_of(answer), {}
    for change, mutant in mutants.items():
        path.write_text(mutant)
        has_passed = mark(assignment, path, tmp_path / "run.html", ctypes.c_int()).property is None
        if has_passed and (found := difference(assignment, answer, mutant)):
            wrongly_passed[change] = found
    assert len(mutants) > 100
    assert wrongly_passed == {}


@pytest.mark.parametrize("name", ["merge_adds", "waits_for_all_but_one", "aborts_a_higher_attempt"])
def test_the_comparison_tells_a_mistake_from_the_answer(name, tmp_path):
    mistake = MISTAKES[name]
    answer = (SOLUTIONS / f"{mistake.assignment}.py").read_text()
    assert difference(mistake.assignment, answer, mistake.write(tmp_path).read_text())
