"""Injects random faults: power failures, restarts, pauses, partitions, bad networks, slow CPUs and failing disks."""

import enum
import itertools
from collections.abc import Callable, Sequence

from tests.faults.simulation import damage
from tests.faults.simulation.cpu import random_cpu
from tests.faults.simulation.loop import AFTER_WORK, BEFORE_WORK
from tests.faults.simulation.network import SimulatedNetwork
from tests.faults.simulation.node import SimulatedNode, World
from tests.faults.simulation.settings import BANDWIDTHS_BYTES_PER_S, random_settings
from utils.raft.core.configuration import Configuration

_LONGEST_BETWEEN_FAULTS_US = 1_500_000
_LONGEST_FAULT_US = 1_500_000
_LONGEST_CONDITIONS_US = 3_000_000

# A power failure can be injected at each disk operation (disk.py), and before and after each storage call.
CRASH_POINTS = (
    BEFORE_WORK,
    AFTER_WORK,
    *(f"{what} {file}" for what in ("create", "write", "sync", "rename", "remove") for file in ("log", "snapshot")),
    "sync names",
)


class Disks(enum.StrEnum):
    """Which disks lose data in a run."""

    # Only disks whose nodes know it, and get RAFT_JOIN. These are the only runs with RAFT_RECOVERY=off.
    REPLACED = "replaced"
    # Any disks, unannounced, as long as the nodes that have not recovered are a minority.
    MINORITY = "minority"
    # Any number of disks, unannounced. The cluster may stop, but must not continue without a committed entry.
    MAJORITY = "majority"


