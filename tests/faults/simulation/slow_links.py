"""Checks a cluster whose links stay slow after all other faults have ended."""

import itertools
from collections.abc import Callable, Sequence

from tests.faults.simulation import commands
from tests.faults.simulation.network import SimulatedNetwork
from tests.faults.simulation.node import SimulatedNode, World
from tests.faults.simulation.settings import BANDWIDTHS_BYTES_PER_S, BYTES_KEPT
from utils.raft.core.messages import LogEntry

# A transfer may take twice its ideal time plus two seconds, and send one and a half times its bytes.
_TIME_FACTOR = 2
_GRACE_US = 2_000_000
_BYTES_FACTOR = 1.5

# These stand for an import's batch of 750 KB, and for a snapshot of 8 MiB (settings.py).
_LARGE_ENTRY_BYTES = 3_000
_TRANSFER_BYTES_MAX = 32_000
# A backlog is written in batches. Each of their entries needs a message of its own.
_BATCH_ENTRIES = 4
_ENTRY_BYTES = 500

_STEP_US = 50_000
_BETWEEN_REQUESTS_US = 500_000
# A leader promotes a learner, or stores a new address, once in each of its election timeouts.
_SETTLED_AFTER_US = 1_500_000


class SlowLinks:
    def __init__(self, world: World, network: SimulatedNetwork) -> None:
        self._world = world
        self._network = network
        self._bytes_per_s = world.rng.choice(BANDWIDTHS_BYTES_PER_S)
        self._latency_us = world.rng.choice((1_000, 50_000))

    def begin(self) -> None:
        self._network.delay_us_min = self._latency_us
        for sender, recipient in itertools.permutations(self._world.nodes, 2):
            self._network.limit(sender, recipient, self._bytes_per_s)

    def end(self) -> None:
        self._network.remove_limits()
        self._network.delay_us_min = 100

    @property
    def recovery_us(self) -> int:
        """The time to copy any node's state and log, even with one entry for each round trip."""
        running = [node for node in self._world.nodes.values() if node.core is not None]
        longest_us = 0
        for node in running:
            assert node.machine is not None
            entries = _entries_after(node, 0)
            size = len(node.machine.snapshot()) + _size_of(entries)
            longest_us = max(longest_us, self._ideal_us(node, size) + len(entries) * 2 * self._latency_us)
        return _TIME_FACTOR * longest_us + _GRACE_US

    def check(self) -> None:
        self._settle()
        if len(self._world.members) > 1:
            self._check_large_entry()
        if followers := self._dispensable_followers():
            follower = self._world.rng.choice(followers)
            self._check_transfer(follower)
            self._check_stalled(follower)

    def _settle(self) -> None:
        """Waits until every member has the whole log, and the leader has nothing more to add."""
        world = self._world
        end_us = world.loop.now_us + self.recovery_us + 10 * _SETTLED_AFTER_US
        while True:
            index = world.invariants.committed_index
            was_settled = self._is_settled()
            world.run_for(_SETTLED_AFTER_US if was_settled else _STEP_US)
            if was_settled and self._is_settled() and world.invariants.committed_index == index:
                return
            assert world.loop.now_us < end_us, f"the members have not caught up at {self._bytes_per_s} bytes/s"

    def _is_settled(self) -> bool:
        world = self._world
        if len(world.ready_leaders) != 1:
            return False
        return all(node.status.last_applied == world.leader.status.last_log_index for node in world.members)

    def _check_large_entry(self) -> None:
        leader = self._world.leader
        followers = [node for node in self._world.members if node is not leader]
        leader.propose_of_size(_LARGE_ENTRY_BYTES)
        self._check_delivery("a large entry", followers, leader.status.last_log_index + 1, _LARGE_ENTRY_BYTES)

    def _check_transfer(self, follower: SimulatedNode) -> None:
        """Lets a follower fall behind, so that it needs entries or a snapshot for some seconds."""
        world, leader = self._world, self._world.leader
        assert leader.machine is not None
        size = min(self._bytes_per_s * world.rng.randint(2, 5), _TRANSFER_BYTES_MAX)
        self.end()
        self._network.separate([follower.node_id], world.nodes.keys() - {follower.node_id})
        if world.rng.random() < 0.7:
            leader.machine.padding_bytes = size
            while _base_index(leader) <= follower.status.last_log_index:
                self._write_batch(compacts=True)
        else:
            for _ in range(size // (_BATCH_ENTRIES * _ENTRY_BYTES)):
                self._write_batch(compacts=False)
        self._network.heal()
        self.begin()
        needed_bytes = _size_of(_entries_after(leader, follower.status.last_log_index))
        needs_snapshot = _base_index(leader) > follower.status.last_log_index
        if needs_snapshot:
            needed_bytes += len(leader.machine.snapshot())
        self._check_delivery(
            "a snapshot" if needs_snapshot else "a backlog", [follower], leader.status.last_log_index, needed_bytes
        )
        leader.machine.padding_bytes = 0

    def _check_delivery(self, what: str, followers: Sequence[SimulatedNode], index: int, needed_bytes: int) -> None:
        """Checks the time and the bytes until the followers have applied `index`, while clients read and write."""
        world, leader = self._world, self._world.leader
        began_us = world.loop.now_us
        bytes_before = {node: self._network.bytes_sent(leader.node_id, node.node_id) for node in followers}
        allowed_us = _TIME_FACTOR * self._ideal_us(leader, needed_bytes) + _GRACE_US
        transfer = f"{what} of {needed_bytes} bytes at {self._bytes_per_s} bytes/s"
        while any(node.status.last_applied < index for node in followers):
            self._step(leader, during=transfer)
            elapsed_us = world.loop.now_us - began_us
            assert elapsed_us <= allowed_us, f"{transfer} takes more than {allowed_us / 1e6:.1f} s"
            if elapsed_us % _BETWEEN_REQUESTS_US == 0:
                leader.read()
                leader.propose_of_size(0)
        needed_bytes += _size_of(_entries_after(leader, index))
        for node, before in bytes_before.items():
            sent_bytes = self._network.bytes_sent(leader.node_id, node.node_id) - before
            assert sent_bytes <= _BYTES_FACTOR * needed_bytes, f"{sent_bytes} bytes were sent for {transfer}"
        world.happened[f"slow links: {what}"] += 1

    def _check_stalled(self, follower: SimulatedNode) -> None:
        """Checks that the leader's log stays bounded while it grows much faster than one follower can copy it."""
        world, leader = self._world, self._world.leader
        assert leader.machine is not None
        self.end()
        self._network.limit(leader.node_id, follower.node_id, min(BANDWIDTHS_BYTES_PER_S))
        batch_bytes = _BATCH_ENTRIES * _ENTRY_BYTES
        # Every compaction keeps a tenth of the log that makes a snapshot due.
        allowed_bytes = BYTES_KEPT + world.snapshot_log_bytes // 10 + batch_bytes
        for _ in range(2 * allowed_bytes // batch_bytes):
            self._write_batch(compacts=True)
            log_bytes = _size_of(_entries_after(leader, 0))
            assert log_bytes <= allowed_bytes, f"the leader keeps {log_bytes} bytes of log for {follower.node_id}"
        world.happened["slow links: a stalled follower"] += 1

    def _write_batch(self, *, compacts: bool) -> None:
        leader = self._world.leader
        index = leader.status.last_log_index + _BATCH_ENTRIES
        for _ in range(_BATCH_ENTRIES):
            leader.propose_of_size(_ENTRY_BYTES)
        self._wait(leader, "a batch", until=lambda: leader.status.last_applied >= index)
        if compacts:
            outcome = leader.administer(commands.snapshot, "")
            self._wait(leader, "a compaction", until=lambda: bool(outcome))

    def _wait(self, leader: SimulatedNode, what: str, *, until: Callable[[], bool]) -> None:
        end_us = self._world.loop.now_us + _GRACE_US
        while not until():
            assert self._world.loop.now_us < end_us, f"one slow follower delays {what}"
            self._step(leader, during=what)

    def _step(self, leader: SimulatedNode, *, during: str) -> None:
        self._world.run_for(_STEP_US)
        assert leader.leads, f"{leader.node_id} has lost its leadership during {during}"

    def _ideal_us(self, sender: SimulatedNode, size_bytes: int) -> int:
        """The bandwidth sets the pace, unless the sender's flow control allows too little for each round trip."""
        limits = sender.settings.limits
        window_bytes = limits.messages_in_flight * min(limits.bytes_per_chunk, _ENTRY_BYTES)
        return max(size_bytes * 1_000_000 // self._bytes_per_s, size_bytes * 2 * self._latency_us // window_bytes)

    def _dispensable_followers(self) -> list[SimulatedNode]:
        """Returns the followers, if the cluster has a majority without any one of them."""
        world = self._world
        voters = world.invariants.membership.committed.voters
        living = [node for node in world.members if node.node_id in voters]
        return [node for node in living if not node.leads] if len(living) - 1 > len(voters) // 2 else []


def _entries_after(node: SimulatedNode, index: int) -> list[LogEntry]:
    """Returns the entries after `index` that the node has not compacted."""
    assert node.core is not None
    log = node.core._state.log
    return log.entries_between(max(index, log.base.index) + 1, log.last_index)


def _size_of(entries: Sequence[LogEntry]) -> int:
    return sum(len(entry.data) for entry in entries)


def _base_index(node: SimulatedNode) -> int:
    assert node.core is not None
    return node.core._state.log.base.index
