"""Builds the JSON responses that describe an order's event history. See utils/api/bookstore.yaml for the schemas."""

from typing import Any, Final

import msgspec

from orchestrator.api.responses import STATUSES, non_empty
from orchestrator.model.history import DECISIONS, VOTES, AttemptKey, CollectedHistory, attempt_of
from orchestrator.status.shiviz import in_causal_order
from utils.clocks.history import ORDER_EXECUTOR, HistoryEvent
from utils.clocks.vector_clock import VectorClock
from utils.domain.order_result import OrderState
from utils.verification.events import STEPS

_TEXTS: Final = {
    "received": "checkout received",
    **{event.value: f"{event}: {step.label}" for event, step in STEPS.items()},
}


def trace_response(history: CollectedHistory) -> dict[str, Any]:
    record, decided = history.record, history.decided
    decision = decided and {"commit": DECISIONS[decided.name] == "committed", "attempt": _number(attempt_of(decided))}
    return {
        "status": STATUSES[record.state],
        "reasons": record.reasons,
        "queue": {
            "position": record.position,
            "claim": msgspec.to_builtins(history.claim),
            "ended": record.state is not OrderState.PENDING,
        },
        "attempts": [_attempt(history, attempt) for attempt in _attempts(history)],
        "decision": decision,
        "deliveries": {name: end for name in history.participants if (end := history.delivered(name))},
        "pending": _pending(history),
        "unrecorded": _unrecorded(history),
        **clock_response(history),
        **non_empty(confirmationCode=record.confirmation_code),
    }


def clock_response(history: CollectedHistory) -> dict[str, Any]:
    # After renumbering, the n-th event of a host has the count n, which leads back to the clock that was stored.
    stored: dict[str, dict[int, VectorClock]] = {}
    for event in history.events:
        stored.setdefault(event.host, {})[event.clock[event.host]] = event.clock
    clocks = {host: [by_count[count] for count in sorted(by_count)] for host, by_count in stored.items()}
    events = in_causal_order(history.events)
    return {
        "orderId": history.record.order_id,
        "orderNumber": history.record.number,
        "events": [_event(event, clocks[event.host][event.clock[event.host] - 1]) for event in events],
        "missing": [{"part": part, "why": why} for part, why in history.missing.items()],
    }


def _event(event: HistoryEvent, stored_clock: VectorClock) -> dict[str, Any]:
    clocks = {"clock": event.clock.entries, "storedClock": stored_clock.counts}
    attempt = {"attempt": _number(attempt_of(event))} if event.number else non_empty(epoch=event.epoch)
    return {"host": event.host, "event": event.name, **clocks, **attempt}


def event_text(event: HistoryEvent) -> str:
    name = _TEXTS.get(event.name, event.name)
    return f"{name} (attempt {event.epoch}.{event.number})" if event.number else name


def _number(attempt: AttemptKey) -> dict[str, int]:
    epoch, number = attempt
    return {"epoch": epoch, "number": number}


def _attempts(history: CollectedHistory) -> list[AttemptKey]:
    known = {attempt_of(event) for event in history.events if event.number}
    return sorted(known | ({history.under_way} if history.under_way else set()))


def _attempt(history: CollectedHistory, attempt: AttemptKey) -> dict[str, Any]:
    events = [event for event in history.events if attempt_of(event) == attempt]
    return {
        **_number(attempt),
        "state": _state(history, attempt),
        "votes": {event.host: VOTES[event.name] for event in events if event.name in VOTES},
    }


def _state(history: CollectedHistory, attempt: AttemptKey) -> str:
    """Returns "unknown" unless a service's report proves another state."""
    if history.decided is not None:
        return DECISIONS[history.decided.name] if attempt == attempt_of(history.decided) else "given up"
    names = {event.name for event in history.events if attempt_of(event) == attempt}
    if "committed" in names:
        return "committed"
    if attempt == history.under_way:
        return "under way"
    # A later attempt begins only if this one has no decision. An abort can name an attempt that never began.
    begun = [attempt_of(event) for event in history.events if event.name in VOTES]
    is_superseded = max([*begun, history.under_way or attempt]) > attempt
    # An abort may belong to a rejection, unless the executors have said that there is no decision.
    is_abandoned = "aborted" in names and ORDER_EXECUTOR not in history.missing
    return "given up" if is_superseded or is_abandoned or history.record.state is OrderState.REJECTED else "unknown"


def _pending(history: CollectedHistory) -> list[str]:
    """Returns the steps that remain for the order, based on the services that responded."""
    if history.record.state is not OrderState.PENDING:
        return []
    pending: list[str] = []
    if history.decided is not None:
        waiting = [name for name in history.participants if not history.delivered(name) and name not in history.missing]
        pending += [f"{name} applies the decision" for name in waiting]
    elif history.under_way is not None:
        epoch, number = history.under_way
        pending.append(f"attempt {epoch}.{number} is decided")
    elif ORDER_EXECUTOR not in history.missing:
        has_begun = any(event.host == ORDER_EXECUTOR for event in history.events)
        pending.append("the executor starts another attempt" if has_begun else "an executor claims the order")
    return [*pending, "the queue records the result"]


def _unrecorded(history: CollectedHistory) -> list[str]:
    """Describes the gaps in the history: events that must have happened, although no service has a record of them."""
    unrecorded: list[str] = []
    begun = {attempt_of(event) for event in history.events if event.host == ORDER_EXECUTOR}
    if ORDER_EXECUTOR not in history.missing:
        unrecorded += [
            f"the beginning of attempt {epoch}.{number}: only its leader knew of it"
            for epoch, number in _attempts(history)
            if (epoch, number) not in begun
        ]
    for name in history.participants:
        counts = [event.clock[name] for event in history.events if event.host == name]
        if counts and (lost := max(counts) - len(counts)):
            unrecorded.append(f"the first {lost} events of {name}: it keeps the latest")
    # Once an order has completed, the queue no longer knows which executor claimed it.
    if history.record.order is not None and history.record.state is not OrderState.PENDING:
        unrecorded.append("which executor claimed the order: only the queue's leader of that time knew")
    return unrecorded
