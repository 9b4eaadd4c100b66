"""Declares the events of a verification, and their prerequisites. docs/develop/recipes.md shows how to change them."""

import enum
from dataclasses import dataclass
from functools import cache
from typing import Final

from utils.clocks.vector_clock import VectorClock
from utils.verification.graph import event_counts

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


# The events that each event waits for. Two events are concurrent if neither waits for the other, even indirectly.
PREREQUISITES: Final[dict[Event, list[Event]]] = {
    Event.A: [],
    Event.B: [Event.A],
    Event.D: [Event.B],
    Event.C: [Event.D],
    Event.E: [Event.C],
    Event.F: [Event.E],
}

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

_COUNTS: Final = event_counts(PREREQUISITES, OWNER, last=Event.F)

# All events, each after its prerequisites. Concurrent events may happen in another order than this.
CAUSAL_ORDER: Final = tuple(_COUNTS)

# Each event's clock is known in advance: it counts each service's events that lead to this one. For example, A is
# [1,0,0], B [2,0,0] and D [2,1,0], in the order of SERVICES.
CLOCK_OF: Final = {event: VectorClock(counts) for event, counts in _COUNTS.items()}


@cache
def events_of(service: str) -> tuple[Event, ...]:
    """Returns the events that `service` performs, in causal order."""
    return tuple(event for event in CAUSAL_ORDER if OWNER[event] == service)


@cache
def services_waiting_for(event: Event) -> tuple[str, ...]:
    """Returns the other services that have an event with this prerequisite."""
    waiting = {OWNER[later] for later in CAUSAL_ORDER if event in PREREQUISITES[later]}
    return tuple(sorted(waiting - {OWNER[event]}))
