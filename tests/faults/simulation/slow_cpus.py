"""Checks a cluster whose nodes stay starved of CPU time after all other faults have ended."""

from tests.faults.simulation.cpu import random_cpu
from tests.faults.simulation.failovers import UNWELL_FACTOR, check_failover, survives_its_leader
from tests.faults.simulation.node import World

# With the smallest share, one iteration of a node's event loop takes longer than its usual election timeout.
_SHARES = (0.002, 0.01, 0.06)
# The bounds are counted in iterations of the slowest node.
_ITERATIONS_TO_RECOVER = 500
_ITERATIONS_PER_ENTRY = 10
_COMMANDS = 10
# By each node's own clock, failovers must be quick after the first time, and timeouts as usual after the second.
_QUICK_AFTER_US = 10_000_000
_SPEED_RETURNS_US = 30_000_000
_STEP_US = 50_000


class SlowCpus:
    def __init__(self, world: World) -> None:
        self._world = world
        # The checks that have run. A lone voter has no failover.
        self.checked: list[str] = []
        self._cpus = {node: random_cpu(world.rng, world.rng.choice(_SHARES)) for node in world.nodes.values()}
        self._iteration_us = max(cpu.iteration_us for cpu in self._cpus.values())

    def begin(self) -> None:
        for node, cpu in self._cpus.items():
            node.set_cpu(cpu)

    def end(self) -> None:
        for node in self._cpus:
            node.set_cpu(None)

    @property
    def recovery_us(self) -> int:
        """The time to elect a leader, and to copy the longest possible log, even with one entry for each round trip."""
        return (_ITERATIONS_TO_RECOVER + self._world.commands.count * _ITERATIONS_PER_ENTRY) * self._iteration_us

    def check(self) -> None:
        self._check_commits()
        self.end()
        self._check_early_failover()
        self._check_failover()

    def _check_commits(self) -> None:
        """Checks that some leader lasts long enough to commit several commands, one after another."""
        world = self._world
        end_us = world.loop.now_us + self.recovery_us
        elections, commands_before = world.invariants.elections, world.invariants.commands_committed
        while world.invariants.commands_committed < commands_before + _COMMANDS:
            assert world.loop.now_us < end_us, f"no leader lasts while an iteration takes {self._iteration_us} us"
            for leader in world.ready_leaders:
                if leader.status.last_applied == leader.status.last_log_index:
                    leader.propose_of_size(0)
            world.run_for(2 * self._iteration_us)
            if world.invariants.elections != elections:
                elections, commands_before = world.invariants.elections, world.invariants.commands_committed
        self.checked.append("slow CPUs: a lasting leader")

    def _check_early_failover(self) -> None:
        self._run_on_every_clock(_QUICK_AFTER_US)
        if survives_its_leader(self._world):
            check_failover(self._world, "soon after starvation", factor=UNWELL_FACTOR)
            self.checked.append("a silent leader soon after starvation")

    def _check_failover(self) -> None:
        """Checks that the followers give up on a silent leader within their configured timeouts again."""
        world = self._world
        self._run_on_every_clock(_SPEED_RETURNS_US)
        leader, voters = world.leader, world.invariants.membership.committed.voters
        followers = [node for node in world.members if node.node_id in voters and node is not leader]
        if not followers:
            return
        leader.stop()
        began_us = world.loop.now_us
        while waiting := [node for node in followers if node.status.leader_id == leader.node_id]:
            for node in waiting:
                allowed_us = node.true_us(2_000 * node.settings.election_timeout_ms) + _STEP_US
                assert world.loop.now_us - began_us <= allowed_us, f"{node.node_id} still has a long election timeout"
            world.run_for(_STEP_US)
        leader.resume()
        self.checked.append("slow CPUs: a failover afterwards")

    def _run_on_every_clock(self, duration_us: int) -> None:
        self._world.run_for(max(node.true_us(duration_us) for node in self._cpus if node.is_awake))
