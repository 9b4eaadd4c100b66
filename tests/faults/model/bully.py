"""A variant of the model in which the Bully algorithm elects the leaders.

Two leaders may be active at once, so an epoch fences the log. A new leader raises the epoch and then reads the
decisions. Proposals from older leaders can arrive between or after those steps, and the log refuses such proposals. A
leader knows only the decisions that it has read or received in a response.
"""

from collections.abc import Iterator
from typing import Any, NamedTuple

from tests.faults.model.invariants import Fault
from tests.faults.model.messages import EPOCHS, HEALED_EPOCH, Recorded
from tests.faults.model.nodes import Leader, Nodes, Outcome
from tests.faults.model.rules import Rule
from tests.faults.model.state import State, Step
from tests.faults.model.world import World


class Candidate(NamedTuple):
    """A node that has completed one of the two steps to becoming the leader.

    Normally it has raised the epoch but not yet read the log. If READ_AFTER_RAISE is disabled, the steps are swapped:
    it has read `log` but not yet raised the epoch.
    """

    epoch: int
    log: Any = None


class BullyNodes(Nodes):
    def at_leader(self, leader: Any, message: Any) -> Outcome:
        if isinstance(leader, Candidate):
            return leader, [], None
        assert isinstance(leader, Leader)
        if isinstance(message, Recorded):
            leader = leader._replace(log=self.parts.log.learn(leader.log, message.decision))
        return super().at_leader(leader, message)


class BullyWorld(World):
    nodes_type = BullyNodes

    def healed(self, state: State) -> State:
        return super().healed(state._replace(log=self._raised(state, HEALED_EPOCH)))

    def election_steps(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        last = self._states["leader"].values[state.leaders[-1]]
        reads_first = Rule.READ_AFTER_RAISE in self._without
        log = self._states["log"].values[state.log]
        if isinstance(last, Candidate):
            known = last.log if reads_first else log
            leaders = (*state.leaders[:-1], self.new_leader(last.epoch, known))
            raised = self._raised(state, last.epoch) if reads_first else state.log
            yield Step("raise" if reads_first else "read", -1), state._replace(leaders=leaders, log=raised), None
        elif self.may_elect(state) and Rule.EPOCH_IS_OF_ONE_LEADER in self._without:
            leader = self.new_leader(last.epoch, log)
            yield Step("elect", -1), state._replace(leaders=(*state.leaders, leader)), None
        elif self.may_elect(state):
            epoch = EPOCHS[len(state.leaders)]
            candidate = Candidate(epoch, log if reads_first else None)
            leaders = (*state.leaders, self._states["leader"].number(candidate))
            raised = state.log if reads_first else self._raised(state, epoch)
            yield Step("read" if reads_first else "raise", -1), state._replace(leaders=leaders, log=raised), None

    def after_commit(self, state: State, log: int) -> tuple[int, ...]:
        """Returns the leaders' states unchanged.

        Under Bully, a commit is not pushed to any leader. The proposer learns of it later, from the log's response.
        """
        return state.leaders

    def catch_up(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        return iter(())

    def may_commit(self, state: State, message: int) -> bool:
        """Lets any leader propose, because the fenced log itself refuses proposals from other epochs."""
        return True

    def _raised(self, state: State, epoch: int) -> int:
        log = self._states["log"].values[state.log]
        return self._states["log"].number(self._parts.log.raise_epoch(log, epoch))
