"""The counters and checks on which the comparisons of `make bench` and `make bench-against` rest."""

import math
import signal
import subprocess
import sys
from collections.abc import Iterator

import psutil
import pytest

from benchmarks import figures, rush
from benchmarks.against import ratio_with_interval
from benchmarks.comparison import Ratio, fastest, verdict, verdicts
from benchmarks.drive import APPROVED, REJECTED, LoadPhase
from benchmarks.failover.report import RELEASE_1_4, RELEASE_1_5, Case, Report
from benchmarks.processes import Usage, growth, paused
from benchmarks.shops import Shop
from benchmarks.stalls import Rhythm, Stalls
from tests.support.waiting import eventually

# For each line of input, a second thread of a child process sleeps 50 times and computes for 30 ms.
WORKER = """
import os, sys, threading, time
def work():
    print(flush=True)
    for _ in sys.stdin:
        for _ in range(50):
            time.sleep(0.001)
        until = time.process_time() + 0.03
        while time.process_time() < until:
            pass
        print(flush=True)
if os.fork():
    os.wait()
else:
    thread = threading.Thread(target=work)
    thread.start()
    thread.join()
"""


@pytest.fixture
def worker() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([sys.executable, "-c", WORKER], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        yield process


@pytest.mark.parametrize("child_is_named", [False, True])
def test_usage_counts_every_thread_of_every_descendant_once(worker: subprocess.Popen, child_is_named: bool) -> None:
    [child] = psutil.Process(worker.pid).children()
    services = {worker.pid: "parent"} | ({child.pid: "child"} if child_is_named else {})
    busy = "child" if child_is_named else "parent"
    before = Usage.of(services)
    worker.stdin.write(b"\n")
    worker.stdin.flush()
    worker.stdout.readline()
    after = Usage.of(services)
    assert sorted(pid for _, pid in after.cpu_ms) == sorted([worker.pid, child.pid])
    assert growth(before.cpu_ms, after.cpu_ms)[busy] >= 29
    if sys.platform == "linux":
        # On a loaded machine, a timer may expire before the thread has gone to sleep.
        assert 25 <= growth(before.wake_ups, after.wake_ups)[busy] < 100


def test_a_pause_stops_descendants_and_ends_on_an_error(worker: subprocess.Popen) -> None:
    [child] = psutil.Process(worker.pid).children()

    def fail_while_paused() -> None:
        with paused([worker.pid]):
            eventually(lambda: child.status() == psutil.STATUS_STOPPED, "the child to stop")
            raise InterruptedError

    with pytest.raises(InterruptedError):
        fail_while_paused()
    eventually(lambda: child.status() != psutil.STATUS_STOPPED, "the child to continue")


def test_stalls_stop_descendants_and_never_continue_a_stopped_leader(worker: subprocess.Popen) -> None:
    parent = psutil.Process(worker.pid)
    [child] = parent.children()
    try:
        with Stalls([worker.pid], Rhythm.of_share(5)) as stalls:
            eventually(lambda: child.status() == psutil.STATUS_STOPPED, "the child to stop")
            stalls.kept_stopped.add(child.pid)
            stalls.wait_for_next()
            child.send_signal(signal.SIGSTOP)
            stalls.wait_for_next()
        eventually(lambda: parent.status() != psutil.STATUS_STOPPED, "the parent to continue")
        eventually(lambda: child.status() == psutil.STATUS_STOPPED, "the child to be stopped")
    finally:
        child.resume()


@pytest.mark.parametrize(
    ("samples_s", "expected"),
    [([4.0], "met"), ([4.4], "within noise"), ([4.6], "MISSED"), ([math.inf], "MISSED"), ([1.0, 3.0, 30.0], "met")],
)
def test_a_failover_is_judged_by_that_of_release_1_4_on_a_calm_machine(samples_s: list[float], expected: str) -> None:
    report = Report([RELEASE_1_4, "new"])
    report.add_failover(Case("calm", "queue", "stopped"), RELEASE_1_4, 2.0)
    pausing = Case("pauses", "queue", "stopped")
    report.add_failover(pausing, RELEASE_1_4, 9.0)
    for seconds in samples_s:
        report.add_failover(pausing, "new", seconds)
    assert [row[-2:] for row in report.rows()] == [["-", "-"], ["≤ 4.00", expected]]


@pytest.mark.parametrize(("old", "new", "expected"), [(20, 20, "met"), (20, 17, "MISSED"), (0, 0, "-")])
def test_starved_sales_are_judged_by_those_of_release_1_5(old: int, new: int, expected: str) -> None:
    report = Report([RELEASE_1_5, "new"])
    report.add_sales(RELEASE_1_5, old)
    report.add_sales("new", new)
    assert [row[-1] for row in report.rows()] == [expected]


def test_starved_sales_add_up_over_the_repetitions_that_every_version_has_completed() -> None:
    report = Report([RELEASE_1_5, "new"])
    for version, orders in [(RELEASE_1_5, 5), ("new", 4), (RELEASE_1_5, 4), ("new", 6), (RELEASE_1_5, 7)]:
        report.add_sales(version, orders)
    [[_, label, old, new, _, verdict]] = report.rows()
    assert "2 runs" in label
    assert (old, new, verdict) == ("9", "10", "met")


@pytest.mark.parametrize(
    ("approved", "errors", "stored", "sold", "is_right"),
    [
        ("abc", 0, "abc", 3, True),
        ("abc", 1, "abcd", 4, True),
        ("abc", 0, "abcd", 4, False),
        ("abc", 0, "abd", 3, False),
        ("abc", 0, "abc", 2, False),
        ("a", 0, "a", 1, False),
    ],
)
def test_a_shop_must_have_stored_and_sold_what_it_approved(
    monkeypatch: pytest.MonkeyPatch, *, approved: str, errors: int, stored: str, sold: int, is_right: bool
) -> None:
    phase = LoadPhase(latencies_ms=[1.0] * 3, errors=[""] * errors, approved_ids=list(approved))
    monkeypatch.setattr(figures, "drive", lambda *_: phase)
    meter = figures.Meter(Shop(0, {}, lambda: set(stored), lambda: sold))
    meter.order(1, 1)
    if is_right:
        meter.check(timeout_s=0)
    else:
        with pytest.raises(RuntimeError, match="the shop approved"):
            meter.check(timeout_s=0)


@pytest.mark.parametrize(
    ("approved", "other", "stored", "sold", "error"),
    [
        ("ab", REJECTED, "ab", 2, ""),
        ("ab", "ConnectionResetError", "ab", 2, "1 buyers got no final response"),
        ("abc", REJECTED, "abc", 3, "approved 3"),
        ("a", REJECTED, "a", 1, "approved 1"),
        ("ab", REJECTED, "ab", 1, "sold 1"),
        ("ab", REJECTED, "ac", 2, "2 orders are only"),
        ("aa", REJECTED, "a", 2, "stored 1"),
    ],
)
def test_a_rush_must_sell_every_copy_once_and_respond_to_every_buyer(
    monkeypatch: pytest.MonkeyPatch, *, approved: str, other: str, stored: str, sold: int, error: str
) -> None:
    monkeypatch.setattr(rush, "COPIES", 2)
    purchases = [*(rush.Purchase(APPROVED, order_id) for order_id in approved), rush.Purchase(other)]
    if error:
        with pytest.raises(RuntimeError, match=error):
            rush.check(purchases, set(stored), sold)
    else:
        rush.check(purchases, set(stored), sold)


def test_a_goal_is_judged_by_the_median_and_the_range_of_the_ratios_within_each_run() -> None:
    def runs(*values: float) -> list[figures.Figures]:
        return [figures.Figures({figures.PEAK: value, "p50_ms": value}) for value in values]

    with_goal, without_goal = Ratio(figures.PEAK, "rival", goal=1.5), Ratio("p50_ms", "rival")
    # The ratio of the medians would be 1.
    ours, theirs = runs(13, 20, 40), runs(10, 40, 20)
    throughput, latency = (verdict(ratio, ours, theirs) for ratio in (with_goal, without_goal))
    assert throughput == {figures.PEAK: 1.3, "low": 0.5, "high": 2, "is_met": False}
    assert latency == {"p50_ms": 1.3, "low": 0.5, "high": 2}
    assert verdict(with_goal, runs(11, 15, 16), runs(10, 10, 10))["is_met"]
    assert not verdict(with_goal, runs(11, 14, 16), runs(10, 10, 10))["is_met"]


def test_the_fastest_tuning_of_the_rival_counts_in_each_run() -> None:
    rates = {"dbos-steps": (10, 30), "dbos-pinned": (20, 25), "plain": (99, 99)}
    found = {name: [figures.Figures({"orders_per_s": rate}) for rate in runs] for name, runs in rates.items()}
    ratio = Ratio("orders_per_s", "dbos-steps", tunings=("dbos-pinned",))
    assert [one.totals["orders_per_s"] for one in fastest(ratio, found)] == [20, 30]


def test_each_rate_the_peak_and_the_latency_are_compared_with_each_rival_at_its_best() -> None:
    rates = [figures.rate_with(clients) for clients in (1, 8, 32, 64)]

    def run(*values: float) -> list[figures.Figures]:
        measured = figures.Figures(dict(zip((*rates, "p50_ms"), values, strict=True)))
        measured.add_peak()
        return [measured]

    found = {
        "ours": run(30, 75, 120, 180, 30),
        "dbos-steps": run(100, 150, 80, 60, 10),
        "dbos-pinned": run(60, 110, 100, 90, 15),
        "dbos-replicated": run(50, 75, 60, 45, 20),
    }
    ratios = verdicts(found)["ratios"]
    expected = {"dbos-steps": [0.3, 0.5, 1.2, 2, 1.2, 3], "dbos-replicated": [0.6, 1, 2, 4, 2.4, 1.5]}
    for rival, of_rival in expected.items():
        assert [ratios[rival][figure][figure] for figure in (*rates, figures.PEAK, "p50_ms")] == of_rival


def test_a_figure_is_averaged_over_the_turns_that_measured_it() -> None:
    turns = [figures.Figures() for _ in range(3)]
    turns[0].add("cpu_ms", {"queue": 10, "payment": 2}, 1)
    turns[1].add("cpu_ms", {"queue": 20, "payment": 4}, 1)
    turns[2].add("idle_cpu_percent", {"queue": 3}, 1)
    assert figures.mean_of(turns) == figures.Figures(
        {"cpu_ms": 18, "idle_cpu_percent": 3}, {"cpu_ms": {"queue": 15, "payment": 3}, "idle_cpu_percent": {"queue": 3}}
    )


def test_the_interval_of_a_ratio_is_that_of_a_paired_t_test() -> None:
    # The logarithms are ln 2 and 0, five times each, and t is 2.262 for nine degrees of freedom.
    pairs = [(10.0, 20.0), (30.0, 30.0)] * 5
    margin = 2.262 / 6
    assert ratio_with_interval(pairs) == pytest.approx([2**0.5, 2 ** (0.5 - margin), 2 ** (0.5 + margin)], rel=0.002)
