"""What a fault is, which faults a process can have, and how a fault reports its progress."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator
from enum import StrEnum
from typing import Annotated, Final

import msgspec

from lab.faults import in_process
from lab.faults.in_protocols import messages_of
from lab.timeline import Timeline
from utils.cluster.topology import NODE_PREFIXES, PAYMENT, cluster_of

DURATION_S_MAX: Final = 60


class FaultKind(StrEnum):
    KILL = "kill"
    DOWN = "down"
    PAUSE = "pause"
    PARTITION = "cut"
    ONE_WAY_PARTITION = "deafen"
    SLOW = "slow"
    DISK = "disk"
    BUG = "bug"
    DIE_AT = "die-at"
    PAUSE_AT = "pause-at"
    # These three are over as soon as they have begun.
    TIMEOUT = "timeout"
    CAMPAIGN = "campaign"
    DROP = "drop"


_AT_POINTS: Final = (FaultKind.DIE_AT, FaultKind.PAUSE_AT)


class Fault(msgspec.Struct, frozen=True):
    """A requested or active fault. `effect` describes the observed result, and is empty until there is one."""

    kind: FaultKind
    process: str
    duration_s: Annotated[float, msgspec.Meta(gt=0, le=DURATION_S_MAX)]
    effect: str = ""
    # This Unix time is only for display.
    ends_at_ms: int = 0
    # For DIE_AT and PAUSE_AT, the label of the crash point (see lab/faults/in_process.py). A PARTITION may have one.
    point: str = ""
    # For DROP, the kind of message that the process loses (see lab/faults/in_protocols.py).
    message: str = ""


def check(fault: Fault) -> None:
    """Raises ValueError if the fault cannot be applied to its process."""
    cluster = cluster_of(fault.process)
    points = [str(point) for point in in_process.points_of(cluster)]
    if fault.kind is FaultKind.DISK and not points:
        raise ValueError(f"{fault.process} writes nothing that an order waits for")
    if fault.kind is FaultKind.BUG and fault.process != PAYMENT:
        raise ValueError(f"only {PAYMENT} can be given a bug")
    needs_point = fault.kind in _AT_POINTS or (fault.kind is FaultKind.PARTITION and fault.point != "")
    if (fault.point in points) is not needs_point:
        raise ValueError(f"{fault.process} has no crash point {fault.point!r}")
    valid_messages = messages_of(cluster) if fault.kind is FaultKind.DROP else ("",)
    if fault.message not in valid_messages:
        raise ValueError(f"this fault of {fault.process} cannot drop the message {fault.message!r}")
    if fault.kind in (FaultKind.TIMEOUT, FaultKind.CAMPAIGN) and cluster not in NODE_PREFIXES:
        raise ValueError(f"{fault.process} takes part in no election")


class FaultRun:
    """One fault's progress. The injection reports to it, and is cancelled when `timer` expires."""

    def __init__(self, fault: Fault, timeline: Timeline, on_change: Callable[[], None]) -> None:
        self.fault = fault
        self.timer = asyncio.timeout(None)
        self.is_preparing = self.has_begun = False
        # What to report if the fault ends now, before it has begun.
        self.why_not = "the fault ended before it took effect"
        self._timeline = timeline
        self._on_change = on_change

    def show(self, effect: str, *, for_s: float | None = None) -> None:
        """`for_s` restarts the timer."""
        self.fault = msgspec.structs.replace(self.fault, effect=effect)
        if for_s is not None:
            self.timer.reschedule(asyncio.get_running_loop().time() + for_s)
            self.fault = msgspec.structs.replace(self.fault, ends_at_ms=round((time.time() + for_s) * 1_000))
        self._on_change()

    def note(self, what: str, **fields: str) -> None:
        details = {name: value for name in ("point", "message") if (value := getattr(self.fault, name))}
        self._timeline.note(self.fault.process, what, fault=self.fault.kind.value, **details, **fields)

    @contextlib.contextmanager
    def in_effect(self, *, is_noted: bool = False) -> Iterator[None]:
        """Leave the block before undoing the fault, so that its end precedes the events that follow from it."""
        self.has_begun = True
        if not is_noted:
            self.note("fault began")
        try:
            yield
        finally:
            self.note("fault ended")
