"""Bully cores on a simulated network that can deliver, delay or drop each message."""

import random
from collections import deque
from collections.abc import Iterable

from order_executor.bully.core import BullyCore, Message, Role, Timing

TIMING = Timing(leader_silence=6, answer=3, takeover=6, repeat=6, fenced=12)
# Enough ticks for every timeout to expire several times.
LONG = 60


class Network:
    """Nodes in `down` neither send nor receive, and messages do not cross between the partitions in `groups`."""

    def __init__(self, node_ids: Iterable[str], seed: int = 0) -> None:
        self._node_ids = tuple(node_ids)
        self._chance = random.Random(seed)
        self.nodes: dict[str, BullyCore] = {}
        self.down: set[str] = set(self._node_ids)
        self.groups: list[set[str]] = [set(self._node_ids)]
        # The probability that a message is lost.
        self.loss = 0.0
        self.late = 0.0
        self.sent: list[Message] = []
        self._late: list[Message] = []
        for node_id in self._node_ids:
            self.start(node_id)

    def start(self, node_id: str) -> None:
        """Starts or restarts a node with empty state."""
        self.down.discard(node_id)
        self.nodes[node_id] = BullyCore(node_id, self._node_ids, TIMING)
        self.deliver(self.nodes[node_id].start())

    def run(self, ticks: int = LONG) -> None:
        for _ in range(ticks):
            due, self._late = self._late, []
            self.deliver(due, again=True)
            for node_id in self._chance.sample(self._node_ids, len(self._node_ids)):
                if node_id not in self.down:
                    self.deliver(self.nodes[node_id].tick())

    def deliver(self, messages: list[Message], *, again: bool = False) -> None:
        """Delivers the messages and all replies that they cause. Fails if the exchange does not terminate."""
        queue = deque(messages)
        for _ in range(10_000):
            if not queue:
                return
            message = queue.popleft()
            self.sent.append(message)
            if not self._arrives(message):
                continue
            if not again and self._chance.random() < self.late:
                self._late.append(message)
                continue
            queue += self.nodes[message.recipient].step(message)
        raise AssertionError("the exchange of messages does not terminate")

    def leaders(self) -> set[str]:
        return {
            node_id for node_id, node in self.nodes.items() if node.role is Role.LEADER and node_id not in self.down
        }

    def followed(self, among: Iterable[str]) -> set[str | None]:
        return {self.nodes[node_id].leader_id for node_id in among}

    def _arrives(self, message: Message) -> bool:
        if self.down & {message.sender, message.recipient} or self._chance.random() < self.loss:
            return False
        return any({message.sender, message.recipient} <= group for group in self.groups)
