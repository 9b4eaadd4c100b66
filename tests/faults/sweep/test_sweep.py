"""A seeded sample of the sweep, and checks that the sweep can find something."""

import pytest

from tests.faults.sweep.campaign import sample
from tests.faults.sweep.cases import PROGRAM, Case, find_cases, load_program, run_case
from tests.faults.sweep.life import Failure
from tests.faults.sweep.subject import Subject

_SEED = 0
_SAMPLE_SIZE = 4
# There is one function for each stage of the order's life.
_STAGES = (
    "order_queue.queue_core:QueueCore._push/raise",
    "db_node.keyspace:Keyspace.commit/none",
    "db_node.database_machine:DatabaseMachine.restore/raise",
    "order_queue.records.rows:RowFormat.batch_of/raise",
    "bookstore.shop.rules.convert:order_record_to_proto/type",
    "payment.payments:Payments.compensate/raise",
    "order_queue.completed.record_pages:RecordPages.remove/raise",
)


def test_the_shop_survives_a_sample_of_the_bugs_in_an_orders_whole_life() -> None:
    cases = find_cases(["sale"])
    assert {case.name for case in cases} >= {f"sale/{stage}" for stage in _STAGES}
    program = load_program()
    for case in sample(cases, _SAMPLE_SIZE, _SEED):
        assert not run_case(case, program).failures, f"{PROGRAM} --replay {case.name}"


# Not in CI: it tests the sweep itself.
@pytest.mark.slow
def test_the_sweep_notices_a_bug_that_stops_other_orders(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Subject, "is_concerned", lambda *_: True)
    result = run_case(Case.parse("sale/db_node.keyspace:Keyspace.hold/raise"), load_program())
    assert list(result.failures) == [Failure.OTHERS_BLOCKED]
