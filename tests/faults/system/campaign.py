"""Runs many cells and seeds, and prints each failure with the command that replays it."""

import multiprocessing
import time
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from tests.faults.system import seeds, states, upgrades
from tests.faults.system.run import Report, run
from tests.faults.system.table import CELLS
from tests.faults.system.world.releases import EARLIER

PROGRAM: Final = "python -m tests.faults.system"
_PROGRESS_EVERY_S: Final = 30.0


class Job(NamedTuple):
    seed: int
    # Without a cell, the seed also chooses the faults.
    cell: str = ""
    # The earlier release that runs beside this checkout, if any.
    release: str = ""

    @property
    def command(self) -> str:
        cell = f" --cell {self.cell}" if self.cell else ""
        release = f" --release {self.release}" if self.release else ""
        return f"{PROGRAM} --seed {self.seed}{cell}{release}"

    def run(self) -> Report:
        if self.cell and self.release:
            return run(*upgrades.half_upgraded(CELLS[self.cell], EARLIER[self.release]), self.seed)
        if self.cell:
            return run(CELLS[self.cell].play, CELLS[self.cell].setup, self.seed)
        if self.release:
            return run(*upgrades.plan(self.seed, EARLIER[self.release]), self.seed)
        return run(*seeds.plan(self.seed), self.seed)


class _Outcome(NamedTuple):
    failure: str
    simulated_s: float
    cpu_s: float
    reached: set[str]


def run_all(jobs: Sequence[Job], workers: int | None) -> bool:
    """Returns whether all jobs passed. By default, there is a worker for each core."""
    outcomes: list[_Outcome] = []
    shown_at_s = time.monotonic()
    for outcome in _outcomes(jobs, workers):
        outcomes.append(outcome)
        if outcome.failure:
            print(outcome.failure, flush=True)
        if time.monotonic() - shown_at_s >= _PROGRESS_EVERY_S:
            shown_at_s = time.monotonic()
            print(f"{len(outcomes)} of {len(jobs)} runs are done", flush=True)
    # The table alone has neither small thresholds nor aimed faults.
    if not all(job.cell for job in jobs):
        _print_unreached(outcomes)
    failures = sum(bool(outcome.failure) for outcome in outcomes)
    minutes = sum(outcome.simulated_s for outcome in outcomes) / 60
    cpu_s = sum(outcome.cpu_s for outcome in outcomes)
    print(f"{len(jobs)} runs, {failures} failed, {minutes:.0f} simulated minutes, {cpu_s:.0f} s of CPU")
    return not failures


def _print_unreached(outcomes: Sequence[_Outcome]) -> None:
    unreached = [state for state in states.STATES if not any(state in outcome.reached for outcome in outcomes)]
    for state in unreached:
        print(f"NEVER REACHED: {state}")
    print(f"{len(states.STATES) - len(unreached)} of {len(states.STATES)} important states were reached")


def _outcomes(jobs: Sequence[Job], workers: int | None) -> Iterator[_Outcome]:
    if workers == 1:
        yield from map(_run_job, jobs)
        return
    with multiprocessing.Pool(workers) as pool:
        yield from pool.imap_unordered(_run_job, jobs)


def _run_job(job: Job) -> _Outcome:
    began_s = time.process_time()
    report = job.run()
    failure = ""
    if report.error is not None:
        cause = str(report.error) if isinstance(report.error, AssertionError) else repr(report.error)
        first_line = cause.partition("\n")[0]
        failure = f"FAILED {job.command}\n       {first_line}"
    return _Outcome(failure, report.simulated_s, time.process_time() - began_s, states.reached(report.events))
