"""Declares the events of a verification, and their order. docs/develop/recipes.md shows how to add one."""

import enum
from collections import Counter
from dataclasses import dataclass
from functools import cache
from typing import Final

from utils.clocks.vector_clock import VectorClock

TRANSACTION_VERIFICATION: Final = "transaction_verification"
FRAUD_DETECTION: Final = "fraud_detection"
SUGGESTIONS: Final = "suggestions"
SERVICES: Final = (TRANSACTION_VERIFICATION, FRAUD_DETECTION, SUGGESTIONS)


class Event(enum.StrEnum):
    """The name of a step in STEPS. verification.proto gives each name its number."""

    A = "A"
    B = "B"
    C = "C"
    D = "D"
    E = "E"
    F = "F"


@dataclass(frozen=True)
class Step:
    """The service that performs an event, and the event's words in ShiViz, in the lab and in an order's history."""

    service: str
    label: str
    in_lab: str
    in_history: str


CAUSAL_ORDER: Final = (Event.A, Event.B, Event.D, Event.C, Event.E, Event.F)

STEPS: Final = {
    Event.A: Step(
        TRANSACTION_VERIFICATION,
        label="items checked",
        in_lab="the items are checked",
        in_history="the items were checked",
    ),
    Event.B: Step(
        TRANSACTION_VERIFICATION,
        label="user data checked",
        in_lab="the user data is checked",
        in_history="the customer's details were checked",
    ),
    Event.C: Step(
        TRANSACTION_VERIFICATION,
        label="means of payment checked",
        in_lab="the means of payment is checked",
        in_history="the payment method was checked",
    ),
    Event.D: Step(
        FRAUD_DETECTION,
        label="user checked for fraud",
        in_lab="the user is checked for fraud",
        in_history="the customer was checked for fraud",
    ),
    Event.E: Step(
        FRAUD_DETECTION,
        label="means of payment checked for fraud",
        in_lab="the means of payment is checked for fraud",
        in_history="the payment method was checked for fraud",
    ),
    Event.F: Step(
        SUGGESTIONS,
        label="books suggested",
        in_lab="books are suggested",
        in_history="books were suggested",
    ),
}

# The service in which each event happens.
OWNER: Final = {event: STEPS[event].service for event in Event}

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
