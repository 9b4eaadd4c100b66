"""The vector clock of one order at one leader, and the story that the log keeps with the order's decision.

The executors are one host in a story. Their leaders count its events one after another, but a leader does not know
which attempts the ones before it began. So each leader counts from a number of its epoch: no number is given twice, and
later epochs count higher.
"""

import msgspec

from utils.clocks.history import (
    EVENTS_MAX,
    ORDER_EXECUTOR,
    EventHistory,
    PackedClock,
    append_event,
    last_clock,
    pack_clock,
    unpack_clock,
)
from utils.clocks.vector_clock import VectorClock
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt

# More than the events that a leader can have of one order.
COUNTS_PER_EPOCH = 1 << 20
# The queue refuses a result with a longer story (utils.pb.convert). The order would then never end.
TOLD_MAX = 64


class OrderClock:
    def __init__(self, epoch: int, heard: PackedClock) -> None:
        """`heard` is the clock that came with the order."""
        self._known = unpack_clock(heard).merge(VectorClock({ORDER_EXECUTOR: epoch * COUNTS_PER_EPOCH}))
        self._asking: Attempt | None = None
        self._decision: OrderDecision | None = None
        self._story: EventHistory = ()
        # The latest story from each participant.
        self._elsewhere: dict[str, EventHistory] = {}

    @property
    def now(self) -> PackedClock:
        return pack_clock(self._known)

    @property
    def story(self) -> EventHistory:
        """The latest events of the executors, and the latest that each participant has told."""
        parts = (self._story, *self._elsewhere.values())
        return tuple(event for part in parts for event in part[-(TOLD_MAX // len(parts)) :])

    def voted(self, clock: PackedClock) -> None:
        self._known = self._known.merge(unpack_clock(clock))

    def acknowledged(self, participant: str, story: EventHistory) -> None:
        """Acknowledgements may come in any order, so only the latest story stays."""
        clock = last_clock(story)
        if last_clock(self._elsewhere.get(participant, ())) <= clock:
            self._elsewhere[participant] = story
        self._known = self._known.merge(clock)

    def ask(self, attempt: Attempt) -> PackedClock:
        """Returns the clock for a Prepare. An attempt is one event, however often its Prepare is sent."""
        if attempt != self._asking:
            self._asking = attempt
            self._tell("prepare", attempt)
        return self.now

    def decide(self, decision: OrderDecision) -> OrderDecision:
        """Returns the decision with its story. A repeated proposal stays the same."""
        if self._decision is None:
            self._tell("commit decided" if decision.commit else "reject decided", decision.attempt)
            self._decision = msgspec.structs.replace(decision, story=self._story)
        return self._decision

    def recorded(self, decision: OrderDecision) -> None:
        """Takes over the story of the decision in the log, which may come from an earlier leader."""
        self._story = decision.story
        self._known = self._known.merge(last_clock(decision.story))

    def _tell(self, name: str, attempt: Attempt) -> None:
        story = append_event(self._story, ORDER_EXECUTOR, name, self._known, epoch=attempt.epoch, number=attempt.number)
        self._story = story[-EVENTS_MAX:]
        self._known = last_clock(story)
