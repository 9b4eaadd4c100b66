"""Explores all reachable states breadth first, so that the first violation found has a shortest trace."""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass

from tests.faults.model.invariants import Fault
from tests.faults.model.reduction import Reduction
from tests.faults.model.state import HEAL, Move, State, Step
from tests.faults.model.world import World

# Once all faults have healed, every order must complete within this many steps.
HEALED_STEPS_MAX = 500


@dataclass(frozen=True)
class CounterExample:
    fault: Fault
    trace: tuple[str, ...]
    # For two-phase commit, the move behind each line of the trace.
    moves: tuple[Move, ...] = ()

    def __str__(self) -> str:
        lines = [f"{number:3}. {line}" for number, line in enumerate(self.trace, start=1)]
        return "\n".join([*lines, f"  => {self.fault}"])


@dataclass(frozen=True)
class Explored:
    states: int
    steps: int
    # All traces of up to this many steps are explored.
    depth: int
    # Whether the whole state space was explored.
    is_complete: bool
    counter_example: CounterExample | None = None


# Called after each depth with the depth, the total number of states, and the number of new states.
Progress = Callable[[int, int, int], None]


class Explorer:
    """`reduces` enables state-space reduction. `checks_liveness` checks that orders can complete from every state.

    If `only` names safety guarantees, the search continues past violations of the others. `reduction` replaces the
    usual one. `depth_max` limits the length of a trace. Without reduction and liveness, the world needs only `initial`,
    `steps`, `check` and `describe`, so it need not be one of two-phase commit.
    """

    def __init__(
        self,
        world: World,
        *,
        reduces: bool = True,
        checks_liveness: bool = True,
        only: Collection[str] = (),
        progress: Progress | None = None,
        reduction: Reduction | None = None,
        depth_max: int | None = None,
    ) -> None:
        self._world = world
        self._reduction = reduction or (Reduction(world) if reduces else None)
        self._depth_max = depth_max
        self._checks_liveness = checks_liveness and not only
        self._only = only
        self._progress = progress
        self._came_by: dict[State, tuple[State, Step] | None] = {}
        # Caches the results of the liveness check. The key is the combined state of the log, the queue, the database
        # and the payment service.
        self._liveness: dict[tuple[int, int, int, int], CounterExample | None] = {}

    def run(self) -> Explored:
        """Stops at the first violation, when all states are explored, or at the limit of states or of depth."""
        world, came_by = self._world, self._came_by
        states_max = world.scenario.states_max if isinstance(world, World) else None
        steps_taken = depth = 0
        frontier = [world.initial()]
        came_by[frontier[0]] = None
        while frontier and depth != self._depth_max:
            following: list[State] = []
            for state in frontier:
                for step, following_state, found in world.steps(state):
                    fault = found and self._if_wanted(found)
                    steps_taken += 1
                    after = self._reduction.reduced(following_state) if self._reduction else following_state
                    if fault is None and after in came_by:
                        continue
                    broken = fault or self._if_wanted(world.check(after))
                    healed = self._never_completes(after) if broken is None and self._checks_liveness else None
                    if broken is not None or healed is not None:
                        moves = [*self._moves_to(state), Move(step, state, after)]
                        example = self._example(broken or healed.fault, [*moves, *(healed.moves if healed else ())])
                        return Explored(len(came_by), steps_taken, depth, is_complete=False, counter_example=example)
                    came_by[after] = (state, step)
                    following.append(after)
                if states_max is not None and len(came_by) > states_max:
                    return Explored(len(came_by), steps_taken, depth, is_complete=False)
            frontier = following
            depth += 1
            if self._progress is not None:
                self._progress(depth, len(came_by), len(frontier))
        return Explored(len(came_by), steps_taken, depth, is_complete=not frontier)

    @property
    def known(self) -> Iterable[State]:
        """The states that have been visited so far."""
        return self._came_by

    def _if_wanted(self, fault: Fault | None) -> Fault | None:
        return fault if fault is not None and (not self._only or fault.guarantee in self._only) else None

    def _moves_to(self, state: State) -> list[Move]:
        moves: list[Move] = []
        while (came_by := self._came_by[state]) is not None:
            before, step = came_by
            moves.append(Move(step, before, state))
            state = before
        return moves[::-1]

    def _example(self, fault: Fault, moves: list[Move]) -> CounterExample:
        return CounterExample(fault, tuple(self._world.describe(*move) for move in moves), tuple(moves))

    def _never_completes(self, state: State) -> CounterExample | None:
        """Returns a counterexample if some order fails to complete, even given a new leader and a reliable network."""
        if self._world.scenario.has_lost_disk:
            return None
        key = (state.log, state.queue, state.database, state.payment)
        if key not in self._liveness:
            self._liveness[key] = self._run_healed(state)
        return self._liveness[key]

    def _run_healed(self, faulty: State) -> CounterExample | None:
        state = self._world.healed(faulty)
        seen = {state}
        moves = [Move(HEAL, faulty, state)]
        while not self._world.is_complete(state):
            if len(seen) > HEALED_STEPS_MAX:
                return CounterExample(Fault("every order completes", f"{HEALED_STEPS_MAX} steps were not enough"), ())
            for step, after, fault in self._world.healed_steps(state):
                broken = fault or self._world.check(after)
                if broken is not None or after not in seen:
                    moves.append(Move(step, state, after))
                    break
            else:
                return self._example(Fault("every order completes", "the next leader makes no progress"), moves)
            if broken is not None:
                return self._example(broken, moves)
            state = after
            seen.add(state)
        return None
