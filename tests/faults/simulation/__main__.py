"""Runs the deterministic simulation of Raft, and its mutation tests.

python -m tests.faults.simulation --seed 7                  run one seed and print its report
python -m tests.faults.simulation --seed 7 --trust-disks    the same with RAFT_RECOVERY=off, so damage can do harm
python -m tests.faults.simulation --mutants [NAME ...]      test all or the named mutants, and show what kills each
python -m tests.faults.simulation --search [NAME ...]       count the seeds after which random runs find a mutant
python -m tests.faults.simulation --seeds 20000             run until 20000 seeds count, then run scenarios and mutants
python -m tests.faults.simulation --seeds 200 --new-base    the same for 200 seeds, starting from a random one
python -m tests.faults.simulation --range 0-4999            run exactly these seeds, and nothing else
python -m tests.faults.simulation --script lost-vote        tell a scripted run (docs/learn/exercises.md)
"""

import argparse
import json
import re
import secrets
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.faults.simulation import campaign, mutation
from tests.faults.simulation.mutants import FOUND_BY_RANDOM_RUNS, MUTANTS
from tests.faults.simulation.scripts import SCRIPTS, run_script
from tests.faults.simulation.simulation import Simulation
from tests.support.environment import isolate

# The default of `make sim`.
_SEEDS = 20_000


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.faults.simulation",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--seed", type=int, default=0, help="the seed to run, or the first one with --seeds")
    parser.add_argument("--seeds", type=int, help="the number of seeds that must have enough activity to count")
    parser.add_argument("--range", type=_range, metavar="FIRST-LAST", help="run only these seeds, including the last")
    parser.add_argument("--trust-disks", action="store_true", help="run one seed with RAFT_RECOVERY=off")
    parser.add_argument("--new-base", action="store_true", help="start from a random seed")
    parser.add_argument("--mutants", nargs="*", metavar="NAME", help="run only mutation tests")
    parser.add_argument("--search", nargs="*", type=_mutant, metavar="NAME", help="run seeds with each mutant")
    parser.add_argument("--script", choices=SCRIPTS, help="tell a scripted run")
    parser.add_argument("--with", dest="mutant", type=_mutant, metavar="MUTANT", help="run the script with this bug")
    parser.add_argument("--save", type=Path, metavar="FILE", help="save the script's run as an HTML file")
    arguments = parser.parse_args()
    campaign.silence_logs()
    if arguments.script is not None:
        return 0 if run_script(arguments.script, arguments.mutant, arguments.save) else 1
    if arguments.mutant or arguments.save:
        parser.error("--with and --save need --script")
    if arguments.mutants is not None:
        kills = mutation.run_mutants(MUTANTS, arguments.mutants)
        return 0 if all(kill.is_killed for kill in kills) else 1
    if arguments.range is not None:
        if arguments.seed or arguments.seeds or arguments.new_base or arguments.search is not None:
            parser.error("--range cannot be combined with --seed, --seeds, --new-base or --search")
        findings = campaign.run_range(arguments.range)
        _print_findings(findings)
        return 1 if findings.failures else 0
    first_seed = secrets.randbelow(2**40) if arguments.new_base else arguments.seed
    if arguments.search is not None:
        return 0 if _are_found(arguments.search or FOUND_BY_RANDOM_RUNS, first_seed, arguments.seeds or _SEEDS) else 1
    if arguments.seeds is None and not arguments.new_base:
        print(Simulation(arguments.seed, recovers=not arguments.trust_disks).run())
        return 0
    return _run_all(first_seed, arguments.seeds or 1)


def _mutant(name: str) -> mutation.Mutant:
    for mutant in MUTANTS:
        if mutant.name == name:
            return mutant
    raise argparse.ArgumentTypeError(f"there is no mutant called {name}")


def _range(text: str) -> range:
    ends = re.fullmatch(r"(\d+)-(\d+)", text)
    if ends is None or int(ends[1]) > int(ends[2]):
        raise argparse.ArgumentTypeError(f"{text} is not a range of seeds, such as 0-4999")
    return range(int(ends[1]), int(ends[2]) + 1)


def _print_findings(findings: campaign.Findings) -> None:
    for what, count in sorted(findings.totals.items()):
        print(f"{count:10d} {what}")
    print(f"{findings}; {findings.tried} seeds run, {findings.cpu_s / findings.tried:.3f} s of CPU each")


def _are_found(mutants: Sequence[mutation.Mutant], first_seed: int, seeds: int) -> bool:
    counts = [campaign.seeds_to_find(mutant, first_seed, seeds) for mutant in mutants]
    return all(counts)


def _run_all(first_seed: int, seeds: int) -> int:
    print(f"base seed {first_seed}", flush=True)
    findings = campaign.run(first_seed, seeds)
    _print_findings(findings)
    scenarios = mutation.run_scenarios()
    kills = mutation.run_mutants(MUTANTS)
    # A short run may miss a rare condition by chance.
    are_found = seeds < _SEEDS or _are_found(FOUND_BY_RANDOM_RUNS, first_seed, seeds)
    result = {
        "seeds": findings.counted,
        "simulated_hours": round(findings.simulated_s / 3600, 2),
        "violations": len(findings.failures),
        "scenarios": scenarios.passed,
        "planted_bugs": len(kills),
        "killed": sum(kill.is_killed for kill in kills),
    }
    print(json.dumps(result), flush=True)
    has_passed = not findings.failures and findings.counted >= seeds and not scenarios.failed and are_found
    return 0 if has_passed and all(kill.is_killed for kill in kills) else 1


if __name__ == "__main__":
    isolate()
    sys.exit(main())
