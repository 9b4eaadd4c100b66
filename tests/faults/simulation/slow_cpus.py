"""Checks a cluster whose nodes stay starved of CPU time after all other faults have ended."""

from tests.faults.simulation.cpu import random_cpu
from tests.faults.simulation.node import World

# With the smallest share, one iteration of a node's event loop takes longer than its usual election timeout.
_SHARES = (0.002, 0.01, 0.06)
# The bounds are counted in iterations of the slowest node.
_ITERATIONS_TO_RECOVER = 500
_ITERATIONS_PER_ENTRY = 10
_COMMANDS = 10


class SlowCpus:
    def __init__(self, world: World) -> None:
        self._world = world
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
        world.happened["slow CPUs: a lasting leader"] += 1
