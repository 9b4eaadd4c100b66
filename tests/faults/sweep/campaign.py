"""Runs many cases, and prints each failure with the command that replays it."""

import contextlib
import fnmatch
import multiprocessing
import random
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tests.faults.sweep.bugs import Program
from tests.faults.sweep.cases import PROGRAM, Case, load_program, run_case
from tests.faults.sweep.excused import EXCUSED, LEFT_OUT, is_excused
from tests.faults.sweep.life import Failure

_FAILED: Final = "FAILED"
_PROGRESS_EVERY_S: Final = 30.0
_EVIDENCE_LENGTH_MAX: Final = 240
# The forked workers inherit this.
_program: Program


class _Outcome(NamedTuple):
    case: Case
    failures: dict[Failure, str]
    cpu_s: float


def sample(cases: Sequence[Case], count: int, seed: int) -> list[Case]:
    return [case for case in _shuffled(cases, seed) if not is_excused(case.name)][:count]


def failures_in(results: Path) -> list[Case]:
    rows = (line.split("\t") for line in results.read_text(encoding="utf-8").splitlines())
    return [Case.parse(row[1]) for row in rows if row[0] == _FAILED]


def lines_of(case: Case, failures: Mapping[Failure, str]) -> list[str]:
    if not failures:
        return [f"passed: {case.name}"]
    return [f"{failure}: {evidence}" for failure, evidence in failures.items()]


def run_all(cases: Sequence[Case], workers: int | None, results: Path | None, *, is_whole: bool) -> bool:
    """Returns whether the sweep passes. Only a whole sweep can tell that an entry of the list is stale."""
    outcomes: list[_Outcome] = []
    shown_at_s = time.monotonic()
    with results.open("w", encoding="utf-8") if results else contextlib.nullcontext() as file:
        # The first results are then a fair sample of the rest.
        for outcome in _outcomes(_shuffled(cases, seed=0), workers):
            outcomes.append(outcome)
            verdict, name, findings = _verdict(outcome), outcome.case.name, _findings(outcome)
            if file:
                print(verdict, name, findings, sep="\t", file=file, flush=True)
            if verdict == _FAILED:
                print(f"{_FAILED} {PROGRAM} --replay {name}  # {findings}", flush=True)
            if time.monotonic() - shown_at_s >= _PROGRESS_EVERY_S:
                shown_at_s = time.monotonic()
                print(f"{len(outcomes)} of {len(cases)} cases are done", flush=True)
        stale = _stale_entries(outcomes) if is_whole else []
        summary = [*(f"STALE in excused.py: {pattern}" for pattern in stale), *_summary(outcomes)]
        for output in filter(None, (file, sys.stdout)):
            print(*summary, sep="\n", file=output)
    return not stale and _FAILED not in map(_verdict, outcomes)


def _shuffled(cases: Sequence[Case], seed: int) -> list[Case]:
    """Each case has its own rank, so a new function rarely changes a sample."""
    return sorted(cases, key=lambda case: random.Random(f"{seed} {case.name}").random())


def _verdict(outcome: _Outcome) -> str:
    if not outcome.failures:
        return "passed"
    return "excused" if is_excused(outcome.case.name) else _FAILED


def _findings(outcome: _Outcome) -> str:
    return " | ".join(f"{failure}: {text[:_EVIDENCE_LENGTH_MAX]}" for failure, text in outcome.failures.items())


def _stale_entries(outcomes: Sequence[_Outcome]) -> list[str]:
    failed = [outcome.case.name for outcome in outcomes if outcome.failures]
    unneeded = [pattern for pattern in EXCUSED if not fnmatch.filter(failed, pattern)]
    return unneeded + [pattern for pattern in LEFT_OUT if not fnmatch.filter(sys.modules, pattern)]


def _summary(outcomes: Sequence[_Outcome]) -> list[str]:
    verdicts = Counter(map(_verdict, outcomes))
    failures = Counter(failure for it in outcomes if _verdict(it) == _FAILED for failure in it.failures)
    functions = {outcome.case.function for outcome in outcomes}
    cpu_s = sum(outcome.cpu_s for outcome in outcomes)
    total = (
        f"{len(outcomes)} cases in {len(functions)} functions: {verdicts['passed']} passed, "
        f"{verdicts[_FAILED]} failed, {verdicts['excused']} excused, {cpu_s:.0f} s of CPU"
    )
    return [*(f"{failures[failure]:5} {failure}" for failure in Failure if failures[failure]), total]


def _outcomes(cases: Sequence[Case], workers: int | None) -> Iterator[_Outcome]:
    global _program  # noqa: PLW0603 functions cannot be sent to a worker
    _program = load_program()
    if workers == 1:
        yield from map(_run, cases)
        return
    with multiprocessing.get_context("fork").Pool(workers) as pool:
        yield from pool.imap(_run, cases)


def _run(case: Case) -> _Outcome:
    began_s = time.process_time()
    failures = run_case(case, _program).failures
    return _Outcome(case, failures, time.process_time() - began_s)
