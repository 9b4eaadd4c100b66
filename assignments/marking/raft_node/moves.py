"""Whole exchanges, such as an election, as series of steps. They assume nothing about the design of the nodes."""

from collections.abc import Callable, Collection, Sequence
from typing import Literal

from assignments.marking.raft_node.cluster import Cluster, Envelope, Step

ENTRIES_MAX = 20
_STEPS_MAX = 300


class Enough(Exception):
    """The faults have reached a limit."""


def never() -> bool:
    return False


class Moves:
    """Each move raises Broken or Enough. `since` is the serial of the first message that a move may deliver."""

    def __init__(self, cluster: Cluster, after_step: Callable[[], None]) -> None:
        self._cluster, self._states, self._after_step = cluster, cluster.states, after_step

    @property
    def next_serial(self) -> int:
        return len(self._cluster.mail)

    def wake(self, name: str) -> None:
        # A leader without peers has nothing to do, however often its timer fires.
        if len(self._states) > 1 or self._states[name].role != "leader":
            self._do("wake", name)

    def propose(self, name: str, count: int) -> None:
        for _ in range(count if self._cluster.stage.proposes else 0):
            self._do("propose", name)

    def restart(self, name: str) -> None:
        if self._cluster.stage.restarts:
            self._do("restart", name)

    def deliver(self, envelope: Envelope) -> None:
        self._do("deliver", envelope.id.recipient, envelope)

    def flow(self, group: Collection[str], since: int, stop: Callable[[], bool] = never) -> bool:
        """Delivers the group's new messages in order, until there are no more. Returns True if `stop` ends that."""
        mail = self._cluster.mail
        while since < len(mail):
            envelope, since = mail[since], since + 1
            if envelope.id.sender in group and envelope.id.recipient in group and not envelope.deliveries:
                self.deliver(envelope)
                if stop():
                    return True
        return False

    def elect(self, candidate: str, voters: Sequence[str], attempts: int = 4) -> None:
        """Stops at the win, so the new leader's first messages stay under way."""

        def has_won() -> bool:
            state = self._states[candidate]
            return state.role == "leader" and all(self._states[it].current_term <= state.current_term for it in voters)

        for attempt in range(attempts):
            # With pre-votes, a node refuses all candidates until its own timer has run out.
            for voter in voters if attempt == 2 else ():
                self.wake(voter)
            since = self.next_serial
            self.wake(candidate)
            if self.flow({candidate, *voters}, since, has_won) or has_won():
                return

    def replicate(self, leader: str, followers: Sequence[str], since: int, stop: Callable[[], bool] = never) -> None:
        """Sends heartbeats until the followers have the leader's log, or until `stop` returns True."""
        for _ in range(6):
            if since == self.next_serial:
                self.wake(leader)
            if self.flow({leader, *followers}, since, stop) or self._states[leader].role != "leader":
                return
            if self.is_copied(leader, followers):
                return
            since = self.next_serial

    def is_copied(self, leader: str, followers: Sequence[str]) -> bool:
        return all(self._states[name].log == self._states[leader].log for name in followers)

    def _do(
        self, action: Literal["wake", "deliver", "propose", "restart"], name: str, envelope: Envelope | None = None
    ) -> None:
        cluster, steps = self._cluster, len(self._cluster.steps)
        cluster.perform(Step(steps + 1, action, name, envelope.id if envelope else None))
        if steps >= _STEPS_MAX or max(len(self._states[name].log), len(cluster.safety.proposed)) >= ENTRIES_MAX:
            raise Enough
        if len(cluster.steps) > steps and action != "restart":
            self._after_step()
