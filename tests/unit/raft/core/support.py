"""A test harness for a single RaftCore: the test injects messages and inspects the output."""

import random
from collections.abc import Iterable, Sequence
from typing import Any, TypeVar

from utils.raft.core.configuration import Configuration
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import (
    AppendEntriesRequest,
    AppendEntriesResponse,
    Body,
    InstallSnapshotRequest,
    InstallSnapshotResponse,
    LogBase,
    LogEntry,
    LogEntryKind,
    PreVoteResponse,
    RaftMessage,
    RaftSnapshot,
    RequestVoteResponse,
)
from utils.raft.core.ready import CoreEvent, HardState, RaftRole, Ready
from utils.raft.core.replication import CoreLimits

_B = TypeVar("_B")

ELECTION_TICKS = 10
HEARTBEAT_TICKS = 2
THREE = ("a", "b", "c")
FIVE = ("a", "b", "c", "d", "e")


def entries_of(*terms: int, first_index: int = 1) -> tuple[LogEntry, ...]:
    """Returns consecutive entries with these terms."""
    return tuple(
        LogEntry(index, term, LogEntryKind.COMMAND, b"%d.%d" % (index, term))
        for index, term in enumerate(terms, start=first_index)
    )


def configuration_entry(index: int, term: int, voters: str, learners: str = "") -> LogEntry:
    """Each letter of `voters` and `learners` is a node id."""
    configuration = Configuration(dict.fromkeys(voters, ""), dict.fromkeys(learners, ""))
    return LogEntry(index, term, LogEntryKind.CONFIGURATION, configuration.encoded())


