"""A leader's vector clock for one order, and the event history that is stored with the order's decision.

All executors count as one host in an event history, but a leader does not know which attempts its predecessors began.
Each leader therefore starts counting at epoch * COUNTS_PER_EPOCH, so the count always increases across epochs.
"""

import msgspec

from utils.clocks.history import (
    EVENTS_MAX,
    ORDER_EXECUTOR,
    WAIVED,
    EventHistory,
    PackedClock,
    append_event,
    last_clock,
    pack_clock,
    unpack,
    unpack_clock,
)
from utils.clocks.vector_clock import VectorClock
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt

# Each epoch gets its own range of clock values. The range is so large that a leader cannot exhaust it on one order.
COUNTS_PER_EPOCH = 1 << 20
# An order's history has at most this many events. The queue never accepts a result with a longer history
# (utils.wire.convert).
RESULT_EVENTS_MAX = 64


class OrderClock:
    def __init__(self, epoch: int, received: PackedClock) -> None:
        """`received` is the vector clock that the queue returned together with the order."""
        self._clock = unpack_clock(received).merge(VectorClock({ORDER_EXECUTOR: epoch * COUNTS_PER_EPOCH}))
        self._preparing: Attempt | None = None
        self._decision: OrderDecision | None = None
        self._history: EventHistory = ()
        # These events follow the decision, so they are not part of the history that is stored with it.
        self._waivers: EventHistory = ()
        # The latest event history received from each participant.
        self._by_participant: dict[str, EventHistory] = {}

    @property
    def now(self) -> PackedClock:
        return pack_clock(self._clock)

    @property
    def history(self) -> EventHistory:
        """The latest events of the executors and of each participant."""
        parts = (self._history + self._waivers, *self._by_participant.values())
        return tuple(event for part in parts for event in part[-(RESULT_EVENTS_MAX // len(parts)) :])

    def voted(self, clock: PackedClock) -> None:
        self._clock = self._clock.merge(unpack_clock(clock))

    def acknowledged(self, participant: str, history: EventHistory) -> None:
        """Keeps the participant's newest history, since acknowledgements may arrive out of order."""
        clock = last_clock(history)
        if last_clock(self._by_participant.get(participant, ())) <= clock:
            self._by_participant[participant] = history
        self._clock = self._clock.merge(clock)

    def prepare(self, attempt: Attempt) -> PackedClock:
        """Returns the clock to send with a Prepare. An attempt counts as one event, even if its Prepare is retried."""
        if attempt != self._preparing:
            self._preparing = attempt
            self._append("prepare", attempt)
        return self.now

    def decide(self, decision: OrderDecision) -> OrderDecision:
        """Returns the decision with its event history attached. A retried proposal gets the identical decision."""
        if self._decision is None:
            self._append("commit decided" if decision.commit else "reject decided", decision.attempt)
            self._decision = msgspec.structs.replace(decision, history=self._history)
        return self._decision

    def cancel(self, decision: OrderDecision) -> OrderDecision:
        """Like `decide`, for the owner's rejection. Its event joins the history only if the log records it."""
        attempt = decision.attempt
        history = append_event(
            self._history, ORDER_EXECUTOR, "reject decided", self._clock, epoch=attempt.epoch, number=attempt.number
        )
        self._clock = last_clock(history)
        return msgspec.structs.replace(decision, history=history[-EVENTS_MAX:])

    def waived(self, participant: str, operator: str) -> None:
        """Notes who did without an acknowledgement. The queue stores this event with the order's result."""
        name = f"{operator}{WAIVED}{participant}"
        self._waivers = append_event(self._waivers, ORDER_EXECUTOR, name, self._clock)
        self._clock = last_clock(self._waivers)

    def recorded(self, decision: OrderDecision) -> None:
        """Adopts the event history of the recorded decision, which may come from an earlier leader."""
        self._history = decision.history
        self._clock = self._clock.merge(last_clock(decision.history))

    def _append(self, name: str, attempt: Attempt) -> None:
        history = append_event(
            self._history, ORDER_EXECUTOR, name, self._clock, epoch=attempt.epoch, number=attempt.number
        )
        self._history = history[-EVENTS_MAX:]
        self._clock = last_clock(history)


def logged_clocks(history: EventHistory) -> dict[str, dict[str, int]]:
    """Returns the clocks of the executors' latest "prepare" and "decided". A Prepare has no log line of its own."""
    own = (event for event in map(unpack, history) if event.host == ORDER_EXECUTOR and WAIVED not in event.name)
    return {"prepare" if event.name == "prepare" else "decided": event.clock.counts for event in own}
