"""Turns the steps of a counterexample into the events that the lab's player draws."""

from collections.abc import Sequence
from typing import Any

from assignments.marking.raft_node.cluster import Call, Envelope
from assignments.marking.raft_node.narration import Scene
from tests.support.handout import Handout
from utils.observe.recording import Happened, MessageReceived, MessageSent, StateChanged


def draw(scenes: Sequence[Scene]) -> Handout:
    drawing = _Drawing(scenes)
    for scene in scenes:
        drawing.add(scene)
    return drawing.handout


class _Drawing:
    def __init__(self, scenes: Sequence[Scene]) -> None:
        self.handout = Handout()
        self._arriving = {call.received.serial for scene in scenes for call in scene.calls if call.received}
        self._under_way: set[int] = set()

    def add(self, scene: Scene) -> None:
        for name in scene.partitioned:
            self.handout.add(Happened("fault began", {"fault": "cut"}, node=name))
        for call in scene.skipped:
            if call.after != call.before:
                self._add_state(call)
        for call in scene.calls:
            self._add_call(call)
        self.handout.tell(scene.text)

    def _add_call(self, call: Call) -> None:
        if envelope := call.received:
            # The player pairs each arrival with a sending, which a duplicate or a skipped call has not drawn.
            if envelope.serial not in self._under_way:
                self._add_sent(envelope)
            self._under_way.discard(envelope.serial)
            self.handout.add(
                MessageReceived(envelope.id.kind, _fields(envelope.message), envelope.id.sender, node=call.node)
            )
        if call.is_restart:
            self.handout.add(Happened("exited", node=call.node))
            self.handout.add(Happened("started", node=call.node))
        self._add_state(call)
        for envelope in call.sent:
            sent = self._add_sent(envelope)
            if envelope.serial not in self._arriving:
                self.handout.retire(sent, is_lost=not envelope.deliveries)

    def _add_sent(self, envelope: Envelope) -> dict[str, Any]:
        self._under_way.add(envelope.serial)
        _, sender, recipient, kind, _ = envelope.id
        return self.handout.add(MessageSent(kind, _fields(envelope.message), recipient, node=sender))

    def _add_state(self, call: Call) -> None:
        state, log = call.after, call.after.log
        if state.role == "leader" and len(log) > len(call.before.log):
            created = [(at, term, "no-op" if it is None else it) for at, (term, it) in enumerate(log, start=1)]
            self.handout.add(Happened("entries created", {"contents": created[len(call.before.log) :]}, node=call.node))
        drawn = StateChanged(
            state.role,
            state.current_term,
            voted_for=state.voted_for or "",
            commit_index=state.commit_index,
            last_index=len(log),
            terms=tuple((at + 1, term) for at, (term, _) in enumerate(log) if at == 0 or log[at - 1][0] != term),
            node=call.node,
        )
        self.handout.add(drawn)


def _fields(message: Any) -> dict[str, Any]:
    """The player knows an entry by its index and term, and a vote as `granted`."""
    fields = {"granted" if name == "vote_granted" else name: value for name, value in message._asdict().items()}
    if type(message).__name__ == "AppendEntries":
        first = message.prev_log_index + 1
        fields["entries"] = [(index, entry.term) for index, entry in enumerate(message.entries, start=first)]
    return fields
