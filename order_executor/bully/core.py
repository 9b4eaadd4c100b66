"""The Bully algorithm (Garcia-Molina, Elections in a Distributed Computing System, 1982, section III).

The highest-ranked reachable node becomes the leader:

- A node that starts, or whose leader times out, sends ELECTION to all higher nodes. If no higher node sends ANSWER, the
  node becomes the leader and broadcasts COORDINATOR. If a higher node answers but does not take over, the election
  restarts.
- A node that receives ELECTION sends ANSWER and starts its own election. A leader resends COORDINATOR instead.
- A node follows and pings a higher node that announces itself. A node starts an election if a lower node announces
  itself.
- A leader repeats COORDINATOR periodically, so when a partition heals, the lower of its two leaders steps down.

While messages are lost, two nodes may both believe that they are the leader. Each period of leadership is a *reign*.
Before a node acts in a reign, it raises a fencing epoch in the database (utils.two_phase_commit.fenced_log).

This module does no I/O: the core takes messages and ticks, and returns messages.
"""

import enum
import re
from collections.abc import Iterable
from dataclasses import dataclass


class Kind(enum.Enum):
    PING = enum.auto()
    PONG = enum.auto()
    ELECTION = enum.auto()
    ANSWER = enum.auto()
    COORDINATOR = enum.auto()


@dataclass(frozen=True)
class Message:
    sender: str
    recipient: str
    kind: Kind
    # Whether the sender is the leader. This field is set only in a PONG.
    leads: bool = False


@dataclass(frozen=True)
class Timing:
    """All timeouts are in ticks. A follower pings its leader on every tick."""

    # A follower starts an election after its leader has been silent for this long.
    leader_silence: int
    # A candidate waits `answer` ticks for an ANSWER, and then `takeover` ticks for the COORDINATOR message.
    answer: int
    takeover: int
    # How often a leader repeats COORDINATOR.
    repeat: int
    # How long a leader backs off after another node has raised the epoch. Without this backoff, the leaders on the two
    # sides of a partition would keep deposing each other, and neither would get any work done.
    fenced: int

    @property
    def aside(self) -> int:
        """How long a node that stands aside waits for a COORDINATOR message. The others get time to elect a leader."""
        return 2 * self.fenced


class Role(enum.Enum):
    FOLLOWER = enum.auto()
    # The node has sent ELECTION to the higher nodes and is waiting for an ANSWER.
    CANDIDATE = enum.auto()
    # A higher node has sent ANSWER, and this node is waiting for its COORDINATOR message.
    WAITING = enum.auto()
    LEADER = enum.auto()
    # The node has stepped down as leader, because another node raised the epoch.
    FENCED = enum.auto()
    # The node takes no part in elections, because it is shutting down or stands aside.
    RESIGNED = enum.auto()


def rank(node_id: str) -> tuple[int, str]:
    """Nodes compare by the last number in their names (order_executor_10 is above order_executor_9), then by name."""
    numbers = re.findall(r"\d+", node_id)
    return (int(numbers[-1]) if numbers else 0, node_id)