class Bench:
    """A core with an in-memory disk.

    Writes are durable immediately, unless `is_disk_slow`. The test acts as its peers.
    """

    def __init__(
        self,
        *,
        node_id: str = "a",
        voters: Sequence[str] = THREE,
        term: int = 0,
        voted_for: str | None = None,
        log: Iterable[LogEntry] = (),
        timeout: int = ELECTION_TICKS,
        limits: CoreLimits | None = None,
        snapshot: RaftSnapshot | None = None,
        base: LogBase | None = None,
    ) -> None:
        """The log starts after `base`, which defaults to the snapshot's last entry."""
        snapshot = snapshot or RaftSnapshot()
        base = base or LogBase(snapshot.last_included_index, snapshot.last_included_term)
        self.node_id = node_id
        self.voters = voters
        self.limits = limits or CoreLimits()
        self.timeouts_drawn: list[tuple[int, int]] = []
        self.timeout = timeout
        self.is_disk_slow = False
        self.hard_state = HardState(term, voted_for)
        self.base = base
        self.log = list(log)
        self.snapshot = snapshot
        self.needs_snapshot = False
        self.events: list[CoreEvent] = []
        self.committed: list[LogEntry] = []
        self.confirmed_reads: list[int] = []
        self.expired_reads: list[int] = []
        self.sent: list[RaftMessage] = []
        self.start()

    def start(self, *, may_be_new: bool = False, new_founding_id: int = 0) -> None:
        """Starts or restarts the core from the stored state."""
        self.core = RaftCore(
            node_id=self.node_id,
            voters=dict.fromkeys(self.voters, ""),
            hard_state=self.hard_state,
            snapshot=self.snapshot,
            base=self.base,
            entries=list(self.log),
            random_ticks=self._draw,
            election_ticks=ELECTION_TICKS,
            heartbeat_ticks=HEARTBEAT_TICKS,
            limits=self.limits,
            may_be_new=may_be_new,
            new_founding_id=new_founding_id,
            # A test that wants a doubt puts it into the hard state.
            recovers=False,
        )

    def _draw(self, low: int, high: int) -> int:
        if high > 2 * ELECTION_TICKS:
            # This is the id of a ReadIndex request, not a timeout.
            return random.randint(low, high)
        self.timeouts_drawn.append((low, high))
        return self.timeout

    def drain(self) -> list[Ready]:
        """Handles each Ready, and keeps the messages in `sent`."""
        self.sent = []
        readies = []
        while (ready := self.core.ready()) is not None:
            readies.append(ready)
            self.hard_state = ready.hard_state or self.hard_state
            self.snapshot = ready.snapshot or self.snapshot
            if ready.compaction is not None:
                self.base, self.log = ready.compaction.base, list(ready.compaction.entries)
            for entry in ready.entries:
                del self.log[entry.index - self.base.index - 1 :]
                self.log.append(entry)
            self.needs_snapshot |= ready.needs_snapshot
            self.events += ready.events
            self.sent += ready.early_messages + ready.messages
            self.committed += ready.committed
            self.confirmed_reads += ready.confirmed_reads
            self.expired_reads += ready.expired_reads
            if ready.entries and not self.is_disk_slow:
                self.core.persisted(ready.entries[-1].index, ready.entries[-1].term)
        return readies

    # The accessors below are methods, not properties, because mypy assumes that a property's value does not change.

    def role(self) -> RaftRole:
        return self.core.role

    def is_ready(self) -> bool:
        return self.core.is_ready

    def receive(self, sender: str, body: Body) -> list[RaftMessage]:
        self.core.step(RaftMessage(sender, "a", body))
        self.drain()
        return self.sent

    def response_to(self, sender: str, body: Body, response_type: type[_B]) -> _B:
        """Delivers a request to the core, and returns the core's only response."""
        [message] = self.receive(sender, body)
        assert message.recipient == sender
        assert isinstance(message.body, response_type)
        return message.body

    def tick(self, ticks: int = 1) -> list[RaftMessage]:
        """Advances the clock, and returns all messages sent during these ticks."""
        sent = []
        for _ in range(ticks):
            self.core.tick()
            self.drain()
            sent += self.sent
        self.sent = sent
        return sent

    def sent_to(self, recipient: str, body_type: type[_B]) -> list[_B]:
        bodies = [message.body for message in self.sent if message.recipient == recipient]
        return [body for body in bodies if isinstance(body, body_type)]

    # Role changes

    def campaign(self) -> None:
        """Advances the clock past the election timeout, and makes the node win the pre-vote."""
        self.tick(self.timeout)
        for voter in self.voters[1 : len(self.voters) // 2 + 1]:
            self.receive(voter, PreVoteResponse(self.core.current_term + 1, granted=True))

    def campaign_and_win(self) -> None:
        self.campaign()
        for voter in self.voters[1 : len(self.voters) // 2 + 1]:
            self.receive(voter, RequestVoteResponse(self.core.current_term, granted=True))

    def lead(self) -> None:
        """Makes the node win an election. Its peers then acknowledge every entry except the new leader's no-op."""
        self.campaign_and_win()
        for voter in self.voters[1:]:
            self.accept(voter, self.core.last_index - 1)

    def lead_ready(self) -> None:
        """Makes the node the leader, and commits its no-op entry."""
        self.lead()
        for voter in self.voters[1:]:
            self.accept(voter, self.core.last_index)
        assert self.core.is_ready

    def accept(self, peer: str, match_index: int, *, read_id: int = 0) -> None:
        """Delivers `peer`'s acknowledgement of the log up to `match_index`."""
        response = AppendEntriesResponse(self.core.current_term, success=True, match_index=match_index, read_id=read_id)
        self.receive(peer, response)

    def reject(self, peer: str, rejected_index: int, conflict_index: int, conflict_term: int = 0) -> None:
        """Delivers `peer`'s rejection of the consistency check at `rejected_index`."""
        response = AppendEntriesResponse(
            self.core.current_term,
            success=False,
            conflict_index=conflict_index,
            conflict_term=conflict_term,
            rejected_index=rejected_index,
        )
        self.receive(peer, response)

    def propose(self, *commands: bytes) -> None:
        self.core.propose(commands)
        self.drain()

    def commit_commands(self, count: int) -> None:
        """Proposes commands that all nodes acknowledge."""
        self.propose(*[b"x"] * count)
        for voter in self.voters[1:]:
            self.accept(voter, self.core.last_index)

    def follow(self, leader: str = "b", *, term: int | None = None) -> None:
        """Delivers a heartbeat from `leader` at index 0, where all logs match."""
        self.append(leader, term=self.core.current_term if term is None else term)

    def install(
        self,
        leader: str = "b",
        *,
        term: int,
        last: tuple[int, int],
        offset: int = 0,
        data: bytes,
        done: bool = True,
        configuration: bytes = b"",
    ) -> InstallSnapshotResponse:
        """Returns the response to a snapshot chunk.

        `last` has the index and term of the last entry that the snapshot covers.
        """
        request = InstallSnapshotRequest(term, *last, configuration, offset, data, done)
        return self.response_to(leader, request, InstallSnapshotResponse)

    def append(
        self,
        leader: str = "b",
        *,
        term: int,
        prev: tuple[int, int] = (0, 0),
        entries: Iterable[LogEntry] = (),
        commit: int = 0,
        read_id: int = 0,
    ) -> AppendEntriesResponse:
        """Delivers AppendEntries and returns the response. `prev` is (prev_log_index, prev_log_term)."""
        request = AppendEntriesRequest(term, *prev, tuple(entries), commit, read_id)
        return self.response_to(leader, request, AppendEntriesResponse)


def leader(**settings: Any) -> Bench:
    """Returns a leader that has committed its no-op."""
    bench = Bench(**settings)
    bench.lead_ready()
    return bench
