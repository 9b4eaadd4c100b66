import json
from collections import Counter

from tests.faults.machines.host_load import Sample
from tests.faults.machines.report import Report
from tests.support.chaos.checker import Rule, Violation
from tests.support.chaos.history import APPROVED, REJECTED, Disturbance, Exchange, History, Route
from tests.support.chaos.live.journal import Deed


def order(key, sent_at_s, answered_at_s, status=APPROVED):
    return Exchange(key, Route.CHECKOUT, sent_at_s, answered_at_s, order_id=key if status else "", order_status=status)


def report(*exchanges, healed_at_s, violations=()):
    history = History({}, exchanges=list(exchanges), healed_at_s=healed_at_s)
    history.disturbances.append(Disturbance("w1 is dead", True, 1.5, healed_at_s))
    return Report(
        history,
        list(violations),
        Counter(Deed),
        machines_killed=1,
        idle_cores=0.2,
        certificate_renewals=0,
        host_samples=[Sample(0.5, 10, 1), Sample(5, 100, 70), Sample(10, 98, 50), Sample(15, 10, 1)],
        steps=[(0.2, "w1 is partitioned"), (1.5, "w1 is killed"), (13, "w1 returns")],
    )


def test_a_time_in_which_no_order_is_even_accepted_is_a_gap():
    # Asking again about a completed order does not end the gap.
    exchanges = order("a", 0, 1), order("b", 2, 3, status=""), order("a", 7, 8), order("b", 13, 14)
    *_, phase, of_phase, failure, of_failure, summary = report(*exchanges, healed_at_s=15).lines()
    assert phase == "longest gap  13.0 s, slowest order  12.0 s: w1 is dead"
    assert failure == "STALLED: no order was approved in 13.0 s, and 10 are allowed"
    assert of_phase == of_failure
    assert (
        of_failure
        == '  the gap began at 1.0 s, 0.5 s before "w1 is killed"; the host was 99 % busy, with 60 runnable threads'
    )
    assert json.loads(summary)["longest_gap_s"] == 13


def test_a_shop_that_only_rejects_orders_does_not_sell():
    exchanges = order("a", 0, 1), order("b", 5, 6, status=REJECTED), order("c", 11, 12)
    assert report(*exchanges, healed_at_s=12).longest_gap_s == 11


def test_a_shop_that_never_sells_again_fails_the_run():
    # The time before the first request is no gap.
    assert not list(report(order("a", 60, 61), healed_at_s=65).failures())
    assert report(order("a", 0, 1), healed_at_s=60).longest_gap_s == 59


def test_the_summary_counts_lost_orders_among_the_violations():
    violations = Violation(Rule.LOST, "a"), Violation(Rule.STOCK, "Book A")
    summary = json.loads(list(report(order("a", 0, 1), healed_at_s=2, violations=violations).lines())[-1])
    assert (summary["lost"], summary["violations"]) == (1, 2)
