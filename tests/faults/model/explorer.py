"""Explores all reachable states breadth first, so that the first violation found has a shortest trace."""

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Generic, Protocol, TypeVar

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
StateT = TypeVar("StateT", bound=Hashable)
StepT = TypeVar("StepT")


class Model(Protocol[StateT, StepT]):
    def initial(self) -> StateT: ...

    def steps(self, state: StateT, /) -> Iterable[tuple[StepT, StateT, Fault | None]]: ...

    def check(self, state: StateT, /) -> Fault | None: ...

    def describe(self, step: StepT, before: StateT, after: StateT, /) -> str: ...


class Search(Generic[StateT, StepT]):
    """Checks the safety of any model.

    If `only` names guarantees, the search continues past violations of the others. `reduced` maps a state to the one
    that stands for it. `depth_max` limits the length of a trace.
    """

    def __init__(
        self,
        model: Model[StateT, StepT],
        *,
        only: Collection[str] = (),
        progress: Progress | None = None,
        reduced: Callable[[StateT], StateT] | None = None,
        depth_max: int | None = None,
        states_max: int | None = None,
    ) -> None:
        self._model = model
        self._only = only
        self._progress = progress
        self._reduced = reduced
        self._depth_max = depth_max
        self._states_max = states_max
        self._came_by: dict[StateT, tuple[StateT, StepT] | None] = {}
        # The steps of the counterexample, once `run` has found one.
        self.steps_to_fault: tuple[StepT, ...] = ()

    def run(self) -> Explored:
        """Stops at the first violation, when all states are explored, or at the limit of states or of depth."""
        model, came_by, states_max = self._model, self._came_by, self._states_max
        steps_taken = depth = 0
        frontier = [model.initial()]
        came_by[frontier[0]] = None
        while frontier and depth != self._depth_max:
            following: list[StateT] = []
            for state in frontier:
                for step, following_state, found in model.steps(state):
                    fault = found and self._if_wanted(found)
                    steps_taken += 1
                    after = self._reduced(following_state) if self._reduced else following_state
                    if fault is None and after in came_by:
                        continue
                    broken = fault or self._if_wanted(model.check(after))
                    if violation := (broken, ()) if broken else self._never_completes(after):
                        broken, later_moves = violation
                        moves = [*self._moves_to(state), (step, state, after), *later_moves]
                        self.steps_to_fault = tuple(move[0] for move in moves)
                        example = self._example(broken, moves)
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
    def known(self) -> Iterable[StateT]:
        """The states that have been visited so far."""
        return self._came_by

    def _if_wanted(self, fault: Fault | None) -> Fault | None:
        return fault if fault is not None and (not self._only or fault.guarantee in self._only) else None

    def _moves_to(self, state: StateT) -> list[tuple[StepT, StateT, StateT]]:
        moves = []
        while (came_by := self._came_by[state]) is not None:
            before, step = came_by
            moves.append((step, before, state))
            state = before
        return moves[::-1]

    def _example(self, fault: Fault, moves: Sequence[tuple[StepT, StateT, StateT]]) -> CounterExample:
        return CounterExample(fault, tuple(self._model.describe(*move) for move in moves))

    def _never_completes(self, state: StateT) -> tuple[Fault, Sequence[tuple[StepT, StateT, StateT]]] | None:
        """A subclass that checks liveness returns a violation, and the moves that lead to it from `state`."""
        return None


class Explorer(Search[State, Step]):
    """Checks two-phase commit.

    `reduces` enables state-space reduction, and `reduction` replaces the usual one. `checks_liveness` checks that
    orders can complete from every state.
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
        reduction = reduction or (Reduction(world) if reduces else None)
        super().__init__(
            world,
            only=only,
            progress=progress,
            reduced=reduction.reduced if reduction else None,
            depth_max=depth_max,
            states_max=world.scenario.states_max,
        )
        self._world = world
        self._checks_liveness = checks_liveness and not only and not world.scenario.has_lost_disk
        # Caches the results of the liveness check. The key is the combined state of the log, the queue, the database
        # and the payment service.
        self._liveness: dict[tuple[int, int, int, int], tuple[Fault, list[Move]] | None] = {}

    def _example(self, fault: Fault, moves: Sequence[tuple[Step, State, State]]) -> CounterExample:
        return replace(super()._example(fault, moves), moves=tuple(Move(*move) for move in moves))

    def _never_completes(self, state: State) -> tuple[Fault, list[Move]] | None:
        """Returns a violation if some order fails to complete, even given a new leader and a reliable network."""
        if not self._checks_liveness:
            return None
        key = (state.log, state.queue, state.database, state.payment)
        if key not in self._liveness:
            self._liveness[key] = self._run_healed(state)
        return self._liveness[key]

    def _run_healed(self, faulty: State) -> tuple[Fault, list[Move]] | None:
        state = self._world.healed(faulty)
        seen = {state}
        moves = [Move(HEAL, faulty, state)]
        while not self._world.is_complete(state):
            if len(seen) > HEALED_STEPS_MAX:
                return Fault("every order completes", f"{HEALED_STEPS_MAX} steps were not enough"), []
            for step, after, fault in self._world.healed_steps(state):
                broken = fault or self._world.check(after)
                if broken is not None or after not in seen:
                    moves.append(Move(step, state, after))
                    break
            else:
                return Fault("every order completes", "the next leader makes no progress"), moves
            if broken is not None:
                return broken, moves
            state = after
            seen.add(state)
        return None
