"""The vector clock checks in shop_http.py detect missing, duplicated and unordered events."""

from collections.abc import Sequence
from typing import Any

import pytest

from tests.support.shiviz import LoggedEvent
from tests.support.whole_shop.shop_http import assert_each_happened_before_the_next, assert_every_event_is_counted
from utils.clocks.vector_clock import VectorClock
from utils.verification.events import CAUSAL_ORDER, CLOCK_OF, OWNER, Event

ALL = {"orchestrator": 1, **CLOCK_OF[CAUSAL_ORDER[-1]].entries}


def response_body(books: int, **clock: int) -> dict[str, Any]:
    return {"orderId": "a", "suggestedBooks": [{}] * books, "clock": {**ALL, **clock}}


@pytest.mark.parametrize(
    "body", [response_body(3), response_body(0), response_body(0, suggestions=0), response_body(3, order_queue=2)]
)
def test_a_whole_verification_passes(body: dict[str, Any]) -> None:
    assert_every_event_is_counted(body)


@pytest.mark.parametrize(
    "body",
    [
        response_body(3, transaction_verification=2),
        response_body(3, fraud_detection=1),
        response_body(3, suggestions=0),
        response_body(0, suggestions=2),
        response_body(0, fraud_detection=0),
    ],
)
def test_a_missing_or_doubled_event_is_found(body: dict[str, Any]) -> None:
    with pytest.raises(AssertionError, match="has the clock"):
        assert_every_event_is_counted(body)


def chain(events: Sequence[Event], *, unmerged: Event | None = None) -> list[LoggedEvent]:
    """Returns a causal chain, in which every event except `unmerged` merges the previous event's clock."""
    clocks = {service: VectorClock() for service in OWNER.values()}
    before = VectorClock()
    logged = []
    for event in events:
        service = OWNER[event]
        merged = clocks[service] if event is unmerged else clocks[service].merge(before)
        before = clocks[service] = merged.tick(service)
        logged.append(LoggedEvent(service, f"{event} (something)", before.entries))
    return logged


def test_a_whole_chain_passes_and_one_without_suggestions() -> None:
    assert_each_happened_before_the_next(chain(CAUSAL_ORDER))
    assert_each_happened_before_the_next(chain(CAUSAL_ORDER[:-1]))


@pytest.mark.parametrize("unmerged", [Event.D, Event.C, Event.E, Event.F])
def test_an_event_that_did_not_wait_for_the_one_before_it_is_found(unmerged: Event) -> None:
    with pytest.raises(AssertionError):
        assert_each_happened_before_the_next(chain(CAUSAL_ORDER, unmerged=unmerged))


@pytest.mark.parametrize("missing", CAUSAL_ORDER[:-1])
def test_an_event_that_is_not_exported_is_found(missing: Event) -> None:
    with pytest.raises(AssertionError):
        assert_each_happened_before_the_next(chain([event for event in CAUSAL_ORDER if event is not missing]))


def test_an_event_that_happened_twice_is_found() -> None:
    with pytest.raises(AssertionError, match="twice"):
        assert_each_happened_before_the_next(chain([*CAUSAL_ORDER[:2], *CAUSAL_ORDER[1:]]))
