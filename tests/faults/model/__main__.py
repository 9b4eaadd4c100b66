"""Model-checks the order protocol, the rules of bills and the states of orders by exploring every reachable state."""

import argparse
import sys
import time
from pathlib import Path

from tests.faults.model.bill_explorer import BILL_SCENARIOS, SHORT_BILLS, explore_bill
from tests.faults.model.bill_mutants import BILL_MUTANTS
from tests.faults.model.order_explorer import ORDER_SCENARIOS, SHORT_ORDERS, explore_order
from tests.faults.model.order_mutants import ORDER_MUTANTS
from tests.faults.model.payment_explorer import PAYMENT_MUTANTS, PAYMENT_SCENARIOS, explore_payment
from tests.faults.model.rules import RULES, Rule
from tests.faults.model.saving import save_counterexample
from tests.faults.model.scenarios import SCENARIOS, SHORT, VIOLATIONS, explore, explore_without, world_without
from tests.faults.model.watermark_world import WATERMARK_MUTANTS, WATERMARK_SCENARIOS, explore_watermark

# A run that takes longer than this many seconds prints its progress.
QUIET_S = 10


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.model", description=__doc__)
    known = [*SCENARIOS, *BILL_SCENARIOS, *ORDER_SCENARIOS, *PAYMENT_SCENARIOS, *WATERMARK_SCENARIOS]
    parser.add_argument("scenarios", nargs="*", help=f"{', '.join(known)}, or all (default: the short ones)")
    parser.add_argument("--list", action="store_true", help="list the rules that can be disabled")
    parser.add_argument("--without", type=Rule, metavar="RULE", help="print what breaks without this rule")
    parser.add_argument("--save", type=Path, metavar="FILE", help="with --without, save the trace as an HTML file")
    parser.add_argument(
        "--mutant",
        choices=[*BILL_MUTANTS, *ORDER_MUTANTS, *PAYMENT_MUTANTS, *WATERMARK_MUTANTS],
        help="print what this mutant breaks",
    )
    parser.add_argument("--model-only", action="store_true", help="do not run the real code beside the model")
    arguments = parser.parse_args()
    if arguments.save and arguments.without is None:
        parser.error("--save needs --without")
    if arguments.list:
        for rule, sentence in RULES.items():
            print(f"{rule:30} {sentence}")
        return 0
    if arguments.without is not None:
        return _print_without(arguments.without, arguments.save)
    if arguments.mutant is not None:
        return _print_mutant(arguments.mutant)
    names = known if arguments.scenarios == ["all"] else arguments.scenarios
    unknown = [name for name in names if name not in known]
    if unknown:
        parser.error(f"there is no scenario {unknown[0]}")
    names = names or [*(it.name for it in (*SHORT, *SHORT_BILLS, *SHORT_ORDERS)), *PAYMENT_SCENARIOS, "watermark"]
    return max(_explore(name, with_code=not arguments.model_only) for name in names)


def _print_mutant(name: str) -> int:
    if name in PAYMENT_MUTANTS:
        scenario = next(iter(PAYMENT_SCENARIOS))
        explored = explore_payment(scenario, PAYMENT_MUTANTS[name][0])
    elif name in WATERMARK_MUTANTS:
        scenario = "watermark"
        explored = explore_watermark(scenario, name)
    elif name in ORDER_MUTANTS:
        scenario = ORDER_MUTANTS[name].scenario
        explored = explore_order(ORDER_SCENARIOS[scenario], ORDER_MUTANTS[name].rules).explored
    else:
        scenario = BILL_MUTANTS[name].scenario
        explored = explore_bill(BILL_SCENARIOS[scenario], BILL_MUTANTS[name].rules)
    print(f"Scenario {scenario}:")
    print(explored.counter_example or f"Nothing breaks in {explored.states:,} states.")
    return 0 if explored.counter_example is not None else 1


def _print_without(rule: Rule, path: Path | None) -> int:
    violation = VIOLATIONS[rule]
    print(f"Without: {RULES[rule]}")
    for other in sorted(violation.also):
        print(f"     and: {RULES[other]}")
    print(f"Scenario {violation.scenario.name}:")
    world = world_without(rule)
    explored = explore_without(rule, world)
    print(explored.counter_example or f"Nothing breaks in {explored.states:,} states.")
    if path is not None and explored.counter_example is not None:
        save_counterexample(path, rule, world, explored.counter_example)
    return 0 if explored.counter_example is not None else 1


def _explore(name: str, *, with_code: bool) -> int:
    started = time.monotonic()

    def progress(steps: int, states: int, new: int) -> None:
        if time.monotonic() - started > QUIET_S:
            print(f"{name:22} {steps} steps: {states:,} states, {new:,} of them new", file=sys.stderr, flush=True)

    if name in BILL_SCENARIOS:
        explored = explore_bill(BILL_SCENARIOS[name])
    elif name in ORDER_SCENARIOS:
        explored = explore_order(ORDER_SCENARIOS[name]).explored
    elif name in PAYMENT_SCENARIOS:
        explored = explore_payment(name)
    elif name in WATERMARK_SCENARIOS:
        explored = explore_watermark(name)
    else:
        explored = explore(SCENARIOS[name], with_code=with_code, progress=progress)
    elapsed_s = time.monotonic() - started
    verdict = "holds" if explored.counter_example is None else "BREAKS"
    extent = "all" if explored.is_complete else f"every trace of up to {explored.depth} steps,"
    print(f"{name:22} {verdict}: {extent} {explored.states:,} states, {elapsed_s:.0f} s", flush=True)
    if explored.counter_example is not None:
        print(explored.counter_example)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
