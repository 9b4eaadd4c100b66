"""Formats an event history as a log for the default parser of ShiViz (https://bestchai.bitbucket.io/shiviz).

Each event has two lines: a description, and `host {clock}` with the clock as JSON. ShiViz requires that each host
numbers its events 1, 2, 3 and so on, and that every host in a clock has events.
"""

import json
from bisect import bisect_right
from collections.abc import Callable, Iterable

import msgspec

from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import VectorClock


def in_causal_order(events: Iterable[HistoryEvent]) -> list[HistoryEvent]:
    """Sorts the events in causal order, and renumbers their vector clocks to remove gaps.

    Gaps arise because events are lost when the only process that recorded them crashes, and because each leader of a
    cluster counts from a different base. Renumbering preserves the happened-before relation.
    """
    unique = {(event.host, event.clock[event.host]): event for event in events}
    counts: dict[str, list[int]] = {}
    for host, count in sorted(unique):
        counts.setdefault(host, []).append(count)
    recounted = [msgspec.structs.replace(event, clock=_recounted(event.clock, counts)) for event in unique.values()]
    # If event x happened before event y, x's clock has the smaller sum. So sorting by sum gives a causal order.
    return sorted(recounted, key=lambda event: (sum(event.clock.entries.values()), event.host))


def shiviz_log(events: Iterable[HistoryEvent], text: Callable[[HistoryEvent], str]) -> str:
    """`text` returns an event's one-line description. Host names must not contain spaces."""
    return "".join(
        f"{text(event)}\n{event.host} {json.dumps(event.clock.entries)}\n" for event in in_causal_order(events)
    )


def _recounted(clock: VectorClock, counts: dict[str, list[int]]) -> VectorClock:
    return VectorClock({host: bisect_right(known, clock[host]) for host, known in counts.items()})
