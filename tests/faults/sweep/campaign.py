"""Runs many cases, and prints each failure with the command that replays it."""

import contextlib
import fnmatch
import multiprocessing
import random
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from tests.faults.sweep.bugs import Program
from tests.faults.sweep.cases import PROGRAM, Case, load_program, run_case
from tests.faults.sweep.excused import CHECKOUT, EXCUSED, LEFT_OUT, is_excused
from utils.source import ROOT

_FAILED: Final = "FAILED"
_PROGRESS_EVERY_S: Final = 30.0
_EVIDENCE_LENGTH_MAX: Final = 240
# The forked workers inherit this.
_program: Program


class Outcome(NamedTuple):
    case: Case
    failures: Mapping[Any, str]
    cpu_s: float


def sample(cases: Sequence[Case], count: int, seed: int) -> list[Case]:
    return [case for case in _shuffled(cases, seed) if not is_excused(case.name)][:count]


def failures_in(results: Path) -> list[Case]:
    rows = (line.split("\t") for line in results.read_text(encoding="utf-8").splitlines())
    return [Case.parse(row[1]) for row in rows if row[0] == _FAILED]


def lines_of(case: Case, failures: Mapping[Any, str]) -> list[str]:
    if not failures:
        return [f"passed: {case.name}"]
    return [f"{failure}: {evidence}" for failure, evidence in failures.items()]


def run_all(cases: Sequence[Case], workers: int | None, results: Path | None, *, is_whole: bool) -> bool:
    # The first results are then a fair sample of the rest.
    outcomes = _outcomes(_shuffled(cases, seed=0), workers)
    return report(outcomes, len(cases), PROGRAM, results, is_whole=is_whole)


def report(arriving: Iterable[Outcome], total: int, program: str, results: Path | None, *, is_whole: bool) -> bool:
    """Returns whether the sweep passes. Only a whole sweep can tell that an entry of the list is stale."""
    outcomes: list[Outcome] = []
    shown_at_s = time.monotonic()
    with results.open("w", encoding="utf-8") if results else contextlib.nullcontext() as file:
        for outcome in arriving:
            outcomes.append(outcome)
            verdict, name, findings = _verdict(outcome), outcome.case.name, _findings(outcome)
            if file:
                print(verdict, name, findings, sep="\t", file=file, flush=True)
            if verdict == _FAILED:
                print(f"{_FAILED} {program} --replay {name}  # {findings}", flush=True)
            if time.monotonic() - shown_at_s >= _PROGRESS_EVERY_S:
                shown_at_s = time.monotonic()
                print(f"{len(outcomes)} of {total} cases are done", flush=True)
        stale = _stale_entries(outcomes) if is_whole else []
        summary = [*(f"STALE in excused.py: {pattern}" for pattern in stale), *_summary(outcomes)]
        for output in filter(None, (file, sys.stdout)):
            print(*summary, sep="\n", file=output)
    return not stale and _FAILED not in map(_verdict, outcomes)


def _shuffled(cases: Sequence[Case], seed: int) -> list[Case]:
    """Each case has its own rank, so a new function rarely changes a sample."""
    return sorted(cases, key=lambda case: random.Random(f"{seed} {case.name}").random())


def _verdict(outcome: Outcome) -> str:
    if not outcome.failures:
        return "passed"
    return "excused" if is_excused(outcome.case.name) else _FAILED


def _findings(outcome: Outcome) -> str:
    return " | ".join(f"{failure}: {text[:_EVIDENCE_LENGTH_MAX]}" for failure, text in outcome.failures.items())


def _stale_entries(outcomes: Sequence[Outcome]) -> list[str]:
    failed = [outcome.case.name for outcome in outcomes if outcome.failures]
    # The checkout's sweep runs apart from the other stories, and each judges its own entries.
    is_checkout = outcomes[0].case.story == CHECKOUT
    own = [pattern for pattern in EXCUSED if pattern.startswith(f"{CHECKOUT}/") == is_checkout]
    unneeded = [pattern for pattern in own if not fnmatch.filter(failed, pattern)]
    return unneeded + [pattern for pattern in LEFT_OUT if not any(ROOT.glob(f"{pattern.replace('.', '/')}.py"))]


def _summary(outcomes: Sequence[Outcome]) -> list[str]:
    verdicts = Counter(map(_verdict, outcomes))
    failures = Counter(failure for it in outcomes if _verdict(it) == _FAILED for failure in it.failures)
    functions = {outcome.case.function for outcome in outcomes}
    cpu_s = sum(outcome.cpu_s for outcome in outcomes)
    total = (
        f"{len(outcomes)} cases in {len(functions)} functions: {verdicts['passed']} passed, "
        f"{verdicts[_FAILED]} failed, {verdicts['excused']} excused, {cpu_s:.0f} s of CPU"
    )
    return [*(f"{count:5} {failure}" for failure, count in failures.most_common()), total]


def _outcomes(cases: Sequence[Case], workers: int | None) -> Iterator[Outcome]:
    global _program  # noqa: PLW0603 functions cannot be sent to a worker
    _program = load_program()
    if workers == 1:
        yield from map(_run, cases)
        return
    with multiprocessing.get_context("fork").Pool(workers) as pool:
        yield from pool.imap(_run, cases)


def _run(case: Case) -> Outcome:
    began_s = time.process_time()
    failures = run_case(case, _program).failures
    return Outcome(case, failures, time.process_time() - began_s)
