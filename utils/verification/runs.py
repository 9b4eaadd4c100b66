"""One service's table of verification runs. The size of the table is bounded.

A run starts when its order arrives. If a notification or a stop request arrives first, the run is pending until then. A
run is normally evicted when the orchestrator sends the final vector clock. If the orchestrator has crashed, the run is
evicted some time after its deadline instead. A tombstone with the run's id and clock is kept for a while, so that late
messages do not restart the run.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple

from utils.clocks.vector_clock import VectorClock
from utils.observe.logging import get_logger
from utils.rpc.errors import AlreadyExists, FailedPrecondition, InvalidArgument, ResourceExhausted
from utils.verification.events import PREREQUISITES, SERVICES, Event
from utils.verification.run_state import RunState

log = get_logger()


@dataclass(frozen=True)
class RunLimits:
    """The bounds on how many runs a service keeps, and for how long."""

    started_max: int = 4_096
    pending_max: int = 4_096
    pending_age_s_max: float = 30.0
    tombstones_max: int = 16_384
    tombstone_age_s_max: float = 120.0
    deadline_s_max: float = 60.0
    # The orchestrator is presumed dead if it has not sent Forget this long after a run's deadline.
    linger_s: float = 30.0
    sweep_interval_s: float = 1.0


class RunId(NamedTuple):
    """Identifies one attempt to verify an order. A retry through another orchestrator gets a new `run`."""

    order_id: str
    run: str


class LocalRun(RunState):
    """A RunState whose changes can be awaited."""

    def __init__(self, run_id: RunId, service: str, expires_at: float) -> None:
        super().__init__(service)
        self.run_id = run_id
        self.expires_at = expires_at
        # The deadline is None until the order arrives.
        self.deadline: float | None = None
        # Maps the names of the other two services to their addresses, which come from the RunStart message.
        self.peers: Mapping[str, str] = {}
        self.active = False
        self.stopped = asyncio.Event()
        # True if this service stopped the run itself, as opposed to a peer or the orchestrator.
        self.has_failed = False
        # See `VerificationPeer.announce_model`.
        self.uses_model = False
        self.evicted = False
        self._changed = asyncio.Event()
        self._work_scope: asyncio.Timeout | None = None

    def merge_notification(self, sender: str, clock: VectorClock) -> None:
        super().merge_notification(sender, clock)
        self._changed.set()

    def stop(self, cause: str) -> bool:
        if self._work_scope is not None and not self.stopped.is_set():
            self._work_scope.reschedule(0)
        self.stopped.set()
        self._changed.set()
        return super().stop(cause)

    async def prerequisites(self, event: Event) -> None:
        """Waits until all prerequisites of `event` have happened, or the run is stopped."""
        for prerequisite in PREREQUISITES[event]:
            await self.wait_for(prerequisite)

    async def wait_for(self, event: Event) -> None:
        """Waits until the clock shows that `event` has happened, or the run is stopped."""
        while not (self.knows(event) or self.stopped.is_set()):
            self._changed.clear()
            await self._changed.wait()

    async def until_stopped(self, work: Awaitable[object]) -> None:
        """Awaits `work` and propagates its errors. If the run is stopped meanwhile, cancels `work` and returns.

        The work runs in the caller's task, so no stop can come between work that never waits and its event.
        """
        try:
            # This timeout has no deadline until `stop` makes it expire.
            async with asyncio.timeout(None) as self._work_scope:
                await work
        except TimeoutError:
            if not self.stopped.is_set():
                raise
        finally:
            self._work_scope = None


class RunTable:
    """All runs of one service. Use the table from a single event loop. All times are on that loop's clock."""

    def __init__(self, service: str, limits: RunLimits) -> None:
        self._service = service
        self._limits = limits
        self._pending: dict[RunId, LocalRun] = {}
        self._started: dict[RunId, LocalRun] = {}
        # Each run's expiry time and last clock. The oldest comes first, so a sweep need not read them all.
        self._tombstones: OrderedDict[RunId, tuple[float, VectorClock]] = OrderedDict()
        self._sweeper: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._pending) + len(self._started) + len(self._tombstones)

    @contextmanager
    def begin(self, run_id: RunId, clock: VectorClock, deadline_s: float) -> Iterator[LocalRun]:
        """Starts the run of an order that has arrived. The run is active inside the `with` block.

        Raises InvalidArgument for an invalid deadline or clock, AlreadyExists if the run has already started,
        FailedPrecondition if it was evicted, and ResourceExhausted if too many runs are active.
        """
        if not 0 < deadline_s <= self._limits.deadline_s_max:
            raise InvalidArgument(f"deadline_ms must be from 1 to {self._limits.deadline_s_max * 1_000:.0f}")
        if any(clock[service] for service in SERVICES):
            raise InvalidArgument("the first clock must count no verification event, or checks would start too early")
        if run_id in self._started:
            raise AlreadyExists("this run has already started")
        if run_id in self._tombstones:
            raise FailedPrecondition("this run has already completed")
        self._make_room()
        run = self._pending.pop(run_id, None) or LocalRun(run_id, self._service, 0.0)
        run.deadline = asyncio.get_running_loop().time() + deadline_s
        run.expires_at = run.deadline + self._limits.linger_s
        run.receive(clock)
        self._started[run_id] = run
        self._schedule_sweep()
        run.active = True
        try:
            yield run
        finally:
            run.active = False

    def get_or_create(self, run_id: RunId) -> LocalRun | None:
        """Returns the run, or None if it was evicted.

        Adds an unknown run as pending, or raises ResourceExhausted if too many runs are already pending.
        """
        if run_id in self._tombstones:
            return None
        if run := self._started.get(run_id) or self._pending.get(run_id):
            return run
        if len(self._pending) >= self._limits.pending_max:
            raise ResourceExhausted(f"{len(self._pending)} runs are already pending")
        run = LocalRun(run_id, self._service, asyncio.get_running_loop().time() + self._limits.pending_age_s_max)
        self._pending[run_id] = run
        self._schedule_sweep()
        return run

    def evict(self, run_id: RunId) -> VectorClock:
        """Replaces the run with a tombstone, idempotently.

        Returns the run's last clock, or an empty clock if the run is unknown.
        """
        if run_id in self._tombstones:
            return self._tombstones[run_id][1]
        run = self._started.pop(run_id, None) or self._pending.pop(run_id, None)
        if run is not None:
            run.stop("forgotten")
            run.evicted = True
        clock = run.clock if run is not None else VectorClock()
        while len(self._tombstones) >= self._limits.tombstones_max:
            self._tombstones.popitem(last=False)
        self._tombstones[run_id] = (asyncio.get_running_loop().time() + self._limits.tombstone_age_s_max, clock)
        self._schedule_sweep()
        return clock

    def close(self) -> None:
        for run in self._started.values():
            run.stop("shutdown")
        if self._sweeper is not None:
            self._sweeper.cancel()
            self._sweeper = None

    def _make_room(self) -> None:
        if len(self._started) < self._limits.started_max:
            return
        # Make room by evicting an inactive run. Such runs pile up only if their orchestrator crashed before sending
        # Forget.
        inactive = next((run_id for run_id, run in self._started.items() if not run.active), None)
        if inactive is None:
            raise ResourceExhausted(f"{len(self._started)} runs are active")
        self.evict(inactive)

    def _schedule_sweep(self) -> None:
        if self._sweeper is None:
            self._sweeper = asyncio.get_running_loop().call_later(self._limits.sweep_interval_s, self._sweep)

    def _sweep(self) -> None:
        self._sweeper = None
        now = asyncio.get_running_loop().time()
        for run_id in [run_id for run_id, run in self._started.items() if run.expires_at <= now and not run.active]:
            log.warning("a run has expired without its final clock", **run_id._asdict())
            self.evict(run_id)
        for run_id in [run_id for run_id, run in self._pending.items() if run.expires_at <= now]:
            self._pending.pop(run_id).stop("expired")
        while self._tombstones and next(iter(self._tombstones.values()))[0] <= now:
            self._tombstones.popitem(last=False)
        if len(self):
            self._schedule_sweep()
