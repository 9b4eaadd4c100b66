"""The states of the machine in which a shop is measured.

Every shop goes through a condition in its own thread, and all do so at the same time. Only the holder of `turn` fails
a leader. The others wait meanwhile, which takes little CPU time.
"""

import contextlib
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from benchmarks.customer import approvals
from benchmarks.failover.shop import KILLED, Shop
from benchmarks.stalls import Rhythm, Stalls, pin, pin_thread, usable_cores
from benchmarks.starvation import ONSET_S

STARVED_PERCENT: Final = 5
SALES_S: Final = 60.0
_WARM_UP_PAUSES: Final = 8
# The failed node catches up, and its peers' timeouts shrink.
_REST_S: Final = 5.0
# The shop completes its last order, and its timeouts shrink, so each repetition starts alike.
_REST_AFTER_SALES_S: Final = 25.0
_STARVED_S_MIN: Final = 20.0
_AFTER_STARVATION_S: Final = 10.0
_POLL_S: Final = 0.1


class Trial(NamedTuple):
    cluster: str
    fault: str
    # From 0 up to 1: how much of the time between two pauses has passed when the leader fails.
    moment: float


@dataclass(frozen=True, kw_only=True)
class Run:
    """One shop's part in a condition. Each shop has another `phase` for its stalls."""

    shop: Shop
    phase: float
    turn: threading.Lock
    trials: Sequence[Trial]


# Yields each trial with the seconds that its failover took.
Failovers = Iterator[tuple[Trial, float]]


def _calm(run: Run) -> Failovers:
    for trial in run.trials:
        with _turn(run, after=partial(run.shop.wait, _POLL_S)):
            seconds = run.shop.failover_s(trial.cluster, trial.fault)
        yield trial, seconds
        run.shop.leader(trial.cluster)
        run.shop.wait(_REST_S)


def _pausing(rhythm: Rhythm, run: Run) -> Failovers:
    def wait_for(trial: Trial) -> None:
        stalls.wait_for_next()
        run.shop.wait(trial.moment * rhythm.running_s)

    # A restarted node knows nothing of earlier pauses, and its short timeouts would hide those of its peers.
    pauses_at_restart: Counter[str] = Counter()
    with Stalls(run.shop.pids, rhythm, run.phase) as stalls:
        for trial in run.trials:
            # The turn begins after one more pause.
            while stalls.count - pauses_at_restart[trial.cluster] < _WARM_UP_PAUSES - 1:
                run.shop.wait(_POLL_S)
            with _turn(run, after=partial(wait_for, trial)):
                seconds = run.shop.failover_s(trial.cluster, trial.fault, stalls)
            yield trial, seconds
            run.shop.leader(trial.cluster)
            if trial.fault == KILLED:
                pauses_at_restart[trial.cluster] = stalls.count


def _after_starvation(run: Run) -> Failovers:
    for trial in run.trials:
        with contextlib.ExitStack() as turn:
            # The starvation lasts until this shop has its turn, so that the fault comes at the right time.
            with _starved(run):
                run.shop.wait(_STARVED_S_MIN)
                turn.enter_context(_turn(run, after=partial(run.shop.wait, _POLL_S)))
            run.shop.wait(_AFTER_STARVATION_S)
            seconds = run.shop.failover_s(trial.cluster, trial.fault)
        yield trial, seconds
        run.shop.leader(trial.cluster)


def starved_sales(run: Run, repetitions: int) -> Iterator[int]:
    """Yields the orders that each repetition approves in SALES_S. The shops never run at the same moment."""
    for repetition in range(repetitions):
        if repetition:
            run.shop.wait(_REST_AFTER_SALES_S)
        with _starved(run):
            run.shop.wait(ONSET_S)
            orders = sum(1 for _ in approvals(run.shop.system.orchestrator_url, SALES_S))
        yield orders


@contextlib.contextmanager
def _turn(run: Run, *, after: Callable[[], None]) -> Iterator[None]:
    """Takes the turn at the first moment at which `after` returns and the turn is free."""
    after()
    while not run.turn.acquire(blocking=False):
        after()
    try:
        yield
    finally:
        run.turn.release()


@contextlib.contextmanager
def _starved(run: Run) -> Iterator[None]:
    *others, core = cores = usable_cores()
    # The thread that stalls the shop inherits these cores, so it never waits for the shop.
    pin_thread(threading.get_native_id(), others)
    for pid in run.shop.pids:
        pin(pid, [core])
    with Stalls(run.shop.pids, Rhythm.of_share(STARVED_PERCENT), run.phase):
        yield
    for pid in run.shop.pids:
        pin(pid, cores)


class Condition(NamedTuple):
    label: str
    measure: Callable[[Run], Failovers]
    # A failover may take this multiple of its goal on a calm machine.
    goal_ratio: int


CONDITIONS: Final = {
    "calm": Condition("a calm machine", _calm, 1),
    "pauses": Condition("pauses of 0.4 s every 10 s", partial(_pausing, Rhythm(stopped_s=0.4, period_s=10)), 2),
    "long-pauses": Condition("pauses of 0.9 s every 9 s", partial(_pausing, Rhythm(stopped_s=0.9, period_s=9)), 2),
    "after-starvation": Condition(f"{_AFTER_STARVATION_S:.0f} s after starvation", _after_starvation, 2),
}
