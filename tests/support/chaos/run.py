"""One chaos run: clients place orders while scheduled faults are injected, then the result is checked."""

import contextlib
import math
import secrets
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from tests.support.chaos.actor import Actor
from tests.support.chaos.browser import Browser
from tests.support.chaos.checker import END_S_MAX, Violation, check
from tests.support.chaos.evidence import Evidence
from tests.support.chaos.gaps import longest_by_phase
from tests.support.chaos.history import REFUNDED, Exchange, History, PaymentMethod, Recorder
from tests.support.chaos.injector import Injector
from tests.support.chaos.inventory import SIMULATED_METHODS, Inventory
from tests.support.chaos.machines import Machines, possible_faults
from tests.support.chaos.observer import Observer
from tests.support.chaos.refunder import Refunder
from tests.support.chaos.schedule import Fault, Kind, disk_faults, outages, schedule
from tests.support.chaos.shop_client import ShopClient
from tests.support.chaos.shopper import Shopper
from tests.support.chaos.verdict import Verdict

SHOPPERS = 16
BROWSERS = 4
# A run is inconclusive if the average time between its faults exceeds this many seconds.
SECONDS_PER_CYCLE_MAX = 30.0
WARM_UP_S = 3.0
# How long clients may take to finish: the time allowed for an order to complete, plus time for one last response.
FINISH_S = END_S_MAX + 60.0
# How long to wait for new orders to complete after a fault. This is longer than any order is allowed to take.
CALM_TIMEOUT_S = END_S_MAX + 10.0
EDITIONS_PER_MINUTE = 12
# The longest allowed gap between completed orders while only a single cluster node is down. It allows for a busy
# machine. The simulator (tests/faults/system) enforces 3 s in virtual time.
GAP_S_MAX = 10.0


@dataclass(frozen=True)
class Plan:
    """A run lasts for `cycles` faults, or for `seconds` if `cycles` is None.

    `where` is the command-line option that selects the environment. `gap_s_max` is the longest allowed time without a
    completed order. Leave `gap_s_max` unlimited on a shared machine. If `outages` names dependencies, the only faults
    are their outages of `outage_s` each. With `disks`, the only faults are damaged disks.
    """

    seed: int
    seconds: float
    cycles: int | None = None
    where: str = ""
    gap_s_max: float = math.inf
    outages: tuple[str, ...] = ()
    outage_s: float = 0.0
    disks: bool = False

    def faults(self, possible: Collection[Kind]) -> Iterator[Fault]:
        if self.disks:
            return disk_faults(self.seed)
        return outages(self.seed, self.outages, self.outage_s) if self.outages else schedule(self.seed, possible)

    def enough(self, done: int, elapsed_s: float) -> bool:
        return elapsed_s >= self.seconds if self.cycles is None else done >= self.cycles

    @property
    def cycles_min(self) -> int:
        return int(self.seconds / SECONDS_PER_CYCLE_MAX) if self.cycles is None else self.cycles

    @property
    def command(self) -> str:
        """The command that replays this run."""
        length = f"--seconds {self.seconds:.0f}" if self.cycles is None else f"--cycles {self.cycles}"
        where = f" {self.where}" if self.where else ""
        if self.outages:
            where += f" --outages {' '.join(self.outages)} --outage-s {self.outage_s:g}"
        if self.disks:
            where += " --disks"
        return f"python -m tests.faults.chaos{where} --seed {self.seed} {length}"


def new_seed() -> int:
    return secrets.randbelow(10**9)


def run(plan: Plan, machines: Machines, directory: Path, say: Callable[[str], None]) -> Verdict:
    """Runs `plan` with the faults that its seed generates, and saves the history and the evidence in `directory`."""
    say(f"seed {plan.seed}; replay with: {plan.command}")
    return play(plan, plan.faults(possible_faults(machines)), machines, directory, say)


def play(
    plan: Plan, faults: Iterator[Fault], machines: Machines, directory: Path, say: Callable[[str], None]
) -> Verdict:
    """Runs `plan` with the given `faults`."""
    with Observer(machines) as observer:
        stage = Stage(plan, machines, observer, SIMULATED_METHODS, say)
        recorder, closing = stage.recorder, stage.closing
        shoppers = [Shopper(plan.seed + n, stage.inventory, stage.shop, recorder, closing) for n in range(SHOPPERS)]
        stage.perform(faults, [*shoppers, *stage.browsers(), Refunder(plan.seed, observer.refund, recorder, closing)])
        evidence = stage.gather(directory)
    verdict = stage.judge(evidence, check(recorder.history, evidence))
    verdict.responses[REFUNDED] = _refunded(recorder.history)
    for line in verdict.report():
        say(line)
    return verdict


