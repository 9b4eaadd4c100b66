"""An order's event history, as collected from the services."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from utils.clocks.history import DATABASE, PAYMENT, HistoryEvent
from utils.domain.order_record import OrderRecord

# Maps a participant's event to its vote.
VOTES: Final = {"prepared": "commit", "declined": "abort", "busy": "busy"}
# For each of the coordinator's decisions, the event that a participant records when it applies that decision.
DECISIONS: Final = {"commit decided": "committed", "reject decided": "aborted"}

# Identifies a two-phase commit attempt by its epoch and its number.
AttemptKey = tuple[int, int]


class Claim(msgspec.Struct, frozen=True):
    executor: str
    epoch: int


class CollectedHistory(msgspec.Struct, frozen=True):
    record: OrderRecord
    events: tuple[HistoryEvent, ...]
    claim: Claim | None = None
    # The current two-phase commit attempt, if an executor is processing the order and has not reached a decision.
    under_way: AttemptKey | None = None
    # Maps each service that did not respond to its error message. For a completed order, only the queue is queried.
    missing: Mapping[str, str] = {}

    @property
    def decided(self) -> HistoryEvent | None:
        return next((event for event in self.events if event.name in DECISIONS), None)

    @property
    def participants(self) -> Sequence[str]:
        # The database and the payment service always take part. Other participants are identified from their votes.
        voted = (event.host for event in self.events if event.name in VOTES)
        return tuple(dict.fromkeys((DATABASE, PAYMENT, *voted)))

    def delivered(self, participant: str) -> str:
        """Returns "committed" or "aborted", or "" if the participant is not known to have applied the decision."""
        if (decided := self.decided) is None:
            # Without the executors' report, only a commit proves a decision. An abandoned attempt is aborted too.
            has_committed = any(event.host == participant and event.name == "committed" for event in self.events)
            return "committed" if has_committed else ""
        ends = [event for event in self.events if event.host == participant and event.name == DECISIONS[decided.name]]
        # Aborting an attempt also aborts all earlier ones, so an abort of a later attempt applies this decision too.
        return ends[-1].name if ends and attempt_of(ends[-1]) >= attempt_of(decided) else ""


def attempt_of(event: HistoryEvent) -> AttemptKey:
    return event.epoch, event.number
