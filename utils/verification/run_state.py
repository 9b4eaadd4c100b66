"""One service's state for one verification run. This module enforces the causal protocol and does no I/O.

1. An event may happen when the service's clock has reached its prerequisites' clocks. It ticks the service's entry.
2. The receiver of a notification merges the sender's clock, so duplicated and reordered notifications are harmless.
3. After a service has stopped a run, no event of the run happens there.
4. After a stop or its last event, a service reports its clock to the orchestrator, and merges no more notifications. A
   late one could bring events that the orchestrator never heard of, and the clock would then exceed the final clock.
5. An event's own clock counts only the events that it has waited for. The service may have heard of a concurrent event
   already, but the check has not used that news, and two concurrent events must not look ordered by chance.
"""

from dataclasses import dataclass

from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Reason
from utils.verification.events import CLOCK_OF, OWNER, PREREQUISITES, SERVICES, Event, events_of


class ImpossibleNotificationError(Exception):
    """The notification violates the protocol: the sender has a bug, or is not the service that it claims to be."""


@dataclass(frozen=True)
class RunOutcome:
    """The result of one service's part of a run.

    `stopped` is True if some of this service's events did not happen. If `stopped` is True and `reasons` is empty, the
    run was stopped by another service.
    """

    clock: VectorClock
    # The events that happened, in order, each with its vector clock.
    events: dict[Event, VectorClock]
    # The reasons of the event that failed here, and those of this service's stateless checks.
    reasons: tuple[Reason, ...]
    stopped: bool
    # For each earlier run whose final clock came with this run: whether this service's clock was within it.
    within_final: tuple[bool, ...] = ()
    # See `VerificationPeer.announce_model`.
    uses_model: bool = False


class RunState:
    """What one service knows about a run: its vector clock, its own events, and whether the run was stopped."""

    def __init__(self, service: str) -> None:
        self.service = service
        # This service's events so far, in order, each with its vector clock.
        self.own_events: dict[Event, VectorClock] = {}
        # All that this service has done or heard of.
        self.clock = VectorClock()
        self._first_clock = self.clock
        self.stop_cause: str | None = None

    def knows(self, event: Event) -> bool:
        """Returns whether the clock proves that `event` has happened."""
        return CLOCK_OF[event] <= self.clock

    def receive(self, clock: VectorClock) -> None:
        """Merges the clock with which the orchestrator starts the run."""
        self._first_clock = clock
        self.clock = self.clock.merge(clock)

    def merge_notification(self, sender: str, clock: VectorClock) -> None:
        """Merges a peer's clock, subject to rule 4, or raises ImpossibleNotificationError."""
        if sender not in SERVICES or sender == self.service:
            raise ImpossibleNotificationError(f"{sender} is not a peer of {self.service}")
        if clock[self.service] > self.clock[self.service]:
            raise ImpossibleNotificationError(f"{clock} counts events that {self.service} lacks, or lost in a restart")
        if self.stop_cause is None and len(self.own_events) < len(events_of(self.service)):
            self.clock = self.clock.merge(clock)

    def happen(self, event: Event) -> None:
        assert OWNER[event] == self.service, f"{event} is not an event of {self.service}"
        assert self.stop_cause is None, f"{event} after the run was stopped"
        assert event not in self.own_events, f"{event} twice"
        for prerequisite in PREREQUISITES[event]:
            assert self.knows(prerequisite), f"{event} before {prerequisite}"
        self.clock = self.clock.tick(self.service)
        self.own_events[event] = self._first_clock.merge(CLOCK_OF[event])  # See rule 5.

    def stop(self, cause: str) -> bool:
        """Stops the run and records the cause. If the run was already stopped, returns False and changes nothing."""
        if self.stop_cause is not None:
            return False
        self.stop_cause = cause
        return True
