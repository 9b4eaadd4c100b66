"""A verdict reports violations. A run with too little traffic is inconclusive, and therefore fails."""

import json
from collections import Counter
from dataclasses import replace

import pytest

from tests.support.chaos.checker import Rule, Violation
from tests.support.chaos.gaps import Gap
from tests.support.chaos.verdict import HANDED_OUT_MIN, ORDERS_MIN, REQUIRED_RESPONSES, Verdict

GOOD = Verdict(
    orders=ORDERS_MIN,
    fault_cycles=5,
    violations=[],
    gaps={
        "kill": Gap(1, 2.5, "kill", one_node=True),
        "kill of everything": Gap(10, 30, "kill of everything", one_node=False),
    },
    responses=Counter(REQUIRED_RESPONSES),
    cycles_min=5,
    handed_out=HANDED_OUT_MIN,
)


def test_run_without_violations_passes() -> None:
    assert GOOD.passed
    assert json.loads(GOOD.summary()) == {
        "orders": ORDERS_MIN,
        "fault_cycles": 5,
        "violations": 0,
        "lost": 0,
        "double_charges": 0,
        "oversold": 0,
        "longest_gap_s": 1.5,
    }


def test_what_does_not_recover_fails() -> None:
    broken = replace(GOOD, unrecovered="not healthy after 120 s: ['suggestions']")
    assert not broken.passed
    assert any("suggestions" in line for line in broken.report())


def test_gap_that_is_too_long_fails_while_one_node_is_lost() -> None:
    stalled = replace(GOOD, gap_s_max=1.4)
    assert not stalled.passed
    assert any("1.50 s" in line for line in stalled.report())
    assert replace(GOOD, gap_s_max=1.6).passed


def test_violations_fail_and_are_counted_by_what_they_are() -> None:
    rules = (Rule.LOST, Rule.NOT_FOUND, Rule.CHARGED_TWICE, Rule.OVERSOLD, Rule.OVERSOLD, Rule.HELD)
    broken = replace(GOOD, violations=[Violation(rule, "order") for rule in rules])
    summary = json.loads(broken.summary())
    assert not broken.passed
    assert [summary[name] for name in ("violations", "lost", "double_charges", "oversold")] == [6, 2, 1, 2]


@pytest.mark.parametrize(
    "poor",
    [
        replace(GOOD, orders=ORDERS_MIN - 1),
        replace(GOOD, fault_cycles=4),
        replace(GOOD, handed_out=HANDED_OUT_MIN - 1),
        *(
            replace(GOOD, responses=Counter(kind for kind in REQUIRED_RESPONSES if kind != missing))
            for missing in REQUIRED_RESPONSES
        ),
    ],
    ids=["few orders", "few faults", "few of them in the logs", *REQUIRED_RESPONSES],
)
def test_run_with_too_little_traffic_fails(poor: Verdict) -> None:
    assert not poor.passed
    assert poor.inconclusive
