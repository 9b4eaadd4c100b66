"""A simulated network that drops, duplicates, delays and reorders messages, with one-way and two-way partitions.

Its links may have a limited bandwidth. Such a link, like a repaired one, keeps the order of its messages, as a gRPC
stream does.
"""

import random
import zlib
from collections.abc import Callable, Collection, Sequence

import msgspec

from tests.faults.simulation.link import Link
from tests.faults.simulation.loop import SimulatedLoop
from utils.raft.core.messages import RaftMessage
from utils.raft.io.addresses import AddressBook
from utils.raft.io.codec import check_message

_encoder = msgspec.msgpack.Encoder()


class SimulatedNetwork:
    def __init__(self, rng: random.Random, loop: SimulatedLoop, deliver: Callable[[RaftMessage], None]) -> None:
        self._rng = rng
        self._loop = loop
        self._deliver = deliver
        self._broken_links: set[tuple[str, str]] = set()
        self._disconnected: set[str] = set()
        # The messages held back on each clogged link.
        self._clogged: dict[tuple[str, str], list[RaftMessage]] = {}
        self._limited: dict[tuple[str, str], Link] = {}
        # The time at which the latest message on each ordered link arrives. No later one may overtake it.
        self._last_arrival_us: dict[tuple[str, str], int] = {}
        self._is_reliable = False
        self.loss = self.duplication = 0.0
        # Every message takes this long, in addition to its random delay.
        self.latency_us = 0
        self.delay_us_max = 1_000
        # A checksum of all arrivals, with their times and their order.
        self.trace = 0

    def send(self, message: RaftMessage) -> None:
        """Raises ValueError for a message that a real node would reject as invalid, which indicates a bug."""
        check_message(message)
        ends = (message.sender, message.recipient)
        if ends not in self._limited:
            self._transmit(message)
        elif ends not in self._broken_links:
            self._limited[ends].put(message)

    def limit(self, sender: str, recipient: str, bytes_per_s: int) -> None:
        """Sets a link's bandwidth, also for the messages that wait on it."""
        link = self._limited.setdefault((sender, recipient), Link(self._loop, bytes_per_s, self._transmit))
        link.bytes_per_s = bytes_per_s

    def remove_limits(self) -> None:
        """Loses the messages that wait on a link, as a new connection does."""
        for link in self._limited.values():
            link.close()
        self._limited.clear()

    def bytes_sent(self, sender: str, recipient: str) -> int:
        """Returns how many bytes a link has carried since it was limited."""
        return self._limited[sender, recipient].bytes_sent

    def _transmit(self, message: RaftMessage) -> None:
        ends = (message.sender, message.recipient)
        copies = 2 if self.duplication and self._rng.random() < self.duplication else 1
        for _ in range(copies):
            if self._rng.random() >= self.loss:
                # A few messages are delayed for so long that an election can happen before they arrive.
                late = 20 if self._rng.random() < 0.02 else 1
                delay_us = int(self._rng.random() * self.delay_us_max * late) + 100 + self.latency_us
                if self._is_reliable or ends in self._limited:
                    delay_us = max(delay_us, self._last_arrival_us.get(ends, 0) - self._loop.now_us)
                    self._last_arrival_us[ends] = self._loop.now_us + delay_us
                self._loop.schedule(delay_us, self._arrive if self._is_reliable else self._arrive_unreliably, message)

    def become_reliable(self) -> None:
        """Loses the messages on their way, because one that arrives seconds later would be a further fault."""
        self.heal()
        self.remove_limits()
        self._last_arrival_us.clear()
        self._is_reliable = True
        self.loss = self.duplication = 0.0
        self.delay_us_max = 1_000

    def break_link(self, sender: str, recipient: str) -> None:
        self._broken_links.add((sender, recipient))

    def separate(self, one_side: Collection[str], other_side: Collection[str]) -> None:
        for one in one_side:
            for other in other_side:
                self.break_link(one, other)
                self.break_link(other, one)

    def disconnect(self, node_id: str) -> None:
        """Drops the node's messages for good, also those that are on their way."""
        self._disconnected.add(node_id)

    def clog(self, sender: str, recipient: str) -> None:
        self._clogged.setdefault((sender, recipient), [])

    def heal(self) -> None:
        """Restores all links, and delivers the messages that were held back."""
        self._broken_links.clear()
        clogged, self._clogged = self._clogged, {}
        for messages in clogged.values():
            for message in messages:
                self._arrive(message)

    def _arrive_unreliably(self, message: RaftMessage) -> None:
        if not self._is_reliable:
            self._arrive(message)

    def _arrive(self, message: RaftMessage) -> None:
        link = (message.sender, message.recipient)
        if link in self._broken_links or message.sender in self._disconnected:
            return
        if link in self._clogged:
            self._clogged[link].append(message)
            return
        self.trace = zlib.crc32(_encoder.encode((self._loop.now_us, message)), self.trace)
        self._deliver(message)


class SimulatedTransport:
    """One node's `utils.raft.io.transport.Transport` on the simulated network."""

    def __init__(self, send: Callable[[RaftMessage], None]) -> None:
        self._send = send

    def start(self, addresses: AddressBook) -> None:
        """The simulated network routes by node id, so it needs no addresses."""

    def send(self, messages: Sequence[RaftMessage]) -> None:
        for message in messages:
            self._send(message)

    def heard(self, message: RaftMessage) -> None:
        """The simulated network has no connections that could hang."""

    def stream_ended(self, peer: str) -> None:
        """There are no connections to replace."""

    def keep(self, peers: Collection[str]) -> None:
        """There are no connections to close."""

    async def close(self) -> None:
        """There is nothing to close."""
