"""Checks how soon a cluster replaces a leader, and a connection that swallows its messages."""

import contextlib
from collections.abc import Iterator
from typing import Final

from tests.faults.simulation.node import SimulatedNode, World
from tests.faults.simulation.pauses import Pauses, random_pauses
from tests.faults.simulation.streams import Streams

# These limits are in election timeouts. The followers refuse pre-votes for one timeout after the last heartbeat. A
# candidate that was refused just before then tries again within two. A closed port ends that wait.
_SILENT_TIMEOUTS: Final = 3
_KILLED_TIMEOUTS: Final = 1
# A failover may take this many times as long during brief pauses, and soon after starvation.
UNWELL_FACTOR: Final = 2
# More split votes in a row are no longer bad luck.
_SPLIT_VOTES_MAX: Final = 4
REPLACED_WITHIN_US: Final = 6_000_000
PERIODS_BEFORE_FAILOVERS: Final = (2, 10)

_FAILOVERS: Final = 2
_SETTLED_WITHIN_US: Final = 20_000_000
_BETWEEN_FAILOVERS_US_MAX: Final = 2_000_000
_WATCHED_US: Final = 2_000_000
_STEP_US: Final = 50_000


class Failovers:
    """The end of a run. It restarts the members with the real transport, because only that has connections."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._rng = world.rng
        self._streams = Streams(world)
        # The checks that have run. A small cluster cannot have them all.
        self.checked: list[str] = []

    def check(self) -> None:
        world = self._world
        if len(world.members) == 1:
            return
        with self.real_transport():
            leader = world.leader
            follower = self._rng.choice([node for node in world.members if node is not leader])
            self.check_swallowing(*self._rng.sample([leader, follower], 2))
            if survives_its_leader(world):
                self._check_failovers("on a calm machine", factor=1)
                pauses = random_pauses(world.loop, self._rng)
                self.check_pauses(pauses, periods=self._rng.randint(*PERIODS_BEFORE_FAILOVERS))

    @contextlib.contextmanager
    def real_transport(self) -> Iterator[None]:
        with self._streams.installed():
            for node in self._world.members:
                node.has_real_transport = True
                with _killed(node):
                    pass
            self._settle()
            yield

    def check_swallowing(self, sender: SimulatedNode, recipient: SimulatedNode) -> None:
        """One of the two must lead, because a connection between followers is idle. An election may make it so."""
        whose = "a leader's" if sender.leads else "a follower's"
        stream = self._streams.latest(sender, recipient)
        stream.swallows = True
        self._world.run_for(REPLACED_WITHIN_US)
        writes = stream.writes
        self._world.run_for(_WATCHED_US)
        assert stream.writes == writes, f"{sender.node_id} still uses {whose} connection that swallows its messages"
        self._settle()
        stream.swallows = False
        stream.cancel()
        self.checked.append(f"{whose} connection swallows its messages")

    def check_pauses(self, pauses: Pauses, *, periods: int) -> None:
        with pauses.recurring():
            self._world.run_for(periods * pauses.period_us)
            self._check_failovers("during brief pauses", factor=UNWELL_FACTOR)

    def _check_failovers(self, when: str, *, factor: int) -> None:
        for _ in range(_FAILOVERS):
            self._world.run_for(self._rng.randrange(_BETWEEN_FAILOVERS_US_MAX))
            self._settle()
            is_killed = self._rng.random() < 0.3
            check_failover(self._world, when, factor=factor, is_killed=is_killed)
            self._settle()
            self.checked.append(f"a {'killed' if is_killed else 'silent'} leader {when}")

    def _settle(self) -> None:
        """Waits until every member follows one leader, and has applied its whole log."""
        world = self._world
        end_us = world.loop.now_us + _SETTLED_WITHIN_US
        while not _is_settled(world):
            assert world.loop.now_us < end_us, "the members do not follow one leader"
            world.run_for(_STEP_US)


def survives_its_leader(world: World) -> bool:
    voters = world.invariants.membership.committed.voters
    return len(_other_voters(world)) > len(voters) // 2


def check_failover(world: World, when: str, *, factor: int, is_killed: bool = False) -> None:
    """Checks the time until the next leader has committed an entry. Pauses of the whole machine do not count."""
    leader, followers = world.leader, _other_voters(world)
    term = leader.status.term
    timeout_us = max(node.true_us(1_000 * node.settings.election_timeout_ms) for node in followers)
    began_us = world.loop.running_us
    with _killed(leader) if is_killed else _paused(leader):
        while not any(node.status.ready for node in followers):
            # The latest election may also have split the vote.
            elections = max(node.status.term for node in followers) - term
            timeouts = (_KILLED_TIMEOUTS if is_killed else _SILENT_TIMEOUTS) + timeouts_lost_to(split_votes=elections)
            allowed_us = factor * timeouts * timeout_us
            is_in_time = world.loop.running_us - began_us <= allowed_us
            assert is_in_time, f"a failover {when} takes more than {allowed_us / 1e6:.1f} s"
            world.run_for(_STEP_US)


def timeouts_lost_to(*, split_votes: int) -> int:
    """A vote splits by chance. The next election follows within two election timeouts, which double each time."""
    return (2 << min(split_votes, _SPLIT_VOTES_MAX)) - 2


def _other_voters(world: World) -> list[SimulatedNode]:
    leader, voters = world.leader, world.invariants.membership.committed.voters
    return [node for node in world.members if node.node_id in voters and node is not leader]


def _is_settled(world: World) -> bool:
    if len(world.ready_leaders) != 1:
        return False
    leader = world.leader.status
    statuses = [node.status for node in world.members]
    return all(it.leader_id == leader.node_id and it.last_applied == leader.last_log_index for it in statuses)


@contextlib.contextmanager
def _killed(node: SimulatedNode) -> Iterator[None]:
    # This keeps the fault injector from restarting it.
    node.is_dead = True
    node.kill()
    yield
    node.is_dead = False
    node.start()


@contextlib.contextmanager
def _paused(node: SimulatedNode) -> Iterator[None]:
    node.stop()
    yield
    node.resume()
