"""Marks assignments/participant.py: the student's class is both participants in the model of two-phase commit."""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from assignments.marking.finding import Finding, Misstep
from assignments.marking.participant_instance import RESTART, Call, Instance
from assignments.marking.participant_missteps import Obligations
from assignments.marking.submission import Broken, Submission
from tests.faults.model.coordinator import ModelCoordinator
from tests.faults.model.decision_log import ModelLog
from tests.faults.model.drawing import draw_moves
from tests.faults.model.explorer import CounterExample, Explorer
from tests.faults.model.messages import NOTHING, PAYMENT, Message, PowerCut, Standing, ToParticipant
from tests.faults.model.nodes import Nodes, Outcome
from tests.faults.model.participant import Resource, code_of
from tests.faults.model.parts import Parts, resources
from tests.faults.model.reduction import Reduction
from tests.faults.model.scenario import Scenario
from tests.faults.model.state import Move, State
from tests.faults.model.trace import attempt_name
from tests.faults.model.world import World
from tests.support.handout import Handout
from utils.two_phase_commit.actions import SendDecision, SendPrepare
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Vote, VoteKind

NAMES = ("Participant", "Participant.prepare", "Participant.commit", "Participant.abort")
THEORY = "Any message can be lost, delayed or delivered again. After a power cut, a participant knows only its disk."
_INTRODUCTION = (
    "Your class runs as database and as payment. leader_9 is the coordinator of term 9, log stores the coordinators' "
    "decision, and queue stores the order and its result. The order is called A, so A/9.1 is its attempt (9, 1). A "
    "participant that has voted True may ask for the decision, which the marker does for it."
)
# The limit for all scenarios together, which keeps the time under a minute. A solution has about 10,000.
STATES_MAX = 100_000
SCENARIOS = (
    Scenario("1x2", leaders=1, has_power_cuts=True),
    Scenario("1x2-declined", leaders=1, declined=(1,), has_power_cuts=True),
    Scenario("2x1-declined", attempts=(1,), declined=(1,), has_power_cuts=True),
    Scenario("2x1", attempts=(1,), has_power_cuts=True),
)
# A solution has a few dozen states of its own, and reaches each with a few calls.
OWN_STATES_MAX, CALLS_MAX = 500, 20
_TOO_MANY = (
    "the participant has too many states to visit. Keep only what it needs, and do not count or collect messages"
)


def search(submission: Submission) -> Finding:
    worlds = []
    for scenario in SCENARIOS:
        both = resources(scenario.order_ids, scenario.copies, scenario.declined_ids)
        parts = Parts(ModelCoordinator(), {it.name: _Student(submission, it) for it in both}, ModelLog())
        worlds.append(_World(scenario, parts, only_guarantees=True))
    # The liveness check runs ahead of the search, so it would find a safety violation on a longer way than necessary.
    finding = _shortest(worlds, checks_liveness=False)
    return finding if finding.fault else _shortest(worlds, checks_liveness=True)


def _shortest(worlds: Sequence[World], *, checks_liveness: bool) -> Finding:
    states = 0
    shortest: tuple[World, CounterExample] | None = None
    for world in worlds:
        world.scenario = replace(world.scenario, states_max=STATES_MAX - states)
        depth_max = len(shortest[1].moves) - 1 if shortest else None
        explored = Explorer(
            world, reduction=_Reduction(world), checks_liveness=checks_liveness, depth_max=depth_max
        ).run()
        states += explored.states
        if (example := explored.counter_example) and (depth_max is None or len(example.moves) <= depth_max):
            shortest = world, example
        if not shortest and not explored.is_complete:
            raise Broken("finite state", _TOO_MANY)
    if shortest is None:
        return Finding(states)
    world, example = shortest
    handout, clusters = _drawn(world, example.moves)
    return Finding(states, example.fault, handout, clusters, misstep=_first_misstep(world, example.moves))


def _new_instances(world: World) -> dict[str, Instance]:
    students = world._parts.participants  # noqa: SLF001
    return {name: student.new_instance() for name, student in students.items()}


def _first_misstep(world: World, moves: Sequence[Move]) -> Misstep | None:
    instances = _new_instances(world)
    obligations = {name: Obligations(instance) for name, instance in instances.items()}
    # The first step is the introduction.
    for number, move in enumerate(moves, start=2):
        name = str(move.step.actor)
        if name in instances:
            call, _ = _call_for(world.message(move.step.message))
            instances[name].narrate(call)
            mistake = obligations[name].broken_by(call)
            if mistake:
                return Misstep(number, f"{name} {mistake}")
    return None


