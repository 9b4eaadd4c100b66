"""The six events of a verification happen in the order A -> B -> D -> C -> E -> F."""

import enum
from collections import Counter
from functools import cache
from typing import Final

from utils.clocks.vector_clock import VectorClock

TRANSACTION_VERIFICATION: Final = "transaction_verification"
FRAUD_DETECTION: Final = "fraud_detection"
SUGGESTIONS: Final = "suggestions"
SERVICES: Final = (TRANSACTION_VERIFICATION, FRAUD_DETECTION, SUGGESTIONS)


class Event(enum.StrEnum):
    """The verification steps. A checks the items, B the user data, and C the card or bank account.

    D is the fraud check of the user, and E is the fraud check of the card or bank account. F selects the suggested
    books.
    """

    A = "A"
    B = "B"
    C = "C"
    D = "D"
    E = "E"
    F = "F"


CAUSAL_ORDER: Final = (Event.A, Event.B, Event.D, Event.C, Event.E, Event.F)

# The service in which each event happens.
OWNER: Final = {
    **dict.fromkeys((Event.A, Event.B, Event.C), TRANSACTION_VERIFICATION),
    **dict.fromkeys((Event.D, Event.E), FRAUD_DETECTION),
    Event.F: SUGGESTIONS,
}

# The event that has to happen before each event.
PREREQUISITE: Final[dict[Event, Event | None]] = dict(zip(CAUSAL_ORDER, (None, *CAUSAL_ORDER), strict=False))

# Each event's clock is known in advance: it counts each service's events up to this one. In the order of SERVICES, A is
# [1,0,0], B [2,0,0], D [2,1,0], C [3,1,0], E [3,2,0] and F [3,2,1].
CLOCK_OF: Final = {
    event: VectorClock(Counter(OWNER[each] for each in CAUSAL_ORDER[:count]))
    for count, event in enumerate(CAUSAL_ORDER, start=1)
}


@cache
def events_of(service: str) -> tuple[Event, ...]:
    """Returns the events that `service` performs, in causal order."""
    return tuple(event for event in CAUSAL_ORDER if OWNER[event] == service)
