"""One direction of a connection with a limited bandwidth, on which messages queue."""

from collections import deque
from collections.abc import Callable

from tests.faults.simulation.loop import SimulatedLoop
from tests.faults.simulation.settings import FRAGMENT_BYTES
from utils.raft.core.messages import AppendEntriesRequest, InstallSnapshotRequest, RaftMessage
from utils.raft.io import heartbeats
from utils.raft.io.transport import MESSAGES_WAITING_MAX, _is_flow_controlled

# Everything in a message but its commands or snapshot data. It is scaled down like all sizes.
_HEADER_BYTES = 1


class Link:
    """Sends one message after another. As in the real transport, a large one is cut into fragments."""

    def __init__(self, loop: SimulatedLoop, bytes_per_s: int, sent: Callable[[RaftMessage], None]) -> None:
        """Calls `sent` with each message, and with each fragment's heartbeat, when its last byte has left."""
        self.bytes_per_s = bytes_per_s
        self.bytes_sent = 0
        self._loop = loop
        self._sent = sent
        self._queue: deque[RaftMessage] = deque()

    def put(self, message: RaftMessage) -> None:
        if len(self._queue) < MESSAGES_WAITING_MAX or _is_flow_controlled(message):
            self._queue.append(message)
            if len(self._queue) == 1:
                self._begin_fragment(_size_of(message))

    def close(self) -> None:
        """Loses the messages that wait. The link must not be used again."""
        self._queue.clear()

    def _begin_fragment(self, bytes_left: int) -> None:
        size = min(bytes_left, FRAGMENT_BYTES)
        self._loop.schedule(size * 1_000_000 // self.bytes_per_s, self._end_fragment, size, bytes_left - size)

    def _end_fragment(self, size: int, bytes_left: int) -> None:
        if not self._queue:
            return
        self.bytes_sent += size
        if bytes_left:
            if heartbeat := heartbeats.heartbeat_of(self._queue[0]):
                self._sent(heartbeat)
            self._begin_fragment(bytes_left)
            return
        self._sent(self._queue.popleft())
        if self._queue:
            self._begin_fragment(_size_of(self._queue[0]))


def _size_of(message: RaftMessage) -> int:
    match message.body:
        case AppendEntriesRequest(entries=entries):
            return _HEADER_BYTES + sum(len(entry.data) for entry in entries)
        case InstallSnapshotRequest(data=data):
            return _HEADER_BYTES + len(data)
        case _:
            return _HEADER_BYTES
