"""The six events of a verification happen in the order A -> B -> D -> C -> E -> F."""

import enum
from typing import Final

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
    Event.A: TRANSACTION_VERIFICATION,
    Event.B: TRANSACTION_VERIFICATION,
    Event.C: TRANSACTION_VERIFICATION,
    Event.D: FRAUD_DETECTION,
    Event.E: FRAUD_DETECTION,
    Event.F: SUGGESTIONS,
}

# The event that has to happen before each event.
PREREQUISITE: Final[dict[Event, Event | None]] = dict(zip(CAUSAL_ORDER, (None, *CAUSAL_ORDER), strict=False))


def events_of(service: str) -> tuple[Event, ...]:
    """Returns the events that `service` performs, in causal order."""
    return tuple(event for event in CAUSAL_ORDER if OWNER[event] == service)
