"""Writes a story as a log for the default parser of ShiViz (https://bestchai.bitbucket.io/shiviz).

Each event has two lines: a text, and then `host {clock}` with the clock as JSON. In such a log, each host numbers its
own events 1, 2, 3 and so on, and every host in a clock has events.
"""

import json
from bisect import bisect_right
from collections.abc import Callable, Iterable

import msgspec

from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import VectorClock


def in_causal_order(events: Iterable[HistoryEvent]) -> list[HistoryEvent]:
    """Sorts the events so that each comes after all that happened before it, and renumbers their clocks without gaps.

    The clocks can have gaps, because an event is lost with the only process that knew it, and because each leader of a
    cluster counts from its own number. Renumbering does not change which event happened before which.
    """
    unique = {(event.host, event.clock[event.host]): event for event in events}
    counts: dict[str, list[int]] = {}
    for host, count in sorted(unique):
        counts.setdefault(host, []).append(count)
    recounted = [msgspec.structs.replace(event, clock=_recounted(event.clock, counts)) for event in unique.values()]
    # If one event happened before another, its clock has a smaller sum.
    return sorted(recounted, key=lambda event: (sum(event.clock.entries.values()), event.host))


def shiviz_log(events: Iterable[HistoryEvent], text: Callable[[HistoryEvent], str]) -> str:
    """`text` returns one line for an event. The names of hosts must not contain blanks."""
    return "".join(
        f"{text(event)}\n{event.host} {json.dumps(event.clock.entries)}\n" for event in in_causal_order(events)
    )


def _recounted(clock: VectorClock, counts: dict[str, list[int]]) -> VectorClock:
    return VectorClock({host: bisect_right(known, clock[host]) for host, known in counts.items()})
