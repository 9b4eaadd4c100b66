"""Marks assignments/vector_clocks.py: the model checker visits every short run, and knows its causes without clocks."""

import functools
import itertools
from collections import Counter
from collections.abc import Iterator
from typing import Any, NamedTuple, cast

from assignments.marking.finding import Finding, Misstep
from assignments.marking.submission import SPECIFICATION, Broken, Submission
from tests.faults.model.explorer import Search
from tests.faults.model.invariants import Fault
from tests.support.handout import Handout
from utils.observe.recording import Happened

NAMES = ("tick", "merge", "compare")
THEORY = (
    "One event happened before another exactly if a path of lanes and arrows leads from it to the other. The column "
    '"vector clock" has the right clocks.'
)
PROCESSES = ("A", "B", "C")
EVENTS_MAX = 5
# The clocks for the comparison with the specification. They have other names and higher counts than any run.
_NAMES, _COUNTS = ("A", "B", "shop"), (0, 1, 2, 10)
_RELATIONS = {(True, True): "equal", (True, False): "before", (False, True): "after", (False, False): "concurrent"}

# The items of a dict, in the student's order.
Clock = tuple[tuple[str, int], ...]


class Event(NamedTuple):
    process: str
    # Such as "A2" for the second event of process A.
    name: str
    # The event after which a message was sent that the process receives just before this event, or "".
    heard: str
    # This event and all that happened before it.
    past: frozenset[str]
    # None if the student's code has failed to compute it.
    clock: Clock | None = None

    @property
    def counts(self) -> dict[str, int]:
        return {process: count for process in PROCESSES if (count := sum(name[0] == process for name in self.past))}


# Sorted by name, so that the interleavings of one run are one state.
Run = tuple[Event, ...]


def search(submission: Submission) -> Finding:
    world = _World(submission)
    # A wrong comparison shows what harm a wrong count does, so the search prefers it.
    explorer = Search(world, depth_max=EVENTS_MAX)
    explored = explorer.run()
    if explored.counter_example is None and world.has_wrong_count:
        world.checks_counts = True
        explorer = Search(world, depth_max=EVENTS_MAX)
        explored = explorer.run()
    if (example := explored.counter_example) is None:
        world.compare_with_specification()
        return Finding(explored.states)
    events = explorer.steps_to_fault
    return Finding(explored.states, example.fault, _drawn(events), misstep=_first_wrong_clock(events))


def _first_wrong_clock(events: tuple[Event, ...]) -> Misstep | None:
    for number, event in enumerate(events, start=1):
        if event.clock is not None and Counter(dict(event.clock)) != Counter(event.counts):
            return Misstep(number, f"the clock of {event.name} must be {event.counts}")
    return None


