"""Builds the responses about an order's event history, whose schemas are in utils/api/bookstore.yaml."""

from typing import Any, Final

import msgspec

from orchestrator.model.history import DECISIONS, VOTES, AttemptKey, OrderHistory, attempt_of
from orchestrator.responses import STATUSES, refund_answer
from orchestrator.shiviz import in_causal_order, shiviz_log
from utils.clocks.history import ORDER_EXECUTOR, HistoryEvent
from utils.domain.order_record import OrderState

_TEXTS: Final = {
    "received": "checkout received",
    "A": "A: items checked",
    "B": "B: user data checked",
    "C": "C: means of payment checked",
    "D": "D: user checked for fraud",
    "E": "E: means of payment checked for fraud",
    "F": "F: books suggested",
}


def trace_answer(story: OrderHistory) -> dict[str, Any]:
    record = story.record
    answer: dict[str, Any] = {
        "orderId": record.order_id,
        "status": STATUSES[record.state],
        "reasons": record.reasons,
        "queue": {
            "position": record.position,
            "claim": msgspec.to_builtins(story.claim),
            "ended": record.state is not OrderState.PENDING,
        },
        "attempts": [_attempt(story, attempt) for attempt in _attempts(story)],
        "decision": _decision(story),
        "deliveries": {name: end for name in story.participants if (end := story.delivered(name))},
        "pending": _pending(story),
        "unrecorded": _unrecorded(story),
        **_events(story),
    }
    if record.confirmation_code:
        answer["confirmationCode"] = record.confirmation_code
    if record.refund is not None:
        answer["refund"] = refund_answer(record.refund)
    return answer


def clock_answer(story: OrderHistory) -> dict[str, Any]:
    return {"orderId": story.record.order_id, **_events(story)}


def shiviz_answer(story: OrderHistory) -> str:
    return shiviz_log(story.events, _text)


def _events(story: OrderHistory) -> dict[str, Any]:
    return {
        "events": [_event(event) for event in in_causal_order(story.events)],
        "missing": [{"part": part, "why": why} for part, why in story.missing.items()],
    }


def _event(event: HistoryEvent) -> dict[str, Any]:
    answer: dict[str, Any] = {"host": event.host, "event": event.name, "clock": event.clock.entries}
    if event.number:
        answer["attempt"] = _number((event.epoch, event.number))
    elif event.epoch:
        answer["epoch"] = event.epoch
    return answer


def _text(event: HistoryEvent) -> str:
    name = _TEXTS.get(event.name, event.name)
    return f"{name} (attempt {event.epoch}.{event.number})" if event.number else name


def _number(attempt: AttemptKey) -> dict[str, int]:
    epoch, number = attempt
    return {"epoch": epoch, "number": number}


def _decision(story: OrderHistory) -> dict[str, Any] | None:
    if (decided := story.decided) is None:
        return None
    return {"commit": DECISIONS[decided.name] == "committed", "attempt": _number(attempt_of(decided))}


def _attempts(story: OrderHistory) -> list[AttemptKey]:
    known = {attempt_of(event) for event in story.events if event.number}
    return sorted(known | ({story.under_way} if story.under_way else set()))


def _attempt(story: OrderHistory, attempt: AttemptKey) -> dict[str, Any]:
    events = [event for event in story.events if attempt_of(event) == attempt]
    if story.decided is not None and attempt == attempt_of(story.decided):
        state = DECISIONS[story.decided.name]
    else:
        state = "under way" if attempt == story.under_way else "given up"
    return {
        **_number(attempt),
        "state": state,
        "votes": {event.host: VOTES[event.name] for event in events if event.name in VOTES},
    }


def _pending(story: OrderHistory) -> list[str]:
    """Returns the remaining steps, according to the services that responded."""
    if story.record.state is not OrderState.PENDING:
        refund = story.record.refund
        return ["an executor carries the refund out"] if refund is not None and not refund.refund_code else []
    pending: list[str] = []
    if story.decided is not None:
        waiting = [name for name in story.participants if not story.delivered(name) and name not in story.missing]
        pending += [f"{name} carries the decision out" for name in waiting]
    elif story.under_way is not None:
        epoch, number = story.under_way
        pending.append(f"attempt {epoch}.{number} is decided")
    elif ORDER_EXECUTOR not in story.missing:
        pending.append("an executor takes the order")
    return [*pending, "the queue hears the result"]


def _unrecorded(story: OrderHistory) -> list[str]:
    """Describes the events that must have happened but that no service has a record of."""
    unrecorded: list[str] = []
    begun = {attempt_of(event) for event in story.events if event.host == ORDER_EXECUTOR}
    if ORDER_EXECUTOR not in story.missing:
        unrecorded += [
            f"the beginning of attempt {epoch}.{number}: only its leader knew of it"
            for epoch, number in _attempts(story)
            if (epoch, number) not in begun
        ]
    for name in story.participants:
        counts = [event.clock[name] for event in story.events if event.host == name]
        if counts and (lost := max(counts) - len(counts)):
            unrecorded.append(f"the first {lost} events of {name}: it keeps the latest")
    # The queue reports which executor claimed an order only while the order is pending.
    if story.record.order is not None and story.record.state is not OrderState.PENDING:
        unrecorded.append("which executor claimed the order: only the queue's leader of that time knew")
    return unrecorded
