"""Deterministic simulation of a Raft cluster in virtual time. The same seed always gives the same trace.

The safety phase injects faults while clients propose and read. Then all faults are repaired. In the liveness phase, the
nodes must elect a leader, commit new commands and converge to the same state. In some runs, they must first do their
work on slow links or slow CPUs. Some runs end with timed failovers, and with a connection that swallows its messages.
"""

import contextlib
import dataclasses
import gc
import itertools
import random
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Executor
from unittest import mock

from tests.faults.simulation.failovers import Failovers
from tests.faults.simulation.faults import Disks, Faults
from tests.faults.simulation.invariants import Invariants
from tests.faults.simulation.loop import SimulatedLoop, end_process, join_cluster, this_process
from tests.faults.simulation.machines import Commands
from tests.faults.simulation.network import SimulatedNetwork
from tests.faults.simulation.node import SimulatedNode, World
from tests.faults.simulation.operators import VOTERS_MAX, Operators
from tests.faults.simulation.settings import ELECTION_TIMEOUT_MS
from tests.faults.simulation.slow_cpus import SlowCpus
from tests.faults.simulation.slow_links import SlowLinks
from utils.raft.core.messages import Doubt, RaftMessage
from utils.raft.io import (
    applier as applier_module,
    node as node_module,
    owner as owner_module,
    writer as writer_module,
)

# The safety phase ends when the run has had enough activity to be meaningful, or when the phase reaches its maximum
# length.
SAFETY_PHASE_US = 5_500_000
SAFETY_PHASE_US_MAX = 15_000_000
LIVENESS_PHASE_US = 3_000_000
# After three failed elections, the only node that can win may wait for 16 of its timeouts, which is 13 s.
_JOINING_US_MAX = 20_000_000
_LONGEST_BETWEEN_REQUESTS_US = 50_000
# A run with slow links or slow CPUs in its liveness phase costs three times as much as another.
_LASTING_SLOWNESS_CHANCE = 0.16
_FAILOVERS_CHANCE = 0.125
_OPERATOR_PAUSES_US_MAX = (300_000, 1_000_000, 5_000_000)
# Entries and bytes. With the last pair the log stays whole, so a node that joins replays every old configuration.
_SNAPSHOT_THRESHOLDS = ((10, 100_000), (30, 100_000), (100, 2_000), (1_000, 100_000))

COMMITTED_MIN = 100
ELECTIONS_MIN = 2
RESTARTS_MIN = 1


class SimulationFailed(AssertionError):
    """A failed run. The message has the seed and the command that replays the run."""

    def __init__(self, seed: int, time_us: int, why: BaseException) -> None:
        super().__init__(
            f"seed {seed} failed at {time_us / 1e6:.3f} s: {type(why).__name__}: {why}\n"
            f"replay it with: python -m tests.faults.simulation --seed {seed}"
        )
        self.seed = seed


@dataclasses.dataclass(frozen=True)
class Report:
    """Statistics of a run. All except the last four cover only the safety phase."""

    seed: int
    # The number of voters at the start, and after each committed change of that number.
    voters: tuple[int, ...]
    commands_committed: int
    elections: int
    happened: dict[str, int]
    outcomes: dict[str, int]
    crash_points: dict[str, int]
    trace: int = 0
    simulated_s: float = 0.0
    # How the cluster got over its faults.
    end: str = ""
    # What was checked on slow links, on slow CPUs, or with the real transport.
    checks: tuple[str, ...] = ()

    @property
    def counts(self) -> bool:
        """True if the run had enough commits, elections and restarts to be a meaningful test."""
        return (
            self.commands_committed >= COMMITTED_MIN
            and self.elections >= ELECTIONS_MIN
            and self.happened.get("restarts", 0) >= RESTARTS_MIN
        )


