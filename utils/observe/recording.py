"""Records protocol events for the lab, in one file that all processes share.

The lab creates RECORDING_FILE while its page is open. Without that file, nothing is recorded. A process appends its
events before it sends the messages that they describe, so the file's order extends the happened-before relation, and
every prefix of the file is a consistent cut (Chandy & Lamport 1985). Unlike a response to a poll, the file also has the
last events of a process that is killed, paused or partitioned.

Events must hold no customer data: no names, addresses, cards, titles or amounts.
"""

import contextlib
import os
import time
from typing import Any, Final

import msgspec

# Processes stop appending at this size, so the file stays bounded even if the lab dies.
BYTES_MAX: Final = 8 * 1024 * 1024
# A process that found no file looks again with its first event after this time.
RECHECK_S: Final = 0.05
# Other containers can write to the folder, so a link or a pipe in place of the file must do no harm.
_OPEN_FLAGS: Final = os.O_WRONLY | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK

Fields = dict[str, Any]


class _Event(msgspec.Struct, kw_only=True, omit_defaults=True, tag_field="kind"):
    """`record` fills in the process's NODE_ID and the Unix time, unless they are set."""

    node: str = ""
    at_ms: float = 0


class StateChanged(_Event, tag="state"):
    """A cluster node's state in memory, after a change."""

    role: str
    term: int
    leader: str = ""
    # The candidate to which this node has granted its vote in this term.
    voted_for: str = ""
    commit_index: int = 0
    last_index: int = 0
    # The log's last few terms, oldest first, each as (index of the term's first known entry, term).
    terms: tuple[tuple[int, int], ...] = ()
    # Only a leader has this: the highest index that it knows to be durable on each member.
    match_index: dict[str, int] = {}
    # The election timer's length, and what is left of it at `at_ms`. A leader has neither.
    timeout_ms: int = 0
    timer_ms: int = 0
    # True if the process read `voted_for` from its disk. It may then name a leader that the node only followed.
    is_vote_restored: bool = False
    # "raft", "etcd" or "bully". With Bully, `term` is the highest epoch that the node knows.
    engine: str = "raft"


class MessageSent(_Event, tag="sent"):
    """`message` is a name from the papers, such as RequestVote. `peer` is empty if the sender cannot know the node."""

    message: str
    fields: Fields
    peer: str = ""


class MessageReceived(_Event, tag="received"):
    """Has the same `message` and `fields` as its MessageSent, which is how the lab pairs the two."""

    message: str
    fields: Fields
    peer: str = ""


class Happened(_Event, tag="happened"):
    """Any other event, such as a durable decision or a fault."""

    what: str
    fields: Fields = {}


Event = StateChanged | MessageSent | MessageReceived | Happened


class Recorder:
    """Appends this process's events to the lab's file, from any thread.

    It never raises an error of the file, because recording must not affect an order.
    """

    def __init__(self, path: str = "", node_id: str = "") -> None:
        self._path = path
        self._node_id = node_id
        self._off_until = 0.0

    def is_on(self) -> bool:
        """Callers ask before they build events, so that they cost nothing while no lab is open."""
        if not self._path or time.monotonic() < self._off_until:
            return False
        with contextlib.suppress(OSError):
            if os.stat(self._path).st_size < BYTES_MAX:  # noqa: PTH116 this runs for every Raft round
                return True
        self._off_until = time.monotonic() + RECHECK_S
        return False

    def record(self, *events: Event) -> None:
        """Appends the events with one write, so that they appear together."""
        at_ms = round(time.time() * 1_000, 1)
        for event in events:
            event.node, event.at_ms = event.node or self._node_id, event.at_ms or at_ms
        # The file is opened for each write, because the lab replaces it when it grows and deletes it when it closes.
        with contextlib.suppress(OSError):
            descriptor = os.open(self._path, _OPEN_FLAGS)
            try:
                os.write(descriptor, _ENCODER.encode_lines(events))
            finally:
                os.close(descriptor)


_ENCODER: Final = msgspec.json.Encoder()
_recorder = Recorder()


def start(path: str, node_id: str) -> None:
    """Sets this process's recorder. An empty `path` disables it."""
    global _recorder  # noqa: PLW0603
    _recorder = Recorder(path, node_id)


def is_on() -> bool:
    return _recorder.is_on()


def record(*events: Event) -> None:
    _recorder.record(*events)


def happened(what: str, **fields: Any) -> None:
    """Records a Happened event, if recording is on."""
    if _recorder.is_on():
        _recorder.record(Happened(what, fields))
