"""Checks a cluster whose links stay slow after all other faults have ended."""

import contextlib
import itertools
from collections.abc import Callable, Iterator, Sequence

from tests.faults.simulation.commands import snapshot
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
_BATCH_BYTES = _BATCH_ENTRIES * _ENTRY_BYTES
_BATCHES_AFTER_SNAPSHOT = 2

_STEP_US = 50_000
# Clients write so little during a transfer that the leader keeps its log for the follower.
_REQUESTS_MAX = 20
# A leader promotes a learner, or stores a new address, once in each of its election timeouts.
_SETTLED_AFTER_US = 1_500_000
_COMPACTED_WITHIN_US = 30_000_000


class SlowLinks:
    def __init__(self, world: World, network: SimulatedNetwork) -> None:
        self._world = world
        self._network = network
        # The checks that have run. A small cluster cannot have them all.
        self.checked: list[str] = []
        self._bytes_per_s = world.rng.choice(BANDWIDTHS_BYTES_PER_S)
        self._latency_us = world.rng.choice((1_000, 50_000))
        self._transfer_bytes = min(self._bytes_per_s * world.rng.randint(2, 5), _TRANSFER_BYTES_MAX)

    def begin(self) -> None:
        self._network.latency_us = self._latency_us
        for sender, recipient in itertools.permutations(self._world.nodes, 2):
            self._network.limit(sender, recipient, self._bytes_per_s)

    def end(self) -> None:
        self._network.remove_limits()
        self._network.latency_us = 0

    @property
    def recovery_us(self) -> int:
        """The time to copy the longest possible log, even with one entry for each round trip."""
        commands = self._world.commands
        ideal_us = commands.total_bytes * 1_000_000 // self._bytes_per_s + commands.count * 2 * self._latency_us
        return _TIME_FACTOR * ideal_us

    def check(self) -> None:
        self._settle()
        if len(self._world.members) > 1:
            self._check_large_entry()
        if followers := self._dispensable_followers():
            follower = self._world.rng.choice(followers)
            if self._world.rng.random() < 0.3:
                self._check_backlog(follower)
            else:
                self._check_snapshot(follower)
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
        # The leader appends the entry in its next round.
        self._world.run_for(0)
        self._check_delivery("a large entry", followers)

    def _check_backlog(self, follower: SimulatedNode) -> None:
        """Checks a follower that catches up from the log, or from a snapshot if the leader happens to compact."""
        with self._falling_behind(follower):
            for _ in range(self._transfer_bytes // _BATCH_BYTES):
                self._write_batch()
        self._check_delivery("a backlog", [follower])

    def _check_snapshot(self, follower: SimulatedNode) -> None:
        """Checks a follower that needs a large snapshot and the entries after it, while the leader keeps compacting."""
        leader = self._world.leader
        assert leader.machine is not None
        leader.machine.padding_bytes = self._transfer_bytes
        end_us = self._world.loop.now_us + _COMPACTED_WITHIN_US
        with self._falling_behind(follower):
            while not _needs_snapshot(follower, leader):
                assert self._world.loop.now_us < end_us, "the leader keeps its log for an isolated follower"
                self._write_batch()
                self._compact()
            for _ in range(_BATCHES_AFTER_SNAPSHOT):
                self._write_batch()
        self._check_delivery("a snapshot", [follower], compacts=True)
        leader.machine.padding_bytes = 0

    @contextlib.contextmanager
    def _falling_behind(self, follower: SimulatedNode) -> Iterator[None]:
        """Isolates the follower. The other links are fast meanwhile, which saves the simulator's time."""
        self.end()
        self._network.separate([follower.node_id], self._world.nodes.keys() - {follower.node_id})
        yield
        self._network.heal()
        self.begin()

    def _check_delivery(self, what: str, followers: Sequence[SimulatedNode], *, compacts: bool = False) -> None:
        """Checks the time and the bytes until the followers have caught up, while clients read and write."""
        world, leader = self._world, self._world.leader
        index = leader.status.last_log_index
        needed_bytes = max(_missing_bytes(node, leader) for node in followers)
        transfer = f"{what} of {needed_bytes} bytes at {self._bytes_per_s} bytes/s"
        allowed_us = _TIME_FACTOR * self._ideal_us(leader, needed_bytes) + _GRACE_US
        sent_before = {node: self._network.bytes_sent(leader.node_id, node.node_id) for node in followers}
        proposed_before = world.commands.total_bytes
        steps_between_requests = allowed_us // _STEP_US // _REQUESTS_MAX
        from_the_log = [node for node in followers if not _needs_snapshot(node, leader)]
        steps = 0
        while any(node.status.last_applied < index for node in followers):
            # A leader keeps its log only for a follower that restores, so a compaction can add one snapshot.
            if overtaken := [node for node in from_the_log if _needs_snapshot(node, leader)]:
                from_the_log = []
                snapshot_bytes = max(_missing_bytes(node, leader) for node in overtaken)
                needed_bytes += snapshot_bytes
                allowed_us += _TIME_FACTOR * self._ideal_us(leader, snapshot_bytes)
            assert steps * _STEP_US < allowed_us, f"{transfer} takes more than {allowed_us / 1e6:.1f} s"
            self._step(leader, during=transfer)
            steps += 1
            if steps % steps_between_requests == 0:
                leader.read()
                leader.propose_of_size(0)
                if compacts:
                    leader.administer(snapshot, "")
        needed_bytes += world.commands.total_bytes - proposed_before
        for node, before in sent_before.items():
            sent_bytes = self._network.bytes_sent(leader.node_id, node.node_id) - before
            assert sent_bytes <= _BYTES_FACTOR * needed_bytes, f"{sent_bytes} bytes were sent for {transfer}"
        self.checked.append(f"slow links: {what}")

    def _check_stalled(self, follower: SimulatedNode) -> None:
        """Checks that the leader's log stays bounded while it grows much faster than one follower can copy it."""
        world, leader = self._world, self._world.leader
        self.end()
        self._network.limit(leader.node_id, follower.node_id, min(BANDWIDTHS_BYTES_PER_S))
        # Every compaction keeps a tenth of the log that makes a snapshot due.
        allowed_bytes = BYTES_KEPT + world.snapshot_log_bytes // 10 + _BATCH_BYTES
        for _ in range(2 * allowed_bytes // _BATCH_BYTES):
            self._write_batch()
            self._compact()
            log_bytes = _size_of(_entries_after(leader, 0))
            assert log_bytes <= allowed_bytes, f"the leader keeps {log_bytes} bytes of log for {follower.node_id}"
        self.checked.append("slow links: a stalled follower")

    def _write_batch(self) -> None:
        leader = self._world.leader
        index = leader.status.last_log_index + _BATCH_ENTRIES
        for _ in range(_BATCH_ENTRIES):
            leader.propose_of_size(_ENTRY_BYTES)
        self._wait(leader, "a batch", until=lambda: leader.status.last_applied >= index)

    def _compact(self) -> None:
        leader = self._world.leader
        outcome = leader.administer(snapshot, "")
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


def _needs_snapshot(follower: SimulatedNode, leader: SimulatedNode) -> bool:
    assert leader.core is not None
    return follower.status.last_log_index < leader.core._state.log.base.index


def _missing_bytes(follower: SimulatedNode, leader: SimulatedNode) -> int:
    if not _needs_snapshot(follower, leader):
        return _size_of(_entries_after(leader, follower.status.last_log_index))
    assert leader.raft is not None
    # The leader may send an older snapshot, as long as its log continues from that one.
    return len(leader.raft._storage.read_snapshot().data) + _size_of(_entries_after(leader, 0))
