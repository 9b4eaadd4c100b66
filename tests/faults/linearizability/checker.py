"""A linearizability checker: Wing and Gong's backtracking search, with Lowe's memoization.

Wing and Gong, "Testing and verifying concurrent objects", JPDC 1993; Lowe, "Testing for linearizability", CCPE 2017.

The search appends one operation at a time to a sequential order that respects real time and that the model allows, and
backtracks when none fits. The search skips a (set of operations, state) pair that it has already visited.
Linearizability is a local property, so each object is checked separately.
"""

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from tests.faults.linearizability.history import Operation

# Far more steps than a normal history of a few thousand operations needs.
STEPS_MAX = 5_000_000


class Model(Protocol):
    """The sequential specification of one object. States are immutable."""

    @property
    def initial(self) -> Hashable: ...

    def step(self, state: Any, call: Any, result: Any) -> Hashable | None:
        """Returns the state after `call`, or None if `result` is impossible in `state`. UNKNOWN is always possible."""


class UndecidedError(Exception):
    """The search reached its step limit, so the history is neither accepted nor rejected."""


@dataclass(frozen=True)
class Violation:
    """Describes a non-linearizable history.

    `explained` is the length of the longest valid sequence of operations, and `state` is the state after that sequence.
    `stuck` holds the operations that cannot follow that sequence.
    """

    explained: int
    state: Any
    stuck: tuple[Operation, ...]

    def __str__(self) -> str:
        lines = [f"{self.explained} operations can be put in order, up to {self.state!r}; none of these can follow:"]
        return "\n".join(lines + [f"  {operation}" for operation in self.stuck])


class _Event:
    """A call or return event in a doubly linked list.

    The search unlinks an operation's events when it linearizes it.
    """

    __slots__ = ("following", "moment", "number", "operation", "previous", "response")

    def __init__(self, number: int, operation: Operation, moment: int, response: "_Event | None" = None) -> None:
        self.number = number
        self.operation = operation
        self.moment = moment
        # In a call event, this field points to the matching return event. The field is None in a return event, and in a
        # call that got no response.
        self.response = response
        self.previous: _Event | None = None
        self.following: _Event | None = None

    def unlink(self) -> None:
        if self.previous is not None:
            self.previous.following = self.following
        if self.following is not None:
            self.following.previous = self.previous

    def relink(self) -> None:
        if self.previous is not None:
            self.previous.following = self
        if self.following is not None:
            self.following.previous = self


class _Search:
    """The operations that have not been linearized yet."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        events: list[_Event] = []
        self._unanswered: list[_Event] = []
        for number, operation in enumerate(operations):
            if operation.returned_at is None:
                self._unanswered.append(_Event(number, operation, operation.called_at))
            else:
                response = _Event(number, operation, operation.returned_at)
                events += (_Event(number, operation, operation.called_at, response), response)
        self._head = last = _Event(-1, Operation("", None, -1), -1)
        self._unanswered.sort(key=lambda event: event.moment)
        for event in sorted(events, key=lambda event: event.moment):
            last.following, event.previous = event, last
            last = event

    @property
    def is_over(self) -> bool:
        """True once every completed operation is linearized. Operations without a response may be omitted."""
        return self._head.following is None

    def candidates(self, chosen: int) -> Iterator[_Event]:
        """Yields the operations that could be linearized next: those called before the earliest remaining return.

        Operations without a response come last, because most of them had no effect. If several such operations are
        identical, only the first is tried.
        """
        event = self._head.following
        while event is not None and event.response is not None:
            yield event
            event = event.following
        tried: set[Any] = set()
        for one in self._unanswered:
            if event is None or one.moment > event.moment:
                return
            if not chosen >> one.number & 1 and one.operation.call not in tried:
                tried.add(one.operation.call)
                yield one


def check(model: Model, operations: Sequence[Operation], *, steps_max: int = STEPS_MAX) -> Violation | None:
    """Returns None if the history is linearizable. Raises UndecidedError after `steps_max` steps."""
    search = _Search(operations)
    state: Any = model.initial
    chosen = 0
    seen: set[tuple[int, Hashable]] = set()
    path: list[tuple[_Event, Any, Iterator[_Event]]] = []
    longest: Violation | None = None
    candidates = search.candidates(chosen)
    for _ in range(steps_max):
        if search.is_over:
            return None
        event = next(candidates, None)
        if event is not None:
            following = model.step(state, event.operation.call, event.operation.result)
            place = (chosen | 1 << event.number, following)
            # An operation with no response may be omitted, so there is no need to try it if it leaves the state
            # unchanged.
            is_redundant = event.response is None and following == state
            if following is not None and place not in seen and not is_redundant:
                seen.add(place)
                path.append((event, state, candidates))
                chosen, state = place
                if event.response is not None:
                    event.response.unlink()
                    event.unlink()
                candidates = search.candidates(chosen)
            continue
        if longest is None or len(path) > longest.explained:
            stuck = tuple(candidate.operation for candidate in search.candidates(chosen))
            longest = Violation(len(path), state, stuck)
        if not path:
            return longest
        event, state, candidates = path.pop()
        chosen &= ~(1 << event.number)
        if event.response is not None:
            event.relink()
            event.response.relink()
    raise UndecidedError(f"{len(operations)} operations are undecided after {steps_max} steps")
