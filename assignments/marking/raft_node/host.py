"""Runs one student's node from its start to its crash, and checks the type of everything that comes out of it."""

import operator
import reprlib
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from assignments.marking.submission import Broken, Submission

VALID = "valid code"
MESSAGES: dict[str, dict[str, type]] = {
    "RequestVote": {"term": int, "last_log_index": int, "last_log_term": int},
    "RequestVoteResponse": {"term": int, "vote_granted": bool},
    "AppendEntries": {"term": int, "prev_log_index": int, "prev_log_term": int, "entries": tuple, "leader_commit": int},
    "AppendEntriesResponse": {"term": int, "success": bool, "match_index": int},
}
DELAY_MS_MIN = 10
MESSAGES_PER_CALL_MAX = 200
_ROLES = ("follower", "candidate", "leader")
_SCALARS = frozenset((type(None), bool, int, float, str))

# Each entry is the student's Entry: a term, and a command or None.
Log = tuple[tuple[int, str | None], ...]


class State(NamedTuple):
    """The attributes that the marker reads."""

    role: str = "follower"
    current_term: int = 0
    voted_for: str | None = None
    log: Log = ()
    commit_index: int = 0


_read_state = operator.attrgetter(*State._fields)


@dataclass(slots=True)
class Effects:
    """What a node asks of its host in one call. A cancelled timer has the delay None."""

    sent: list[tuple[str, Any]] = field(default_factory=list)
    timers: dict[str, float | None] = field(default_factory=dict)
    stored: dict[str, Any] = field(default_factory=dict)
    applied: list[tuple[int, Any]] = field(default_factory=list)


class Program:
    """The classes of a submission. Messages are tuples of immutable values, so sender and recipient can share them."""

    def __init__(self, submission: Submission) -> None:
        self.submission = submission
        self.node, self.entry = submission.find("Node"), submission.find("Entry")
        self._messages = {submission.find(name): fields for name, fields in MESSAGES.items()}
        self._valid_signatures: set[tuple[type, ...]] = set()
        self._immutable = _SCALARS | {self.entry}
        for name, fields in (MESSAGES | {"Entry": {"term": int, "command": str}}).items():
            found = getattr(submission.find(name), "_fields", ())
            if not set(fields) <= set(found) or (name == "Entry" and found != tuple(fields)):
                raise Broken(VALID, f"{name} must be a NamedTuple with the fields {', '.join(fields)}")

    def flaw_of(self, message: Any) -> str | None:
        if (fields := self._messages.get(type(message))) is None:
            return f"sends {reprlib.repr(message)}, which is none of the four messages"
        name, signature = type(message).__name__, (type(message), *map(type, message))
        if signature not in self._valid_signatures:
            for key, value in message._asdict().items():
                if type(value) not in ({fields[key]} if key in fields else _SCALARS):
                    expected = fields[key].__name__ if key in fields else "int, bool, str or None"
                    return f"sends {name} with {key}={reprlib.repr(value)}, but its type must be {expected}"
            self._valid_signatures.add(signature)
        if "entries" in fields and not set(map(type, message.entries)) <= {self.entry}:
            return f"sends {name} with entries={reprlib.repr(message.entries)}, but each must be an Entry"
        return None

    def is_entry(self, entry: Any) -> bool:
        return type(entry) is self.entry and type(entry.term) is int and isinstance(entry.command, str | None)

    def copy(self, value: Any) -> Any:
        """Raises TypeError unless a disk can hold the value."""
        kind = type(value)
        if kind in self._immutable:
            return value
        if kind is dict:
            return dict(map(self.copy, value.items()))
        if kind in (list, tuple, set, frozenset):
            return kind(value if set(map(type, value)) <= self._immutable else map(self.copy, value))
        raise TypeError(kind.__name__)