def _drawn(world: World, moves: Sequence[Move]) -> tuple[Handout, dict[str, list[str]]]:
    """Runs the student's code once more, to tell what it does with each message."""
    instances = _new_instances(world)

    def remark(move: Move) -> str:
        instance = instances.get(str(move.step.actor))
        return instance.narrate(_call_for(world.message(move.step.message))[0]) if instance else ""

    card = " The customer's card will be declined." if world.scenario.declined else ""
    handout, leaders = draw_moves(world, moves, _INTRODUCTION + card, remark)
    return handout, {"leader": leaders}


@dataclass(frozen=True)
class _State:
    key: Hashable
    standing: Standing
    # Calls that lead to this state. They are repeated before each step, because an instance may be impossible to copy.
    calls: tuple[Call, ...] = field(compare=False)


class _Student:
    """A participant of the model. Its standing follows from what it does, because its records can have any form."""

    def __init__(self, submission: Submission, resource: Resource) -> None:
        self._submission, self._resource = submission, resource
        self._states: set[_State] = set()

    def new_instance(self) -> Instance:
        is_copy = self._resource.name != PAYMENT
        return Instance(self._submission, is_declined=bool(self._resource.declined), is_copy=is_copy)

    def initial(self) -> _State:
        return self._state(self.new_instance(), (), NOTHING, None, is_yes=False)

    def standings(self, state: _State) -> tuple[Standing, ...]:
        return (state.standing,)

    def step(self, state: _State, message: ToParticipant) -> tuple[_State, Vote | Acknowledgement | None]:
        name, instance, (call, attempt) = self._resource.name, self.new_instance(), _call_for(message)
        calls = (*state.calls, call)
        *_, result = map(instance.perform, calls)
        is_yes = call.method == "prepare" and result
        answer: Vote | Acknowledgement | None = None
        if attempt and is_yes:
            if not instance.held and not instance.done:
                raise Broken("votes are binding", f"{name} votes True on {attempt_name(attempt)}, but holds nothing")
            answer = Vote(attempt, VoteKind.COMMIT)
        elif attempt and call.method == "prepare":
            answer = Vote(attempt, VoteKind.ABORT, (self._resource.reason,))
        elif attempt:
            code = code_of(attempt) if (name, call.method) == (PAYMENT, "commit") else ""
            answer = Acknowledgement(attempt, True, code)
        return self._state(instance, calls, state.standing, attempt or state.standing.attempt, is_yes=is_yes), answer

    def _state(
        self, instance: Instance, calls: tuple[Call, ...], before: Standing, attempt: Attempt | None, *, is_yes: bool
    ) -> _State:
        state = _State(instance.key(), _standing(before, instance, attempt, is_yes=is_yes), calls)
        if state not in self._states and (len(self._states) >= OWN_STATES_MAX or len(calls) > CALLS_MAX):
            raise Broken("finite state", _TOO_MANY)
        self._states.add(state)
        return state


def _call_for(message: Message) -> tuple[Call, Attempt | None]:
    if isinstance(message, PowerCut):
        return RESTART, None
    if isinstance(message, SendPrepare):
        method, attempt = "prepare", message.attempt
    else:
        assert isinstance(message, SendDecision)
        method, attempt = "commit" if message.decision.commit else "abort", message.decision.attempt
    return Call(method, (attempt.epoch, attempt.number)), attempt


def _standing(before: Standing, instance: Instance, attempt: Attempt | None, *, is_yes: bool) -> Standing:
    """The attempt is the one that last changed the resource, or the highest that it was promised to since then."""
    held, done = instance.held, instance.done
    if (held, done) != (before.held, before.done):
        phase = "committed" if done else "prepared" if held else "aborted"
        return Standing(before.attempt if before.done else attempt, phase, held, done)
    return before._replace(attempt=max(attempt, before.attempt or attempt)) if attempt and is_yes and held else before


class _Nodes(Nodes):
    def _at_participant(self, name: str, state: Any, message: Any) -> Outcome:
        try:
            return super()._at_participant(name, state, message)
        except Broken as broken:
            return state, [], broken.fault


class _World(World):
    nodes_type = _Nodes


class _Reduction(Reduction):
    """Keeps every message to a participant, because a wrong one may ignore a message now and act on it later."""

    def _is_live(self, state: State, message: int) -> bool:
        content: Message = self._world.message(message)
        return isinstance(content, SendPrepare | SendDecision) or super()._is_live(state, message)
