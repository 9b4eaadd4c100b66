"""A cluster of RaftCores without I/O. The test controls each node's clock, message delivery and crashes."""

from collections.abc import Callable, Mapping

from tests.unit.raft.core.support import ELECTION_TICKS, HEARTBEAT_TICKS, Bench, entries_of
from utils.raft.core.messages import Body, RaftMessage, RaftSnapshot
from utils.raft.core.ready import RaftRole
from utils.raft.core.replication import CoreLimits


class Node(Bench):
    """A Raft core with an in-memory disk. Writes to the disk are durable immediately."""

    def __init__(self, node_id: str, voters: str, terms: tuple[int, ...], term: int, limits: CoreLimits) -> None:
        """Starts the node in `term`. `terms` gives the term of each entry in its log."""
        # Use the maximum election timeout, so that the test decides which node campaigns.
        timeout, log = 2 * ELECTION_TICKS, entries_of(*terms)
        super().__init__(node_id=node_id, voters=tuple(voters), term=term, log=log, timeout=timeout, limits=limits)
        self.is_down = False

    def restart(self) -> None:
        self.is_down = False
        self.start()

    @property
    def terms(self) -> tuple[int, ...]:
        return tuple(entry.term for entry in self.log)

    def leads(self) -> bool:
        return self.core.role is RaftRole.LEADER

    def work(self) -> list[RaftMessage]:
        """Processes the core's pending Ready batches, and returns the outgoing messages."""
        sent: list[RaftMessage] = []
        while self.drain():
            sent += self.sent
            if self.needs_snapshot:
                self.needs_snapshot = False
                self.core.provide_snapshot(self.snapshot)
        return sent

    def take_snapshot(self) -> None:
        """Takes a snapshot of everything that is committed, and compacts the log."""
        index = self.core.commit_index
        term = self.core._state.log.term_at(index)
        assert term is not None
        self.snapshot = RaftSnapshot(index, term, b"", b"state after %d" % index)
        self.core.compact(index)


class Table:
    def __init__(self, logs: Mapping[str, tuple[int, ...]], *, term: int = 0, limits: CoreLimits | None = None) -> None:
        """`logs` maps each node id (a single letter) to the terms of the node's log entries.

        All nodes start in `term`.
        """
        self.nodes = {
            node_id: Node(node_id, "".join(logs), terms, term, limits or CoreLimits())
            for node_id, terms in logs.items()
        }
        # The messages in flight, oldest first.
        self.in_flight: list[RaftMessage] = []
        self._isolated: set[str] = set()

    def __getitem__(self, node_id: str) -> Node:
        return self.nodes[node_id]

    def crash(self, *node_ids: str) -> None:
        for node_id in node_ids:
            self[node_id].is_down = True
        self.in_flight = [message for message in self.in_flight if message.sender not in node_ids]

    def restart(self, *node_ids: str) -> None:
        for node_id in node_ids:
            self[node_id].restart()

    def isolate(self, *node_ids: str) -> None:
        """Partitions each of these nodes from all others. In-flight messages to and from these nodes are lost."""
        self._isolated = set(node_ids)

    def heal(self) -> None:
        self._isolated = set()

    def step(self, sender: str, recipient: str, body: Body) -> None:
        """Delivers a message that the test has built or saved."""
        self[recipient].core.step(RaftMessage(sender, recipient, body))
        self._work(recipient)

    def propose(self, node_id: str, command: bytes = b"x") -> int:
        [index] = self[node_id].core.propose([command])
        self._work(node_id)
        return index

    def tick(self, *node_ids: str, ticks: int = 1) -> None:
        for node_id in node_ids:
            if not self[node_id].is_down:
                for _ in range(ticks):
                    self[node_id].core.tick()
                    self._work(node_id)

    def heartbeat(self, leader: str) -> None:
        self.tick(leader, ticks=HEARTBEAT_TICKS)
        self.deliver()

    def deliver(self, takes: Callable[[RaftMessage], bool] = lambda _: True) -> None:
        """Delivers messages until none is in flight. Messages for which `takes` returns False are dropped."""
        while self.in_flight:
            message = self.in_flight.pop(0)
            ends = {message.sender, message.recipient}
            if self[message.recipient].is_down or ends & self._isolated or not takes(message):
                continue
            self[message.recipient].core.step(message)
            self._work(message.recipient)

    def time_out(self, node_id: str) -> None:
        """Triggers an election timeout on `node_id`, and leaves its pre-vote requests in flight.

        The clocks of the other non-leaders are first advanced by the minimum election timeout.
        """
        others = [other for other in self.nodes if other != node_id and not self[other].leads()]
        self.tick(*others, ticks=ELECTION_TICKS)
        self.tick(node_id, ticks=2 * ELECTION_TICKS)

    def elect(self, node_id: str, *, without: str = "") -> None:
        """Elects the node without involving the nodes in `without`. The new leader's first messages are dropped."""
        self.time_out(node_id)
        self._let_it_win(node_id, without)
        if not self[node_id].leads():
            # The node's term was stale, so its first election attempt failed. Try again.
            self.tick(node_id, ticks=2 * ELECTION_TICKS)
            self._let_it_win(node_id, without)
        assert self[node_id].leads(), f"{node_id} is not elected"
        self.in_flight.clear()

    def _let_it_win(self, node_id: str, without: str) -> None:
        while not self[node_id].leads() and self.in_flight:
            message = self.in_flight.pop(0)
            ends = {message.sender, message.recipient}
            if not self[message.recipient].is_down and not ends & (set(without) | self._isolated):
                self[message.recipient].core.step(message)
                self._work(message.recipient)

    def _work(self, node_id: str) -> None:
        self.in_flight += self[node_id].work()
