"""Operators who change a cluster's members at any moment, through the real RaftAdminServicer."""

from collections.abc import Callable

from tests.faults.simulation import commands
from tests.faults.simulation.node import SimulatedNode, World

VOTERS_MAX = 5
_AFTER_ELECTION_US_MAX = 50_000


class Operators:
    """They steer towards a random number of voters, and choose another when the cluster has it."""

    def __init__(self, world: World, never_emptied: SimulatedNode, *, pause_us_max: int) -> None:
        """Only with RAFT_JOIN does `never_emptied` lose its data, so the initial voters found no second cluster."""
        self._world = world
        self._rng = world.rng
        self._membership = world.invariants.membership
        self._never_emptied = never_emptied
        self._pause_us_max = pause_us_max
        self._wanted_voters = len(world.node_ids)
        self._is_over = False

    def begin(self) -> None:
        for node in self._nodes:
            node.was_elected = self._after_election
        self._keep_acting()

    def end(self) -> None:
        self._is_over = True

    def unblock_promoted_learner(self) -> bool:
        """Removes the dead voters if a promoted learner waits for them. Returns whether one does.

        A leader cannot know that a learner has lost its disk since its last response. The learner then becomes a voter
        in doubt, whose recovery needs every other voter.
        """
        voters = [self._world.nodes[voter] for voter in self._membership.committed.voters]
        dead = [node for node in voters if node.is_dead]
        is_waiting = bool(dead) and any(node.was_ready_for_promotion and node.lacks_data for node in voters)
        for node in dead if is_waiting else ():
            self._send(commands.remove, node.node_id)
        return is_waiting

    @property
    def _nodes(self) -> list[SimulatedNode]:
        return list(self._world.nodes.values())

    def _keep_acting(self) -> None:
        if not self._is_over:
            self._soon(self._pause_us_max, self._act)
            self._soon(self._pause_us_max, self._keep_acting)

    def _after_election(self) -> None:
        if self._rng.random() < 0.3:
            self._soon(_AFTER_ELECTION_US_MAX, self._act)

    def _soon(self, longest_us: int, action: Callable[[], None]) -> None:
        self._world.loop.schedule(self._rng.randint(1, longest_us), action)

    def _act(self) -> None:
        if self._is_over:
            return
        voters = len(self._membership.committed.voters)
        if voters == self._wanted_voters:
            self._wanted_voters = self._rng.choice((1, *range(1, VOTERS_MAX + 1)))
        if voters > self._wanted_voters and self._rng.random() < 0.5:
            self._shrink()
            return
        towards_goal = self._add if voters < self._wanted_voters else self._remove_any
        for _ in range(self._rng.choice((1, 1, 2, 3))):
            self._rng.choice((*[towards_goal] * 6, self._add, self._remove_any, self._transfer, self._snapshot))()

    def _shrink(self) -> None:
        """Sends all the removals at once, as a script may."""
        voters = list(self._membership.committed.voters)
        for node_id in self._rng.sample(voters, len(voters) - self._wanted_voters):
            self._remove(node_id)

    def _remove_any(self) -> None:
        self._remove(self._rng.choice(list(self._membership.committed.members)))

    def _remove(self, node_id: str) -> None:
        """The operator names any member, so only the leader's guard keeps a dead machine from stopping the cluster.

        The guard cannot know of data that was lost a moment ago, nor that a learner has died just before its promotion.
        The operator allows for both.
        """
        learners = self._membership.committed.learners
        is_unknown = any(node.has_lost_data or (node.is_dead and node.node_id in learners) for node in self._nodes)
        if not is_unknown or self._membership.survives(self._world.faulty, removed=[node_id]):
            self._send(commands.remove, node_id)

    def _add(self) -> None:
        """Starts a new node, or brings back a removed one under its old id."""
        outside = [node for node in self._nodes if not self._membership.may_be_member(node.node_id)]
        candidates = [node for node in outside if node.is_spare or (node.is_awake and not node.is_joining)]
        if not candidates or len(self._membership.committed.members) >= VOTERS_MAX:
            return
        node = self._rng.choice(candidates)
        if node.is_spare:
            node.is_spare = False
            node.start()
            return
        way = self._rng.choice(("empty", "empty", "empty without RAFT_JOIN", "with its data"))
        if way == "empty without RAFT_JOIN" and not self._may_return_without_joining(node):
            way = "empty"
        self._world.happened[f"returns {way}, recovery {self._world.recovery}"] += 1
        if way != "with its data":
            node.replace_disk(joins=way == "empty")
        if way != "empty":
            self._send(commands.add, node.node_id)

    def _may_return_without_joining(self, node: SimulatedNode) -> bool:
        """The shop's own nodes return like this. It is safe only with RAFT_RECOVERY=on."""
        is_initial = node.node_id in self._world.node_ids and node is not self._never_emptied
        return is_initial and self._world.recovery == "on" and self._never_emptied.witness.has_had_entries

    def _transfer(self) -> None:
        self._send(commands.transfer, self._rng.choice(("", *self._world.nodes)))

    def _snapshot(self) -> None:
        self._send(commands.snapshot, "")

    def _send(self, command: commands.Command, node_id: str) -> None:
        """Like `bookstore cluster`, it looks for a leader, which may be a deposed one."""
        running = [node for node in self._nodes if node.is_awake]
        if running:
            self._rng.choice([node for node in running if node.leads] or running).administer(command, node_id)