class Stage:
    """What every run needs: a stocked shop, a client that records its requests, and a fault injector."""

    def __init__(
        self,
        plan: Plan,
        machines: Machines,
        observer: Observer,
        methods: dict[PaymentMethod, int],
        say: Callable[[str], None],
    ) -> None:
        self._plan, self._observer, self._say = plan, observer, say
        expected_s = plan.seconds if plan.cycles is None else plan.cycles * (SECONDS_PER_CYCLE_MAX + plan.outage_s)
        self.inventory = Inventory(5 + int(expected_s / 60 * EDITIONS_PER_MINUTE), plan.seed, methods)
        observer.write_inventory(self.inventory.copies(), self.inventory.prices_cents())
        self._before = observer.gather(set(), settle_s=END_S_MAX)
        self.recorder = Recorder({title: level.copies for title, level in self._before.stock.items()})
        self.shop = ShopClient(machines.shop_port, self.recorder)
        self.closing = threading.Event()
        self._injector = Injector(machines, observer=observer, shop=self.shop, recorder=self.recorder, say=self.say)
        self.healing = self._injector.healing
        self._unrecovered = ""

    def say(self, line: str) -> None:
        self._say(f"{self.recorder.now_s():7.1f} s  {line}")

    def browsers(self) -> list[Actor]:
        return [Browser(self._plan.seed + number, self.shop, self.closing) for number in range(BROWSERS)]

    def perform(
        self, faults: Iterator[Fault], actors: Sequence[Actor], linger: Callable[[], None] = lambda: None
    ) -> None:
        """Injects the faults while the actors work. They go on working until `linger` returns."""
        recorder, injector = self.recorder, self._injector
        for actor in actors:
            actor.start()
        try:
            unrecovered = _why_not(lambda: _disturb(self._plan, faults, injector, recorder, self._say))
            unrecovered = unrecovered or _why_not(injector.wait_until_running)
            recorder.history.healed_at_s = recorder.now_s()
            self.say(f"{unrecovered or 'healed'}; waiting for the last orders")
            linger()
        finally:
            self.closing.set()
            finish_by = time.monotonic() + FINISH_S
            # The stack joins every actor, even if one of them has failed.
            with contextlib.closing(self.shop), contextlib.ExitStack() as joins:
                for actor in actors:
                    joins.callback(lambda actor=actor: actor.join(max(0.0, finish_by - time.monotonic())))
        self._unrecovered = unrecovered or _why_not(injector.wait_until_healthy)

    def gather(self, directory: Path) -> Evidence:
        """Also saves the history and the evidence in `directory`."""
        history = self.recorder.history
        evidence = self._observer.gather(history.order_ids(), settle_s=END_S_MAX).since(self._before)
        history.save(directory / "history.json")
        (directory / "evidence.json").write_bytes(msgspec.json.encode(evidence))
        return evidence

    def judge(self, evidence: Evidence, violations: list[Violation]) -> Verdict:
        history = self.recorder.history
        return Verdict(
            orders=len(history.order_ids()),
            fault_cycles=len(history.disturbances),
            violations=violations + self._injector.violations,
            gaps=longest_by_phase(history),
            responses=responses_of(history),
            cycles_min=self._plan.cycles_min,
            handed_out=len({order_id for hand_out in evidence.hand_outs for order_id in hand_out.order_ids}),
            gap_s_max=self._plan.gap_s_max,
            unrecovered=self._unrecovered,
        )


def _disturb(
    plan: Plan, faults: Iterator[Fault], injector: Injector, recorder: Recorder, say: Callable[[str], None]
) -> None:
    """Raises TimeoutError if the system does not recover from a fault."""
    time.sleep(WARM_UP_S)
    began_s = recorder.now_s()
    for done, fault in enumerate(faults, 1):
        _, seen = recorder.counts()
        injector.inject(fault)
        calm = recorder.wait_for_outcomes(fault.calm_orders, CALM_TIMEOUT_S)
        ends = sum(bool(exchange.end) for exchange in recorder.seen_since(seen))
        orders, _ = recorder.counts()
        say(
            f"{recorder.now_s():7.1f} s    {orders} orders so far, {ends} outcomes since the fault"
            + ("" if calm else f"; fewer than {fault.calm_orders} new orders completed in {CALM_TIMEOUT_S:.0f} s")
        )
        if plan.enough(done, recorder.now_s() - began_s):
            return
    raise AssertionError("fewer faults than planned")


def _why_not(wait: Callable[[], None]) -> str:
    """Calls `wait`. Returns the error message if the call raises TimeoutError, and "" otherwise."""
    try:
        wait()
    except TimeoutError as error:
        return str(error)
    return ""


def responses_of(history: History) -> Counter[str]:
    return Counter(map(_response_kind, history.exchanges))


def _refunded(history: History) -> int:
    return sum(bool(refund.codes) for refund in history.refunds.values())


def _response_kind(exchange: Exchange) -> str:
    if exchange.end:
        return " ".join((exchange.end, *exchange.reason_codes))
    return exchange.error_code or exchange.order_status or "no response"
