"""Plays seeds: one to see it fail again, or many; and plants bugs to see them killed.

python -m tests.simulation --seed 7                  one seed, with what happened in it
python -m tests.simulation --planted [NAME ...]      every planted bug, or these, and which test kills each
python -m tests.simulation --seeds 20000             until so many seeds count, then scenarios and planted bugs
python -m tests.simulation --seeds 200 --new-base    a slice that nobody has played before
"""

import argparse
import json
import secrets
import sys

from tests.simulation import campaign, mutation
from tests.simulation.mutants import MUTANTS
from tests.simulation.simulation import Simulation


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.simulation", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--seed", type=int, default=0, help="the only seed, or the first of many")
    parser.add_argument("--seeds", type=int, help="how many must count; without it, one seed is shown")
    parser.add_argument("--new-base", action="store_true", help="begin at a seed that nobody has played before")
    parser.add_argument("--planted", nargs="*", metavar="NAME", help="only plant bugs: all, or these")
    arguments = parser.parse_args()
    campaign.silence_logs()
    if arguments.planted is not None:
        kills = mutation.plant_all(MUTANTS, arguments.planted)
        return 0 if all(kill.is_killed for kill in kills) else 1
    if arguments.seeds is None and not arguments.new_base:
        print(Simulation(arguments.seed).run())
        return 0
    return _run_all(secrets.randbelow(2**40) if arguments.new_base else arguments.seed, arguments.seeds or 1)


def _run_all(first_seed: int, seeds: int) -> int:
    print(f"base seed {first_seed}", flush=True)
    findings = campaign.run(first_seed, seeds)
    for what, count in sorted(findings.totals.items()):
        print(f"{count:10d} {what}")
    print(f"{findings}; {findings.played} seeds played, {findings.cpu_s / findings.played:.3f} s of CPU each")
    scenarios = mutation.run_scenarios()
    kills = mutation.plant_all(MUTANTS)
    result = {
        "seeds": findings.counted,
        "simulated_hours": round(findings.simulated_s / 3600, 2),
        "violations": len(findings.failures),
        "scenarios": scenarios.passed,
        "planted_bugs": len(kills),
        "killed": sum(kill.is_killed for kill in kills),
    }
    print(json.dumps(result), flush=True)
    is_well = not findings.failures and findings.counted >= seeds and not scenarios.failed
    return 0 if is_well and all(kill.is_killed for kill in kills) else 1


if __name__ == "__main__":
    sys.exit(main())
