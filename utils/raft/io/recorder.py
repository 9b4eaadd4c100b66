"""Records a node's state and messages for the lab (utils/observe/recording.py). Entries are only summarised."""

import asyncio
from collections.abc import Sequence
from typing import Final

import msgspec

from utils.observe import recording
from utils.observe.recording import Fields, Happened, MessageReceived, MessageSent, StateChanged
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, Body, RaftMessage, RequestVoteResponse
from utils.raft.core.ready import CoreEvent, LogTruncated, RaftRole, Ready, SnapshotInstalled
from utils.raft.io.entry_summary import summary_of

TERMS_MAX: Final = 8
# Of a longer list of entries, only the first and the last few are recorded.
ENTRIES_MAX: Final = 8
# An unchanged state is repeated after this time, so that a new recording gets it too.
REPEAT_S: Final = 0.5
_NOT_RECORDED: Final = frozenset((
    "founding_id", "is_keepalive",
    "data", "configuration", "doubt", "recovery_index",
    "recovery_id", "candidate_recovery_id", "excused_recovery_id",
))  # fmt: skip


class RaftRecorder:
    """The owner calls each method before it sends or writes anything that the call describes."""

    def __init__(self, node_id: str, tick_s: float) -> None:
        self._node_id = node_id
        self._tick_ms = tick_s * 1_000
        # The term and the candidate of this node's last vote. The core's `voted_for` will not do: a follower that
        # has not voted also sets it to the leader, to rule out a later vote.
        self._vote = (0, "")
        self._restored_vote: tuple[int, str] | None = None
        self._recorded: tuple[StateChanged, int] | None = None
        self._repeat_at = 0.0

    def started(self, core: RaftCore) -> None:
        """Takes over the vote that the core has read from the disk."""
        if core.voted_for is not None:
            self._vote = self._restored_vote = (core.current_term, core.voted_for)

    def probed(self, leader: str, ticks_before: int, ticks_left: int) -> None:
        """Records that the leader has refused a probe (suspicion.py), and what that did to the election timer."""
        if recording.is_on():
            before_ms, left_ms = round(ticks_before * self._tick_ms), round(ticks_left * self._tick_ms)
            self._record([MessageSent("Probe", {"timer_before_ms": before_ms, "timer_ms": left_ms}, leader)])

    def round(self, core: RaftCore, received: Sequence[RaftMessage], ready: Ready | None, ticks: int) -> None:
        """Records a round's input, its result, and the messages that do not wait for the disk.

        `ticks` counts the ticks since the node started.
        """
        if ready is not None and ready.hard_state is not None:
            self._remember_vote(core, ready)
        if not recording.is_on():
            return
        events: list[recording.Event] = [
            MessageReceived(_name(message.body), _fields(message.body), message.sender)
            for message in received
            if not _is_keepalive(message.body)
        ]
        events += filter(None, map(_happened, ready.events if ready else ()))
        if ready is not None and ready.entries and core.role is RaftRole.LEADER:
            # An index and a term identify an entry, so the followers need not repeat this.
            contents = [(entry.index, entry.term, summary_of(entry)) for entry in ready.entries]
            events.append(Happened("entries created", {"contents": contents}))
        events += self._if_changed(self._state(core), ticks)
        events += map(_sent, ready.early_messages if ready else ())
        self._record(events)

    def sent(self, messages: Sequence[RaftMessage]) -> None:
        """Records the messages that have waited for the disk."""
        if messages and recording.is_on():
            self._record([_sent(message) for message in messages])

    def disk(self, *, is_full: bool) -> None:
        if recording.is_on():
            self._record([Happened("disk full" if is_full else "disk has space")])

    def inactive(self, core: RaftCore) -> None:
        """Records a node that has stopped or cannot write. It neither leads nor follows, and no timer runs."""
        if recording.is_on():
            state = msgspec.structs.replace(
                self._state(core), role=RaftRole.FOLLOWER.value, leader="", match_index={}, timeout_ms=0, timer_ms=0
            )
            self._record(self._if_changed(state, 0))

    def _remember_vote(self, core: RaftCore, ready: Ready) -> None:
        for message in ready.messages:
            if isinstance(message.body, RequestVoteResponse) and message.body.granted:
                self._vote = (message.body.term, message.recipient)
        if core.voted_for == self._node_id:
            self._vote = (core.current_term, self._node_id)

    def _state(self, core: RaftCore) -> StateChanged:
        vote_term, candidate = self._vote
        state = StateChanged(
            role=core.role.value,
            term=core.current_term,
            leader=core.leader_id or "",
            voted_for=candidate if vote_term == core.current_term else "",
            commit_index=core.commit_index,
            last_index=core.last_index,
            terms=core.term_starts(TERMS_MAX),
            is_vote_restored=self._restored_vote == (core.current_term, candidate),
        )
        if (replication := core.replication) is not None:
            state.match_index = {member: replication.match_index(member) for member in core.configuration.members}
        else:
            state.timeout_ms, state.timer_ms = (round(ticks * self._tick_ms) for ticks in core.election_timer)
        return state

    def _if_changed(self, state: StateChanged, ticks: int) -> list[recording.Event]:
        # A running timer is no change, but a restarted one is, so compare the tick at which the timer expires.
        expires_at = ticks + round(state.timer_ms / self._tick_ms) if state.timer_ms else 0
        compared, now = (msgspec.structs.replace(state, timer_ms=0), expires_at), asyncio.get_running_loop().time()
        if compared == self._recorded and now < self._repeat_at:
            return []
        self._recorded, self._repeat_at = compared, now + REPEAT_S
        return [state]

    def _record(self, events: Sequence[recording.Event]) -> None:
        for event in events:
            event.node = self._node_id
        if events:
            recording.record(*events)


def _is_keepalive(body: Body) -> bool:
    """A keepalive responds to no request, and the lab would show it as a rejection."""
    return isinstance(body, AppendEntriesResponse) and body.is_keepalive


def _sent(message: RaftMessage) -> MessageSent:
    return MessageSent(_name(message.body), _fields(message.body), message.recipient)


def _name(body: Body) -> str:
    return type(body).__name__.removesuffix("Request")


def _fields(body: Body) -> Fields:
    fields = {name: getattr(body, name) for name in body.__struct_fields__ if name not in _NOT_RECORDED}
    if isinstance(body, AppendEntriesRequest):
        entries, half = body.entries, ENTRIES_MAX // 2
        shown = entries if len(entries) <= ENTRIES_MAX else entries[:half] + entries[-half:]
        fields |= {"entries": [(entry.index, entry.term) for entry in shown], "entry_count": len(entries)}
    return fields


def _happened(event: CoreEvent) -> Happened | None:
    match event:
        case LogTruncated(first_index, last_index):
            return Happened("log truncated", {"first_index": first_index, "last_index": last_index})
        case SnapshotInstalled(index, term):
            return Happened("snapshot installed", {"index": index, "term": term})
    return None