class Faults:
    def __init__(self, world: World, network: SimulatedNetwork, disks: Disks, never_emptied: SimulatedNode) -> None:
        """If the disk of `never_emptied` were emptied too, the nodes would rightly found a new cluster."""
        self._world = world
        self._rng = world.rng
        self._network = network
        self._nodes = list(world.nodes.values())
        self._membership = world.invariants.membership
        self._is_over = False
        # A bad network and slow disks leave time for only a few changes of membership.
        self._is_calm = world.rng.random() < 0.4
        self._disks = disks
        self._never_emptied = never_emptied
        damages = (
            self._damage_a_disk,
            self._damage_a_disk,
            self._damage_the_only_other_copy,
            self._damage_the_only_other_copy,
        )
        self._injectors = (
            self._cut_power_of_one,
            self._cut_power_at_a_point,
            self._cut_power_at_a_point,
            self._cut_power_of_all,
            self._kill_one,
            self._shut_one_down,
            self._stop_one,
            self._stop_one,
            self._partition,
            self._partition,
            self._isolate_one,
            self._break_links,
            self._clog_links,
            self._fill_a_disk,
            self._fail_a_sync,
            self._suspect_a_leader,
            *((self._damage_several_disks,) if disks is Disks.MAJORITY else ()),
            *(damages if disks is not Disks.REPLACED else ()),
            *((self._replace_a_node,) if disks is Disks.MINORITY else ()),
            # A node in doubt waits for every voter, so only a cluster without recovery outlives a dead machine.
            *((self._replace_a_node, *[self._kill_a_machine] * 3) if world.recovery == "off" else ()),
        )

    def begin(self) -> None:
        for node in self._nodes:
            node.went_down = self._went_down
            node.took_configuration = self._took_configuration
            self._change_settings(node)
            if not node.is_spare:
                node.start()
        self._change_conditions()
        self._soon(_LONGEST_BETWEEN_FAULTS_US, self._inject)

    def end(self) -> None:
        """Repairs all faults and injects no more."""
        self._is_over = True
        self._network.become_reliable()
        for node in self._nodes:
            node.sync_us_max = 1_000
            node.set_cpu(None)
            self._empty_a_disk(node)
            node.files.cuts_at = node.files.fails_at = None
            self._revive(node)

    def _inject(self) -> None:
        if self._is_over:
            return
        self._rng.choice(self._injectors)()
        self._soon(_LONGEST_BETWEEN_FAULTS_US, self._inject)

    def _soon(self, longest_us: int, action: Callable[..., None], *args: object) -> None:
        self._world.loop.schedule(self._rng.randint(1, longest_us), action, *args)

    def _went_down(self, node: SimulatedNode) -> None:
        """Schedules the node's restart."""
        self._soon(1_000 if self._is_over else _LONGEST_FAULT_US, self._revive, node)

    def _took_configuration(self, node: SimulatedNode, configuration: Configuration) -> None:
        """A node that copies the log passes through old configurations, and a random fault would miss that moment.

        So a voter in an old configuration is often left alone with the nodes that have been removed since.
        """
        is_old_voter = node.node_id in configuration.voters and configuration not in self._membership.possible
        if is_old_voter and not self._is_over and self._rng.random() < 0.5:
            removed = [other for other in self._nodes if not self._membership.may_be_member(other.node_id)]
            self._isolate_briefly([node, *removed])

    def _revive(self, node: SimulatedNode) -> None:
        if node.is_spare or node.is_dead:
            return
        if node.process is None:
            if self._rng.random() < 0.3:
                self._change_settings(node)
            node.start()
            self._world.happened["restarts"] += 1
        elif node.process.is_stopped:
            node.resume()

    def _change_settings(self, node: SimulatedNode) -> None:
        recovery = self._world.recovery
        node.settings = random_settings(self._rng, self._rng.choice(("off", "on")) if recovery == "mixed" else recovery)

    def _victim(self) -> SimulatedNode:
        """Chooses a node for a fault, with a bias towards leaders."""
        leaders = [node for node in self._nodes if node.leads]
        started = [node for node in self._nodes if not node.is_spare]
        return self._rng.choice(leaders if leaders and self._rng.random() < 0.5 else started)

    def _change_conditions(self) -> None:
        """Picks new random loss rates and delays. A delay can outlast an election, so nodes receive stale messages."""
        if self._is_over:
            return
        self._network.loss = self._level(0.0, 0.01, 0.1, 0.3)
        self._network.duplication = self._level(0.0, 0.05, 0.5)
        self._network.delay_us_max = int(self._level(1_000, 10_000, 50_000, 200_000))
        for node in self._nodes:
            node.sync_us_max = int(self._level(1_000, 20_000, 200_000))
            is_slow = not self._is_calm and self._rng.random() < 0.1
            node.set_cpu(random_cpu(self._rng, share=self._rng.choice((0.02, 0.1, 0.5))) if is_slow else None)
        self._change_bandwidths()
        self._soon(_LONGEST_CONDITIONS_US, self._change_conditions)

    def _change_bandwidths(self) -> None:
        """Most of the time there is no limit, because a limited link does not reorder messages."""
        if self._is_calm or self._rng.random() < 0.8:
            self._network.remove_limits()
            return
        for sender, recipient in itertools.permutations(self._world.nodes, 2):
            self._network.limit(sender, recipient, self._rng.choice(BANDWIDTHS_BYTES_PER_S))

    def _level(self, *from_best_to_worst: float) -> float:
        return self._rng.choice(from_best_to_worst[:2] if self._is_calm else from_best_to_worst)

    # Node faults

    def _cut_power_of_one(self) -> None:
        node = self._victim()
        if node.process is not None:
            node.cut_power()

    def _cut_power_of_all(self) -> None:
        for node in self._nodes:
            if node.process is not None:
                node.cut_power()

    def _cut_power_at_a_point(self) -> None:
        """Schedules a power failure that happens when a node reaches a random crash point."""
        self._victim().files.cuts_at = self._rng.choice(CRASH_POINTS)

    def _kill_one(self) -> None:
        node = self._victim()
        if node.process is not None:
            node.kill()

    def _shut_one_down(self) -> None:
        node = self._victim()
        if node.process is not None and not node.process.is_stopped:
            node.shut_down()

    def _stop_one(self) -> None:
        node = self._victim()
        if node.process is not None:
            node.stop()
            self._soon(_LONGEST_FAULT_US, self._revive, node)

    def _kill_a_machine(self) -> None:
        """The cluster must stay available without this machine, whatever its operators try to remove.

        A response that arrives after its sender's death would mislead any leader, so none is left on its way.
        """
        node = self._victim()
        is_any_paused = any(other.process is not None and not other.is_awake for other in self._nodes)
        if not is_any_paused and self._survives_loss_of(node):
            node.is_dead = True
            self._network.disconnect(node.node_id)
            if node.process is not None:
                node.cut_power()
            self._world.happened["dead machines"] += 1

    def _replace_a_node(self) -> None:
        node = self._victim()
        if not node.is_dead and self._survives_loss_of(node):
            node.replace_disk()
            self._world.happened["lost disks"] += 1

    def _survives_loss_of(self, node: SimulatedNode) -> bool:
        return self._membership.survives(self._world.faulty | {node.node_id})

    def _suspect_a_leader(self) -> None:
        """Makes the followers falsely suspect that their leader is down."""
        for node in self._nodes:
            if node.raft is not None and node.core is not None and node.core.leader_id is not None:
                node.raft._owner.tell(lambda core: core.suspect(core.leader_id or ""))

    # Disk faults

    def _damage_a_disk(self) -> None:
        self._damage(self._victim())

    def _damage_several_disks(self) -> None:
        for node in self._rng.sample(self._initial_nodes(), len(self._world.node_ids) // 2 + 1):
            self._damage(node)

    def _damage_the_only_other_copy(self) -> None:
        """Lets a bare majority commit, damages one of its disks, and then leaves the election to the others."""
        nodes = [self._world.nodes[voter] for voter in self._membership.committed.voters]
        self._rng.shuffle(nodes)
        nodes.sort(key=lambda node: node.leads)
        lagging, (victim, *intact) = nodes[: len(nodes) // 2], nodes[len(nodes) // 2 :]
        self._isolate(lagging)

        def strike() -> None:
            if not self._is_over:
                self._network.heal()
                self._isolate(intact)
                self._damage(victim)
                self._soon(2 * _LONGEST_FAULT_US, self._network.heal)

        self._soon(_LONGEST_FAULT_US, strike)

    def _damage(self, node: SimulatedNode) -> None:
        kind = self._rng.choice(damage.DAMAGES)
        if not self._may_damage(node, kind):
            return
        # After a power cut, the file `last-record` may be out of date. Then the node can only be in doubt, which
        # protects no majority, and zeroed records are not noticed at all. A node that is starting has yet to update it.
        needs_last_record = self._disks is Disks.MAJORITY or kind is damage.last_records_zeroed
        if needs_last_record and node.core is None:
            return
        if node.process is not None:
            node.kill() if needs_last_record or self._rng.random() < 0.5 else node.cut_power()
        if damage.has_log(node.files):
            node.damage_disk(kind)
            self._world.happened[f"damage: {kind.__name__}"] += 1

    def _may_damage(self, node: SimulatedNode, kind: damage.Damage) -> bool:
        if node.is_spare or node.witness.is_damaged:
            return False
        if not self._never_emptied.witness.has_had_entries or (kind is damage.emptied and node is self._never_emptied):
            return False
        return self._disks is Disks.MAJORITY or self._survives_loss_of(node)

    def _initial_nodes(self) -> list[SimulatedNode]:
        return [self._world.nodes[node_id] for node_id in self._world.node_ids]

    def _fill_a_disk(self) -> None:
        node = self._victim()
        node.files.is_full = self._rng.random() < 0.7
        node.files.refuses_new_names = not node.files.is_full or self._rng.random() < 0.5
        self._soon(_LONGEST_FAULT_US, self._empty_a_disk, node)

    def _empty_a_disk(self, node: SimulatedNode) -> None:
        node.files.is_full = node.files.refuses_new_names = False

    def _fail_a_sync(self) -> None:
        self._victim().files.fails_at = self._rng.choice(("sync log", "sync snapshot", "sync names"))

    # Network faults

    def _partition(self) -> None:
        """Partitions the nodes into two groups. Sometimes one node stays connected to both groups."""
        nodes = [node.node_id for node in self._nodes]
        self._rng.shuffle(nodes)
        cut = self._rng.randint(1, len(nodes) - 1)
        bridge = self._rng.randint(0, 1)
        self._network.separate(nodes[:cut], nodes[cut + bridge :])
        self._soon(_LONGEST_FAULT_US, self._network.heal)

    def _isolate_one(self) -> None:
        self._isolate_briefly([self._victim()])

    def _isolate_briefly(self, nodes: Sequence[SimulatedNode]) -> None:
        self._isolate(nodes)
        self._soon(2 * _LONGEST_FAULT_US, self._network.heal)

    def _isolate(self, nodes: Sequence[SimulatedNode]) -> None:
        others = [node.node_id for node in self._nodes if node not in nodes]
        self._network.separate([node.node_id for node in nodes], others)

    def _break_links(self) -> None:
        """Creates one-way partitions on random links."""
        for sender, recipient in self._some_links():
            self._network.break_link(sender, recipient)
        self._soon(_LONGEST_FAULT_US, self._network.heal)

    def _clog_links(self) -> None:
        """Holds back the messages on random links, and later delivers them in a burst."""
        for sender, recipient in self._some_links():
            self._network.clog(sender, recipient)
        self._soon(_LONGEST_FAULT_US, self._network.heal)

    def _some_links(self) -> list[tuple[str, str]]:
        pairs = [self._rng.sample(self._nodes, 2) for _ in range(self._rng.randint(1, len(self._nodes)))]
        return [(sender.node_id, recipient.node_id) for sender, recipient in pairs]
