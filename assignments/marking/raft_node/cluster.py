"""A cluster of the student's nodes, in which nothing happens unless a step says so."""

import io
import random
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from assignments.marking.raft_node.host import Effects, Process, Program, State
from assignments.marking.raft_node.safety import Safety
from assignments.marking.raft_node.stages import Stage

# A node that stays silent for this long would also miss the bound on elections.
_WAKE_MS_MAX = 5_000
# A run has at most 20 commands during its faults, and one in its calm period.
_COMMANDS = "abcdefghijklmnopqrstuvwxyz"


class MessageId(NamedTuple):
    """Names a message by the step that sent it, so that the name survives the removal of other steps."""

    step: int
    sender: str
    recipient: str
    kind: str
    ordinal: int


class Step(NamedTuple):
    """To wake a node is to fire its timers until it acts. So a design that counts ticks has short runs too."""

    number: int
    action: Literal["wake", "deliver", "propose", "restart"]
    node: str
    message: MessageId | None = None


@dataclass(slots=True)
class Envelope:
    """`serial` counts all messages in the order of their sending."""

    id: MessageId
    serial: int
    message: Any
    deliveries: int = 0


@dataclass(slots=True, eq=False)
class Call:
    """One call of a node. `at_ms` is the time since the start of the calm period, or None before it."""

    node: str
    method: str
    arguments: tuple[Any, ...]
    at_ms: float | None
    before: State
    after: State
    received: Envelope | None
    is_restart: bool
    effects: Effects = field(default_factory=Effects)
    sent: list[Envelope] = field(default_factory=list)
    printed: str = ""

    @property
    def is_silent(self) -> bool:
        return self.before == self.after and not self.sent and not self.effects.applied


def node_names(size: int) -> tuple[str, ...]:
    return tuple(f"node_{number}" for number in range(1, size + 1))


class Cluster:
    """A method raises Broken if a property breaks. `steps` and `calls` then end with the cause."""

    def __init__(self, program: Program, stage: Stage, size: int) -> None:
        self.stage, self.nodes = stage, node_names(size)
        self.safety = Safety(self.nodes)
        self.states = self.safety.states
        self.processes: dict[str, Process] = {}
        self.steps: list[Step] = []
        self.calls: list[Call] = []
        # Every message that was ever sent. A lost message is one that no step delivers.
        self.mail: list[Envelope] = []
        self.envelopes: dict[MessageId, Envelope] = {}
        self.output = io.StringIO()
        self.calm_ms: float | None = None
        self._program = program
        self._disks: dict[str, dict[str, Any]] = {name: {} for name in self.nodes}
        self._last_delivered: dict[tuple[str, str], int] = {}

    def start(self, seed: int) -> None:
        random.seed(seed)
        for name in self.nodes:
            self._start(name)

    def perform(self, step: Step) -> None:
        """Skips a step that is impossible in this state."""
        envelope = self.envelopes.get(step.message) if step.message else None
        if step.action == "deliver" and not (envelope and self.can_deliver(envelope)):
            return
        if step.action == "propose" and self.states[step.node].role != "leader":
            return
        self.steps.append(step)
        if envelope:
            self.deliver(envelope)
        elif step.action == "propose":
            self.propose(step.node)
        elif step.action == "restart":
            self._start(step.node)
        else:
            self._wake(step.node)

    def can_deliver(self, envelope: Envelope) -> bool:
        link = envelope.id.sender, envelope.id.recipient
        return self.stage.reorders or envelope.serial > self._last_delivered.get(link, -1)

    def deliver(self, envelope: Envelope) -> None:
        sender, recipient = envelope.id.sender, envelope.id.recipient
        self._last_delivered[sender, recipient] = envelope.serial
        envelope.deliveries += 1
        self._call(recipient, "receive", (sender, envelope.message), envelope)

    def propose(self, name: str) -> None:
        command = _COMMANDS[len(self.safety.proposed)]
        self.safety.proposed.append(command)
        self._call(name, "propose", (command,))

    def fire_next_timer(self, name: str) -> None:
        process = self.processes[name]
        timer = min(process.deadlines, key=process.deadlines.__getitem__)
        process.now_ms = process.deadlines.pop(timer)
        self._call(name, "on_timer", (timer,))

    def _wake(self, name: str) -> None:
        process = self.processes[name]
        until_ms = process.now_ms + _WAKE_MS_MAX
        while process.deadlines and min(process.deadlines.values()) <= until_ms:
            self.fire_next_timer(name)
            if not self.calls[-1].is_silent:
                return

    def _start(self, name: str) -> None:
        peers = tuple(other for other in self.nodes if other != name)
        self.processes[name] = Process(self._program, name, peers, self._disks[name])
        self._call(name, "__init__", ())

    def _call(self, name: str, method: str, arguments: tuple[Any, ...], received: Envelope | None = None) -> None:
        process, before = self.processes[name], self.states[name]
        call = Call(
            name, method, arguments, self.calm_ms, before, before, received, method == "__init__" and bool(self.steps)
        )
        self.calls.append(call)
        try:
            process.call(method, arguments, call.effects)
        finally:
            if self.output.tell():
                call.printed = self.output.getvalue()
                self.output.seek(0)
                self.output.truncate()
        call.after = process.state
        step = self.steps[-1].number if self.steps else 0
        for recipient, message in call.effects.sent:
            ordinal = sum(earlier.id.recipient == recipient for earlier in call.sent)
            envelope = Envelope(
                MessageId(step, name, recipient, type(message).__name__, ordinal), len(self.mail), message
            )
            self.envelopes[envelope.id] = envelope
            self.mail.append(envelope)
            call.sent.append(envelope)
        self.safety.check(name, call.after, call.effects, has_restarted=method == "__init__")
