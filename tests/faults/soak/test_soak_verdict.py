"""Each thing that a soak test looks for fails it."""

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest

from benchmarks.drive import APPROVED, REJECTED
from tests.faults.soak.usage import Usage
from tests.faults.soak.verdict import Verdict

USAGE = Usage(limit_bytes=300, peak_bytes=200)
AUDIT = "Orders: 1,200. Payments: 1,200. Mismatches: 0.\n"
PASSED = Verdict({"node": USAGE}, Counter({APPROVED: 1_200}), Counter(overloaded=1), [20.0], audit=AUDIT)


@pytest.mark.parametrize(
    "change",
    [
        {"usage": {"node": replace(USAGE, peak_bytes=201)}},
        {"usage": {"node": replace(USAGE, peak_bytes=0)}},
        {"usage": {"node": replace(USAGE, kills=1)}},
        {"usage": {"node": replace(USAGE, restarts=1)}},
        {"usage": {"node": replace(USAGE, is_down=True)}},
        {"elections": ["db_node went from term 1 to 2"]},
        {"outcomes": Counter({APPROVED: 1_200, REJECTED: 1})},
        {"outcomes": Counter({APPROVED: 1_201})},
        {"refusals": Counter(queue_full=1)},
        {"orders_per_s": [20.0, 0.0]},
        {"audit": AUDIT.replace("Mismatches: 0", "Mismatches: 1")},
        {"audit": f"Not checked: orders in progress (1).\n{AUDIT}"},
    ],
)
def test_one_flaw_fails_a_run(change: dict[str, Any]) -> None:
    assert not list(PASSED.failures())
    assert len(list(replace(PASSED, **change).failures())) == 1