class Host:
    """Is what the task calls Host. It only notes a wrong argument, because the node could catch an exception."""

    __slots__ = ("_peers", "_program", "effects", "flaw")

    def __init__(self, program: Program, peers: tuple[str, ...]) -> None:
        self._program, self._peers = program, peers
        self.effects = Effects()
        self.flaw: Broken | None = None

    def send(self, recipient: str, message: Any) -> None:
        if recipient not in self._peers:
            self._reject(f"sends to {reprlib.repr(recipient)}, which is not one of its peers")
        elif flaw := self._program.flaw_of(message):
            self._reject(flaw)
        elif len(self.effects.sent) == MESSAGES_PER_CALL_MAX:
            self._reject(f"sends more than {MESSAGES_PER_CALL_MAX} messages")
        else:
            self.effects.sent.append((recipient, message))

    def set_timer(self, name: Any, delay_ms: Any) -> None:
        if not isinstance(name, str):
            self._reject(f"sets the timer {reprlib.repr(name)}, but its name must be a str")
        elif not (isinstance(delay_ms, int | float) and delay_ms >= DELAY_MS_MIN):
            self._reject(f"sets a timer to {reprlib.repr(delay_ms)} ms, but the minimum is {DELAY_MS_MIN} ms")
        else:
            self.effects.timers[name] = delay_ms

    def cancel_timer(self, name: str) -> None:
        self.effects.timers[name] = None

    def store(self, **values: Any) -> None:
        try:
            self.effects.stored.update(zip(values, map(self._program.copy, values.values()), strict=True))
        except TypeError as error:
            self._reject(f"stores a value of type {error}, which a disk cannot hold")

    def apply(self, index: Any, entry: Any) -> None:
        if type(index) is int and self._program.is_entry(entry):
            self.effects.applied.append((index, entry))
        else:
            self._reject(f"applies {reprlib.repr((index, entry))}, but must apply an index and an Entry")

    def _reject(self, what: str) -> None:
        self.flaw = self.flaw or self._program.submission.blame(what)


class Process:
    """One life of a node. `now_ms` is its own clock, which the simulator advances."""

    def __init__(self, program: Program, name: str, peers: tuple[str, ...], disk: dict[str, Any]) -> None:
        self.state = State()
        self.now_ms = 0.0
        self.deadlines: dict[str, float] = {}
        self._program, self._name, self._peers, self._disk = program, name, peers, disk
        self._host = Host(program, peers)
        self._node: Any = None

    def call(self, method: str, arguments: tuple[Any, ...], effects: Effects) -> None:
        """Fills `effects`, and updates the state, the timers and the disk. Raises Broken."""

        def action() -> tuple[Any, ...]:
            if method == "__init__":
                self._node = self._program.node(self._name, self._peers, self._program.copy(self._disk), self._host)
            else:
                getattr(self._node, method)(*arguments)
            return _read_state(self._node)

        self._host.effects = effects
        self.state = self._checked(*self._run(f"Node.{method}", action))
        self._disk.update(effects.stored)
        for name, delay_ms in effects.timers.items():
            self.deadlines.pop(name, None)
            if delay_ms is not None:
                self.deadlines[name] = self.now_ms + delay_ms

    def _run(self, call: str, action: Callable[[], Any]) -> Any:
        try:
            return self._program.submission.run(call, action)
        finally:
            # A wrong argument comes before any exception of the same call, and may be its cause.
            if self._host.flaw:
                raise self._host.flaw

    def _checked(self, role: Any, term: Any, vote: Any, log: Any, commit_index: Any) -> State:
        if role not in _ROLES:
            raise self._wrong("role", role, '"follower", "candidate" or "leader"')
        if type(term) is not int or term < 0:
            raise self._wrong("current_term", term, "an int from 0 up")
        if vote is not None and vote != self._name and vote not in self._peers:
            raise self._wrong("voted_for", vote, "the name of a node, or None")
        if type(commit_index) is not int or commit_index < 0:
            raise self._wrong("commit_index", commit_index, "an int from 0 up")
        if not isinstance(log, list | tuple):
            raise self._wrong("log", log, "a list")
        if (entries := tuple(log)) == self.state.log:
            entries = self.state.log
        elif not all(map(self._program.is_entry, entries)):
            raise self._wrong("log", log, "a list of Entry, each with an int and with a str or None")
        # The role may be a member of a StrEnum.
        return State(_ROLES[_ROLES.index(role)], term, vote, entries, commit_index)

    def _wrong(self, attribute: str, value: object, expected: str) -> Broken:
        what = f"returns here with {attribute}={reprlib.repr(value)}, but that must be {expected}"
        return self._program.submission.blame(what)