class BullyCore:
    """One node's state in the Bully election.

    Call `start` first, then `step` for each message and `tick` for each tick.

    Each method returns the messages to send.
    """

    def __init__(self, node_id: str, peers: Iterable[str], timing: Timing) -> None:
        self.node_id = node_id
        self.role = Role.FOLLOWER
        self.leader_id: str | None = None
        # Counts how many times this node has become the leader.
        self.reign = 0
        self._others = [peer for peer in peers if peer != node_id]
        self._timing = timing
        self._ticks_left = 0
        self._stands_aside = False

    @property
    def timer(self) -> tuple[int, int]:
        """The length of the timeout that this node waits for, and what is left of it. A leader waits for none."""
        length = {
            Role.FOLLOWER: self._timing.leader_silence,
            Role.CANDIDATE: self._timing.answer,
            Role.WAITING: self._timing.takeover,
            Role.FENCED: self._timing.fenced,
        }.get(self.role, 0)
        return length, min(length, self._ticks_left)

    def start(self) -> list[Message]:
        """Starts an election, because this node may be the highest-ranked one."""
        return self._call_election()

    def tick(self) -> list[Message]:
        self._ticks_left -= 1
        is_over = self._ticks_left <= 0
        match self.role:
            case Role.FOLLOWER if is_over:
                return self._call_election()
            case Role.FOLLOWER:
                assert self.leader_id is not None
                return [Message(self.node_id, self.leader_id, Kind.PING)]
            case Role.CANDIDATE if is_over:
                return self._lead()
            case Role.WAITING | Role.FENCED if is_over:
                return self._call_election()
            case Role.RESIGNED if is_over and self._stands_aside:
                return self._call_election()
            case Role.LEADER if is_over:
                self._ticks_left = self._timing.repeat
                return self._announce(self._others)
        return []

    def step(self, message: Message) -> list[Message]:
        sender = message.sender
        assert sender in self._others, message
        if message.kind is Kind.PING:
            return [Message(self.node_id, sender, Kind.PONG, leads=self.role is Role.LEADER)]
        if self.role is Role.RESIGNED:
            if message.kind is Kind.COORDINATOR:
                self.leader_id = sender
                self._ticks_left = self._timing.aside
            return []
        match message.kind:
            case Kind.PONG:
                return self._pong(message)
            case Kind.ELECTION if rank(sender) < rank(self.node_id):
                return [Message(self.node_id, sender, Kind.ANSWER), *self._outrank(sender)]
            case Kind.ANSWER if self.role is Role.CANDIDATE and rank(sender) > rank(self.node_id):
                self.role = Role.WAITING
                self._ticks_left = self._timing.takeover
            case Kind.COORDINATOR:
                return self._heard_of_leader(sender)
        return []

    def fenced(self) -> list[Message]:
        """Steps down, because another node has raised the epoch."""
        if self.role is Role.LEADER:
            self.role = Role.FENCED
            self.leader_id = None
            self._ticks_left = self._timing.fenced
        return []

    def resign(self) -> list[Message]:
        """Steps down permanently. A leader notifies its followers, so that they need not wait for a timeout."""
        led = self.role is Role.LEADER
        self.role = Role.RESIGNED
        self.leader_id = None
        self._stands_aside = False
        return [Message(self.node_id, other, Kind.PONG, leads=False) for other in self._others] if led else []

    def stand_aside(self) -> list[Message]:
        """Resigns, but only for as long as another node keeps announcing itself as the leader."""
        messages = self.resign()
        self._stands_aside = True
        self._ticks_left = self._timing.aside
        return messages

    def _call_election(self) -> list[Message]:
        higher = [other for other in self._others if rank(other) > rank(self.node_id)]
        self.leader_id = None
        if not higher:
            return self._lead()
        self.role = Role.CANDIDATE
        self._ticks_left = self._timing.answer
        return [Message(self.node_id, other, Kind.ELECTION) for other in higher]

    def _lead(self) -> list[Message]:
        self.role = Role.LEADER
        self.leader_id = self.node_id
        self.reign += 1
        self._ticks_left = self._timing.repeat
        return self._announce(self._others)

    def _announce(self, to: Iterable[str]) -> list[Message]:
        return [Message(self.node_id, other, Kind.COORDINATOR) for other in to]

    def _outrank(self, sender: str) -> list[Message]:
        """Responds to a lower-ranked node: a leader announces itself, and a follower starts an election."""
        if self.role is Role.LEADER:
            return self._announce([sender])
        return self._call_election() if self.role is Role.FOLLOWER else []

    def _pong(self, message: Message) -> list[Message]:
        if self.role is not Role.FOLLOWER or message.sender != self.leader_id:
            return []
        if not message.leads:
            return self._call_election()
        self._ticks_left = self._timing.leader_silence
        return []

    def _heard_of_leader(self, sender: str) -> list[Message]:
        if rank(sender) < rank(self.node_id):
            return self._outrank(sender)
        if self.role is Role.FOLLOWER and self.leader_id is not None and rank(sender) < rank(self.leader_id):
            # Ignore a sender that ranks below the current leader. If the leader is down, a ping timeout detects that.
            return []
        self.role = Role.FOLLOWER
        self.leader_id = sender
        self._ticks_left = self._timing.leader_silence
        return []
