"""Conditions on recorded events (utils/observe/recording.py), in the form that the timeline gives them."""

from collections.abc import Callable, Collection
from typing import Any

Event = dict[str, Any]
Condition = Callable[[Event], bool]
# One node, any of several nodes, or any node at all if it is empty.
Nodes = str | Collection[str]


def happened(what: str, by: Nodes = "", /, **fields: object) -> Condition:
    return lambda event: event.get("what") == what and _has(event, by, event.get("fields", {}), fields)


def sent(message: str, by: Nodes = "", /, **fields: object) -> Condition:
    return _message("sent", message, by, fields)


def received(message: str, by: Nodes = "", /, **fields: object) -> Condition:
    return _message("received", message, by, fields)


def state(of: Nodes, *, term_above: int = -1, **fields: object) -> Condition:
    return lambda event: event["kind"] == "state" and event["term"] > term_above and _has(event, of, event, fields)


def to(peer: str, is_sent: Condition) -> Condition:
    return lambda event: is_sent(event) and event["peer"] == peer


def either(*conditions: Condition) -> Condition:
    return lambda event: any(condition(event) for condition in conditions)


def _message(kind: str, message: str, by: Nodes, fields: dict[str, object]) -> Condition:
    return lambda event: (
        event["kind"] == kind and event["message"] == message and _has(event, by, event["fields"], fields)
    )


def _has(event: Event, nodes: Nodes, found: dict[str, object], wanted: dict[str, object]) -> bool:
    is_by = not nodes or event["node"] in ((nodes,) if isinstance(nodes, str) else nodes)
    return is_by and all(found.get(name) == value for name, value in wanted.items())