class Simulation:
    def __init__(self, seed: int, *, recovers: bool = True) -> None:
        """Without `recovers`, the nodes trust their disks also in the runs that damage them."""
        self._seed = seed
        self._rng = rng = random.Random(seed)
        self.disks = rng.choice((Disks.REPLACED, Disks.REPLACED, Disks.MINORITY, Disks.MINORITY, Disks.MAJORITY))
        recovery = rng.choice(("off", "off", "mixed")) if self.disks is Disks.REPLACED else "on"
        self._loop = SimulatedLoop()
        self._is_healed = self._is_quiet = False
        self._end = "unaided"
        node_ids = [f"node_{number}" for number in range(1, rng.choice((1, 1, 2, 3, 3, 3, 4, 5)) + 1)]
        spares = [f"spare_{number}" for number in range(1, max(1, VOTERS_MAX - len(node_ids)) + 1)]
        self.invariants = Invariants(node_ids, lambda: {name: node.durable_logs for name, node in self.nodes.items()})
        snapshot_entries, snapshot_log_bytes = rng.choice(_SNAPSHOT_THRESHOLDS)
        self.world = World(
            rng,
            self._loop,
            self.invariants,
            Commands(rng),
            node_ids,
            snapshot_entries=snapshot_entries,
            snapshot_log_bytes=snapshot_log_bytes,
            recovery=recovery if recovers else "off",
        )
        self.nodes = self.world.nodes
        for node_id in (*node_ids, *spares):
            self.nodes[node_id] = SimulatedNode(node_id, self.world)
        self._network = SimulatedNetwork(rng, self._loop, self._deliver)
        never_emptied = self.nodes[rng.choice(node_ids)]
        self._faults = Faults(self.world, self._network, self.disks, never_emptied)
        self._operators = Operators(self.world, never_emptied, pause_us_max=rng.choice(_OPERATOR_PAUSES_US_MAX))
        # What stays slow after the faults. A cluster that may rightly stop would only wait out the longer bounds.
        self.lasting: SlowLinks | SlowCpus | None = None
        if self.disks is not Disks.MAJORITY and rng.random() < _LASTING_SLOWNESS_CHANCE:
            self.lasting = SlowLinks(self.world, self._network) if rng.random() < 0.5 else SlowCpus(self.world)
        # This choice has a generator of its own, so it changes nothing before the end of a run.
        has_failovers = random.Random(f"failovers {seed}").random() < _FAILOVERS_CHANCE
        self.failovers = Failovers(self.world) if has_failovers else None

    def run(self) -> Report:
        """Runs the simulation, and raises SimulationFailed if the run fails."""
        try:
            with without_garbage_collection(), processes_that_can_end(), contextlib.ExitStack() as stack:
                stack.callback(self._loop.close_coroutines)
                for node in self.nodes.values():
                    node.network = self._network
                self._faults.begin()
                # After a lost majority, the checks must know the voters without asking a leader.
                if self.disks is not Disks.MAJORITY:
                    self._operators.begin()
                self._keep_requesting()
                self.world.run_for(SAFETY_PHASE_US)
                while not (report := self._report()).counts and self._loop.now_us < SAFETY_PHASE_US_MAX:
                    self.world.run_for(SAFETY_PHASE_US // 7)
                self._is_healed = True
                self._operators.end()
                self._faults.end()
                if self.lasting is not None:
                    self._live_slowly(self.lasting)
                if self._wait_for_recoveries() or self._accept_data_loss():
                    self._live()
                    if self.failovers is not None:
                        self.failovers.check()
        # Every failure must report the seed, whether an invariant was violated or the core crashed.
        except Exception as error:
            raise SimulationFailed(self._seed, self._loop.now_us, error) from error
        return dataclasses.replace(
            report,
            trace=self._network.trace,
            simulated_s=self._loop.now_us / 1e6,
            end=self._end,
            checks=tuple(check for phase in (self.lasting, self.failovers) if phase for check in phase.checked),
        )

    def _report(self) -> Report:
        sizes = (len(configuration.voters) for configuration in self.invariants.membership.history)
        return Report(
            seed=self._seed,
            voters=tuple(size for size, _ in itertools.groupby(sizes)),
            commands_committed=self.invariants.commands_committed,
            elections=self.invariants.elections,
            happened=dict(self.world.happened),
            outcomes=dict(self.invariants.outcomes),
            crash_points=dict(sum((node.files.cuts for node in self.nodes.values()), start=Counter())),
        )

    def _live_slowly(self, lasting: SlowLinks | SlowCpus) -> None:
        """The usual clients would overload the cluster, so the checks send their own requests."""
        self._is_quiet = True
        lasting.begin()
        self._wait_for_recoveries(lasting.recovery_us)
        lasting.check()
        lasting.end()
        self._is_quiet = False
        self._keep_requesting()

    def _wait_for_recoveries(self, extra_us: int = 0) -> bool:
        """Returns False if a majority has lost its data, and the cluster has therefore stopped."""
        end_us = self._loop.now_us + _JOINING_US_MAX + extra_us
        while not self._has_recovered():
            if self._loop.now_us > end_us:
                if self._end == "unaided" and self._operators.unblock_promoted_learner():
                    self._end = "by a removal"
                    return self._wait_for_recoveries(extra_us)
                doubts = {node.node_id: node.witness.hard_state.doubt for node in self.nodes.values() if node.raft}
                lost = [node for node in self._initial_nodes() if node.core and node.core.doubt >= Doubt.EMPTY]
                may_stop = self.disks is Disks.MAJORITY and self._end == "unaided"
                assert may_stop, f"the cluster has not recovered: {doubts}"
                assert 2 * len(lost) >= len(self.world.node_ids), f"the cluster stops without a cause: {doubts}"
                return False
            self.world.run_for(LIVENESS_PHASE_US // 10)
        return True

    def _has_recovered(self) -> bool:
        if len(self.world.ready_leaders) != 1 or self.invariants.membership.removals.total():
            return False
        is_any_joining = any(node.is_joining for node in self.nodes.values())
        return not is_any_joining and all(node.core is not None and not node.core.doubt for node in self.world.members)

    def _accept_data_loss(self) -> bool:
        """Acts as the operator. Returns False if the best log lacks a committed entry, which is then lost for good."""
        nodes = self._initial_nodes()
        cores = {node: node.core for node in nodes if node.core is not None}
        best = max(nodes, key=lambda node: (cores[node].last_term, cores[node].last_index))
        index = self.invariants.committed_index
        if not best.witness.chain.holds(index, self.invariants.prefix(index)):
            self._end = "stopped"
            return False
        self._end = "by the operator"
        self.invariants.terms_forgotten(after=max(core.current_term for core in cores.values()))
        for node in nodes:
            assert node.process is not None
            assert node.raft is not None
            node.process.context.run(node.raft.accept_data_loss)
        return self._wait_for_recoveries()

    def _initial_nodes(self) -> list[SimulatedNode]:
        return [self.nodes[node_id] for node_id in self.world.node_ids]

    def _live(self) -> None:
        """Checks liveness under load: new commands must commit, and every member must catch up."""
        outcomes = self.invariants.outcomes
        before = outcomes["result"], outcomes["read"], outcomes["follower read"]
        self.world.run_for(LIVENESS_PHASE_US // 2)
        half_time_index = self.invariants.committed_index
        self.world.run_for(LIVENESS_PHASE_US // 2)
        assert outcomes["result"] > before[0], "no command was committed after the faults ended"
        assert outcomes["read"] > before[1], "no read succeeded after the faults ended"
        has_followers = len(self.world.members) > 1
        assert outcomes["follower read"] > before[2] or not has_followers, (
            "no follower served a read after the faults ended"
        )
        for node in self.world.members:
            assert node.raft is not None
            applied = node.raft.status.last_applied
            assert applied >= half_time_index, f"{node.node_id} applied {applied} of {half_time_index} entries"
        self._transfer_leadership()
        self._converge()

    def _transfer_leadership(self) -> None:
        """Checks that, without faults, a leadership transfer completes within an election timeout."""
        leader = self.world.leader
        assert leader.core is not None
        voters = leader.core.configuration.voters
        candidates = [node for node in self.world.members if node.node_id in voters and node is not leader]
        if not candidates:
            return
        target = self._rng.choice(candidates)
        leader.transfer_leadership(target.node_id)
        self.world.run_for(ELECTION_TIMEOUT_MS * 1_000)
        assert target.leads, f"{target.node_id} is not the leader after a transfer to it"

    def _converge(self) -> None:
        """Stops the clients, and checks that all members converge to the same state."""
        self._is_quiet = True
        # The leader may still promote each node and store its new address, one change at a time.
        for _ in range(2 * VOTERS_MAX):
            index = self.invariants.committed_index
            self.world.run_for(LIVENESS_PHASE_US // 4)
            if self.invariants.committed_index == index:
                break
        else:
            raise AssertionError("the log keeps growing without clients")
        for node in self.world.members:
            assert node.raft is not None
            assert node.machine is not None
            applied = node.raft.status.last_applied
            assert applied == self.invariants.committed_index, f"{node.node_id} stays at {applied}"
            self.invariants.compare_state(node.node_id, applied, node.machine)

    def _keep_requesting(self) -> None:
        if not self._is_quiet:
            self._request()
            self._read_at_a_follower()
            # Once this run has enough commits, send fewer requests, which leaves more CPU time for other runs.
            many = self._is_healed or self.invariants.commands_committed > 2 * COMMITTED_MIN
            longest = _LONGEST_BETWEEN_REQUESTS_US * (5 if many else 1)
            self._loop.schedule(self._rng.randint(1, longest), self._keep_requesting)

    def _request(self) -> None:
        """Sends a request to a node that considers itself the leader. That node may already have been deposed."""
        leaders = [node for node in self.nodes.values() if node.leads]
        if not leaders:
            return
        node = self._rng.choice(leaders)
        choice = self._rng.random()
        # Clients send few requests in the liveness phase, so each step sends both a read and a proposal.
        if choice < 0.2 or self._is_healed:
            node.read()
        if choice >= 0.26 or self._is_healed:
            for _ in range(self._rng.randint(1, 4)):
                node.propose()
        elif 0.2 <= choice < 0.25:
            node.propose_in_another_term()
        elif choice >= 0.25:
            node.transfer_leadership(self._rng.choice((None, *self.nodes)))

    def _read_at_a_follower(self) -> None:
        """Sends a read to any node that is awake and does not lead. It may be partitioned, joining or removed."""
        members = self.invariants.membership.committed.members
        # The few reads of the liveness phase go to nodes that can serve them.
        nodes = [node for node in self.nodes.values() if node.node_id in members or not self._is_healed]
        followers = [node for node in nodes if node.is_awake and not node.leads]
        if followers and (self._is_healed or self._rng.random() < 0.3):
            self._rng.choice(followers).read()

    def _deliver(self, message: RaftMessage) -> None:
        self.nodes[message.recipient].deliver(message)


@contextlib.contextmanager
def without_garbage_collection() -> Iterator[None]:
    """Disables garbage collection, because it is slow and nondeterministic.

    The collector takes a quarter of the run time, and finalizes coroutines at unpredictable moments.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


@contextlib.contextmanager
def processes_that_can_end() -> Iterator[None]:
    """Patches `end_process` to stop only the simulated process. Patches `join_cluster` to avoid the real network."""
    with contextlib.ExitStack() as stack:
        for module in (applier_module, node_module, owner_module, writer_module):
            stack.enter_context(mock.patch.object(module, "end_process", end_process))
        stack.enter_context(mock.patch.object(node_module, "join_cluster", join_cluster))
        stack.enter_context(mock.patch("utils.runtime.delays.this_process", this_process))
        # The loop simulates the disk's thread, and nobody would end the real one of a killed process.
        stack.enter_context(mock.patch.object(writer_module, "DiskThread", return_value=Executor()))
        yield
