"""Validates a graph of events and their prerequisites, and derives the vector clock of each event from it."""

from collections import Counter
from collections.abc import Mapping, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import TypeVar

_Event = TypeVar("_Event", bound=str)


class GraphError(Exception):
    """The services cannot perform the events as they are declared. The message names the events."""


def event_counts(
    prerequisites: Mapping[_Event, Sequence[_Event]], owners: Mapping[_Event, str], *, last: _Event
) -> dict[_Event, Counter[str]]:
    """Returns the entries of each event's clock: how many events of each service lead to it, including itself.

    In the result, every event comes after its prerequisites. Raises GraphError if an event is not declared, if there is
    a cycle, if `last` does not wait for all others, or if two events of one service could be concurrent.
    """
    if undeclared := [event for event in owners if event not in prerequisites]:
        raise GraphError(f"the prerequisites of {', '.join(undeclared)} are not declared")
    order = _topological_order(prerequisites)
    awaited = {prerequisite for event in order for prerequisite in prerequisites[event]}
    if loose_ends := [event for event in order if event != last and event not in awaited]:
        raise GraphError(f"{last} must be the last event, but does not wait for {', '.join(loose_ends)}")

    counts: dict[_Event, Counter[str]] = {}
    latest_event: dict[str, _Event] = {}
    for event in order:
        service = owners[event]
        counts[event] = Counter()
        for prerequisite in prerequisites[event]:
            counts[event] |= counts[prerequisite]
        # A clock has one counter for each service. It can stand for "the first n events" only if they form a sequence.
        previous = latest_event.get(service)
        if previous is not None and counts[event][service] < counts[previous][service]:
            raise GraphError(f"{previous} and {event} both happen in {service}, so one must wait for the other")
        counts[event][service] += 1
        latest_event[service] = event
    return counts


def _topological_order(prerequisites: Mapping[_Event, Sequence[_Event]]) -> list[_Event]:
    try:
        return list(TopologicalSorter(prerequisites).static_order())
    except CycleError as error:
        _, cycle = error.args
        raise GraphError(f"the prerequisites form a cycle: {' -> '.join(cycle)}") from None
