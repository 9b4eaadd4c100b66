"""Runs many seeds on all cores, and prints the progress and every failure."""

import collections
import dataclasses
import gc
import itertools
import math
import multiprocessing.pool
import os
import sys
import time
from collections.abc import Iterator

import pytest
import structlog

from tests.faults.simulation.mutants import MUTANTS
from tests.faults.simulation.mutation import Mutant
from tests.faults.simulation.simulation import Report, Simulation, SimulationFailed

_SEEDS_PER_TASK = 5
# Workers run without garbage collection, because replacing a worker after a few tasks is a cheaper way to free memory.
_TASKS_PER_PROCESS = 8
_PROGRESS_EVERY_S = 10.0
# A seed with too little activity does not count, so a campaign may need extra seeds. The total is capped at this
# multiple of the requested number.
_SEEDS_RUN_PER_COUNTED_MAX = 2


@dataclasses.dataclass
class Findings:
    counted: int = 0
    tried: int = 0
    simulated_s: float = 0.0
    cpu_s: float = 0.0
    failures: list[str] = dataclasses.field(default_factory=list)
    totals: "collections.Counter[str]" = dataclasses.field(default_factory=collections.Counter)

    def add(self, outcome: Report | str) -> None:
        self.tried += 1
        if isinstance(outcome, str):
            self.failures.append(outcome)
            print(outcome, file=sys.stderr, flush=True)
            return
        self.counted += outcome.counts
        self.simulated_s += outcome.simulated_s
        self.totals.update(commands=outcome.commands_committed, elections=outcome.elections)
        self.totals.update(outcome.happened)
        self.totals.update(outcome.checks)
        self.totals.update([f"end: {outcome.end}"])
        self.totals.update(f"voters: {before} to {after}" for before, after in itertools.pairwise(outcome.voters))
        self.totals.update({f"outcome: {name}": count for name, count in outcome.outcomes.items()})
        self.totals.update({f"power cut: {name}": count for name, count in outcome.crash_points.items()})

    def __str__(self) -> str:
        return f"{self.counted} seeds, {self.simulated_s / 3600:.2f} simulated hours, {len(self.failures)} violations"


def run(first_seed: int, seeds: int) -> Findings:
    """Simulates consecutive seeds, starting at `first_seed`, until `seeds` runs have had enough activity to count."""
    return run_range(range(first_seed, first_seed + seeds * _SEEDS_RUN_PER_COUNTED_MAX), counted_max=seeds)


def run_range(seeds: range, *, counted_max: float = math.inf) -> Findings:
    """Simulates each of the seeds, unless `counted_max` runs have had enough activity before."""
    findings = Findings()
    began = shown = time.monotonic()
    with _workers() as pool:
        for outcomes, cpu_s in pool.imap_unordered(_run_task, _tasks(seeds)):
            findings.cpu_s += cpu_s
            for outcome in outcomes:
                findings.add(outcome)
            if time.monotonic() - shown >= _PROGRESS_EVERY_S:
                shown = time.monotonic()
                print(f"{shown - began:6.0f} s: {findings}", flush=True)
            if findings.counted >= counted_max:
                break
        pool.terminate()
    return findings


def seeds_to_find(mutant: Mutant, first_seed: int, seeds: int) -> int | None:
    """Simulates up to `seeds` seeds with the mutant, and returns how many ran until one failed, or None.

    Raises SimulationFailed if that seed also fails without the mutant.
    """
    with _workers(mutant) as pool:
        tasks = _tasks(range(first_seed, first_seed + seeds))
        outcomes = itertools.chain.from_iterable(outcomes for outcomes, _ in pool.imap(_run_task, tasks))
        for count, outcome in enumerate(outcomes, start=1):
            if isinstance(outcome, str):
                Simulation(first_seed + count - 1).run()
                print(f"found    {mutant.name} after {count} seeds\n           {outcome.splitlines()[0]}", flush=True)
                return count
    print(f"MISSED   {mutant.name} in {seeds} seeds", flush=True)
    return None


def silence_logs() -> None:
    """Suppresses the nodes' production logs, which would drown out invariant violations."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(50))


def _workers(mutant: Mutant | None = None) -> multiprocessing.pool.Pool:
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return multiprocessing.Pool(cores, _prepare_worker, (mutant and mutant.name,), _TASKS_PER_PROCESS)


def _prepare_worker(mutant_name: str | None) -> None:
    # On macOS a worker is spawned, not forked, so it inherits no settings.
    silence_logs()
    gc.disable()
    for mutant in MUTANTS:
        if mutant.name == mutant_name:
            mutant.apply(pytest.MonkeyPatch())


def _tasks(seeds: range) -> list[range]:
    return [seeds[start : start + _SEEDS_PER_TASK] for start in range(0, len(seeds), _SEEDS_PER_TASK)]


def _run_task(seeds: range) -> tuple[list[Report | str], float]:
    began = time.process_time()
    return list(_outcomes(seeds)), time.process_time() - began


def _outcomes(seeds: range) -> Iterator[Report | str]:
    for seed in seeds:
        try:
            yield Simulation(seed).run()
        except SimulationFailed as failure:
            yield str(failure)