class _World:
    """A step is the next event of one process."""

    def __init__(self, submission: Submission) -> None:
        self._submission = submission
        self.has_wrong_count = self.checks_counts = False
        self._clock = functools.cache(self._clock_anew)
        self._compare = functools.cache(self._compare_anew)

    def initial(self) -> Run:
        return ()

    def steps(self, run: Run) -> Iterator[tuple[Event, Run, Fault | None]]:
        for process in PROCESSES:
            own = [event for event in run if event.process == process]
            for sender in (None, *(event for event in run if event.process != process)):
                name, causes = f"{process}{len(own) + 1}", filter(None, (*own[-1:], sender))
                past = frozenset({name}).union(*(cause.past for cause in causes))
                event = Event(process, name, sender.name if sender else "", past)
                try:
                    clock = own[-1].clock if own else ()
                    clock = self._clock("merge", clock, sender.clock) if sender else clock
                    event = event._replace(clock=self._clock("tick", clock, process))
                    self._check(event, run)
                except Broken as broken:
                    yield event, run, broken.fault
                else:
                    yield event, tuple(sorted((*run, event))), None

    def check(self, run: Run) -> None:
        """`steps` has already checked each event."""

    def describe(self, event: Event, before: Run, after: Run) -> str:
        return _sentence(event)

    def compare_with_specification(self) -> None:
        """A clock stands for a set of events, so sets tell each result. Raises Broken."""
        counts = itertools.product(_COUNTS, repeat=len(_NAMES))
        clocks = [tuple((name, count) for name, count in zip(_NAMES, each, strict=True) if count) for each in counts]
        events = {clock: frozenset((name, at) for name, count in clock for at in range(count)) for clock in clocks}
        for clock, process in itertools.product(clocks, _NAMES):
            self._require_clock(events[clock] | {(process, dict(clock).get(process, 0))}, "tick", clock, process)
        for x, y in itertools.product(clocks, repeat=2):
            # The order of a dict's items must not matter.
            self._require_clock(events[x] | events[y], "merge", x, y[::-1])
            # No event has the empty clock.
            if x and y:
                relation = _RELATIONS[events[x] <= events[y], events[y] <= events[x]]
                said = self._compare_anew(x, y[::-1])
                self._submission.require(said == relation, said, repr(relation), SPECIFICATION)

    def _require_clock(self, events: frozenset[tuple[str, int]], name: str, *arguments: Clock | str) -> None:
        result, expected = dict(self._clock_anew(name, *arguments)), Counter(process for process, _ in sorted(events))
        self._submission.require(Counter(result) == expected, result, repr(dict(expected)), SPECIFICATION)

    def _check(self, event: Event, earlier: Run) -> None:
        self._expect(event, event, "equal", "identity", "{0} is compared with itself")
        for other in earlier:
            if other.name in event.past:
                self._expect(other, event, "before", "clock condition", "{0} happened before {1}")
                self._expect(event, other, "after", "clock condition", "{0} happened after {1}")
            else:
                self._expect(other, event, "concurrent", "concurrency", "{0} and {1} are concurrent")
                self._expect(event, other, "concurrent", "concurrency", "{0} and {1} are concurrent")
        assert event.clock is not None
        if {process: count for process, count in event.clock if count} != event.counts:
            self.has_wrong_count = True
            if self.checks_counts:
                raise Broken("exact counts", f"{event.name} has the clock {dict(event.clock)}, not {event.counts}")

    def _expect(self, x: Event, y: Event, relation: str, guarantee: str, truth: str) -> None:
        assert x.clock is not None
        assert y.clock is not None
        if (said := self._compare(x.clock, y.clock)) != relation:
            call = f"compare({dict(x.clock)}, {dict(y.clock)})"
            raise Broken(guarantee, f"{truth.format(x.name, y.name)}, but {call} returns {said!r}")

    def _call(self, name: str, *arguments: Clock | str) -> Any:
        def thawed() -> list[dict[str, int] | str]:
            return [each if isinstance(each, str) else dict(each) for each in arguments]

        submission, given = self._submission, thawed()
        result = submission.call(name, *given)
        if given != thawed():
            raise submission.blame("changes its argument, which is also the clock of an earlier event")
        return result

    def _compare_anew(self, x: Clock, y: Clock) -> str:
        result = self._call("compare", x, y)
        is_relation = isinstance(result, str) and result in ("before", "after", "concurrent", "equal")
        self._submission.require(is_relation, result, "'before', 'after', 'concurrent' or 'equal'")
        return cast("str", result)

    def _clock_anew(self, name: str, *arguments: Clock | str) -> Clock:
        result = self._call(name, *arguments)
        is_clock = isinstance(result, dict) and all(type(key) is str and type(n) is int for key, n in result.items())
        self._submission.require(is_clock, result, "a dict that maps the names of processes to integers")
        return tuple(result.items())


def _sentence(event: Event) -> str:
    receives = f"receives a message that was sent after {event.heard}, and then " if event.heard else ""
    clock = "Your code gives it no clock." if event.clock is None else f"Your clock for it is {dict(event.clock)}."
    return f"{event.process} {receives}has event {event.name}. {clock}"


def _drawn(events: tuple[Event, ...]) -> Handout:
    handout, rows, names = Handout(), [], [event.name for event in events]
    for event in events:
        number = handout.add(Happened(f"has event {event.name}", node=event.process))["number"]
        handout.tell(_sentence(event))
        yours = "none" if event.clock is None else f"[{' '.join(str(dict(event.clock).get(p, 0)) for p in PROCESSES)}]"
        row = {"number": number, "lane": event.process, "event": event.name, "mark": "event", "clock": event.counts}
        rows.append(row | {"text": f"your clock: {yours}"})
    arrows = [(names.index(event.heard), place) for place, event in enumerate(events) if event.heard]
    handout.diagram = {"lanes": PROCESSES, "rows": rows, "arrows": arrows}
    return handout
