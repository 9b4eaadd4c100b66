"""In-memory storage and an in-memory network, for tests of whole nodes. Their calls never block."""

import asyncio
from collections.abc import Callable, Collection, Sequence

from msgspec.structs import replace

from utils.raft.core.log import continues_from
from utils.raft.core.messages import LogBase, LogEntry, RaftMessage, RaftSnapshot
from utils.raft.core.ready import HardState
from utils.raft.io.addresses import AddressBook
from utils.raft.io.log_file import StorageFullError
from utils.raft.io.storage import StoredState


class MemoryStorage:
    """Implements `utils.raft.io.storage.Storage` in memory. Like a disk, it keeps its data across node restarts."""

    def __init__(self) -> None:
        self.hard_state = HardState()
        self.snapshot = RaftSnapshot()
        self.base = LogBase()
        self.entries: list[LogEntry] = []
        self.is_full = False
        self.is_open = False

    def open(self) -> StoredState:
        assert not self.is_open
        self.is_open = True
        if not continues_from(self.snapshot, self.base, self.entries):
            self.base = LogBase(self.snapshot.last_included_index, self.snapshot.last_included_term)
            self.entries = []
        if self.hard_state.current_term < self.snapshot.last_included_term:
            self.hard_state = replace(self.hard_state, current_term=self.snapshot.last_included_term, voted_for=None)
        return StoredState(self.hard_state, self.snapshot, self.base, tuple(self.entries))

    def append(self, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._check_space()
        self.hard_state = hard_state or self.hard_state
        for entry in entries:
            del self.entries[entry.index - self.base.index - 1 :]
            self.entries.append(entry)

    def begin_log(self, base: LogBase, hard_state: HardState | None, entries: Sequence[LogEntry]) -> None:
        self._check_space()
        assert base.index <= self.snapshot.last_included_index
        self.hard_state = hard_state or self.hard_state
        self.base = base
        self.entries.clear()
        self.append(None, entries)

    def save_snapshot(self, snapshot: RaftSnapshot) -> None:
        self._check_space()
        if snapshot.last_included_index > self.snapshot.last_included_index:
            self.snapshot = snapshot

    def read_snapshot(self) -> RaftSnapshot:
        return self.snapshot

    def close(self) -> None:
        self.is_open = False

    def _check_space(self) -> None:
        if self.is_full:
            raise StorageFullError("no space in memory")


class MemoryNetwork:
    """Carries messages between the nodes of one event loop."""

    def __init__(self) -> None:
        self._receivers: dict[str, Callable[[list[RaftMessage]], None]] = {}

    def transport(self, node_id: str) -> "MemoryTransport":
        return MemoryTransport(self, node_id)

    def connect(self, node_id: str, receive: Callable[[list[RaftMessage]], None]) -> None:
        """Registers `receive` as the callback for all later messages to `node_id`."""
        self._receivers[node_id] = receive

    def disconnect(self, node_id: str) -> None:
        self._receivers.pop(node_id, None)

    def carry(self, message: RaftMessage) -> None:
        """Schedules the delivery. The message is dropped if its recipient is down by then."""
        asyncio.get_running_loop().call_soon(self._deliver, message)

    def _deliver(self, message: RaftMessage) -> None:
        if receive := self._receivers.get(message.recipient):
            receive([message])


class MemoryTransport:
    """One node's `utils.raft.io.transport.Transport` on a MemoryNetwork."""

    def __init__(self, network: MemoryNetwork, node_id: str) -> None:
        self._network = network
        self._node_id = node_id

    def start(self, addresses: AddressBook) -> None:
        """Does nothing, because the in-memory network finds nodes by id and needs no addresses."""

    def send(self, messages: Sequence[RaftMessage]) -> None:
        for message in messages:
            self._network.carry(message)

    def heard(self, message: RaftMessage) -> None:
        """Does nothing, because the in-memory network has no connections that could hang."""

    def stream_ended(self, peer: str) -> None:
        """Does nothing, because the in-memory network has no connections to replace."""

    def keep(self, peers: Collection[str]) -> None:
        """Does nothing, because the in-memory network has no connections to close."""

    async def close(self) -> None:
        self._network.disconnect(self._node_id)
