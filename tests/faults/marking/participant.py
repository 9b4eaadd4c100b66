"""Marks assignments/participant.py: the student's class is both participants in the model of two-phase commit."""

import copy
import enum
from collections.abc import Hashable
from dataclasses import dataclass, field, replace
from typing import Any

from tests.faults.marking.finding import Finding
from tests.faults.marking.submission import Broken, Submission
from tests.faults.model.drawing import draw_moves
from tests.faults.model.explorer import Explorer
from tests.faults.model.messages import NOTHING, PAYMENT, Message, PowerCut, Standing, ToParticipant
from tests.faults.model.nodes import Nodes, Outcome
from tests.faults.model.participant import Resource, code_of
from tests.faults.model.parts import model_parts, resources
from tests.faults.model.reduction import Reduction
from tests.faults.model.scenario import Scenario
from tests.faults.model.state import State
from tests.faults.model.trace import attempt_name
from tests.faults.model.world import World
from utils.two_phase_commit.actions import SendDecision, SendPrepare
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Vote, VoteKind

NAMES = ("Participant", "Participant.prepare", "Participant.commit", "Participant.abort")
THEORY = "Any message can be lost, delayed or delivered again. A/9.1 is attempt (9, 1), and a vote to commit is True."
# The limit for all scenarios together, which keeps the time under a minute. A solution has about 10,000.
STATES_MAX = 100_000
SCENARIOS = (
    Scenario("1x2", leaders=1, has_power_cuts=True),
    Scenario("1x2-declined", leaders=1, declined=(1,), has_power_cuts=True),
    Scenario("2x1-declined", attempts=(1,), declined=(1,), has_power_cuts=True),
    Scenario("2x1", attempts=(1,), has_power_cuts=True),
)
# A solution has a few dozen states of its own.
OWN_STATES_MAX = 500
_TOO_MANY = (
    "the participant has too many states to visit. Keep only what it needs, and do not count or collect messages"
)


def search(submission: Submission) -> Finding:
    worlds = []
    for scenario in SCENARIOS:
        both = resources(scenario.order_ids, scenario.copies, scenario.declined_ids)
        parts = replace(model_parts(*both), participants={it.name: _Student(submission, it) for it in both})
        worlds.append(_World(scenario, parts, only_guarantees=True))
    # The liveness check runs ahead of the search, so it would find a safety violation on a longer way than necessary.
    finding = _shortest(worlds, checks_liveness=False)
    return finding if finding.fault else _shortest(worlds, checks_liveness=True)


def _shortest(worlds: list[World], *, checks_liveness: bool) -> Finding:
    states, shortest = 0, None
    for world in worlds:
        world.scenario = replace(world.scenario, states_max=STATES_MAX - states)
        depth_max = len(shortest[1].moves) - 1 if shortest else None
        explored = Explorer(
            world, reduction=_Reduction(world), checks_liveness=checks_liveness, depth_max=depth_max
        ).run()
        states += explored.states
        if (example := explored.counter_example) and (not shortest or len(example.moves) <= depth_max):
            shortest = world, example
        if not shortest and not explored.is_complete:
            raise Broken("finite state", _TOO_MANY)
    if shortest is None:
        return Finding(states)
    world, example = shortest
    handout, leaders = draw_moves(world, example.moves)
    return Finding(states, example.fault, handout, {"leader": leaders})


class _Resource:
    """The Resource of the assignment."""

    def __init__(self, *, is_declined: bool, is_copy: bool) -> None:
        self._is_declined, self._is_copy = is_declined, is_copy
        self._held = self._done = 0

    def hold(self) -> bool:
        if self._is_declined or self._held or (self._done and self._is_copy):
            return False
        self._held = 1
        return True

    def release(self) -> None:
        self._held = 0

    def commit(self) -> None:
        self._held, self._done = 0, self._done + 1


@dataclass(frozen=True)
class _State:
    key: Hashable
    standing: Standing
    # The student's instance, its disk and its resource. They are copied before each step.
    objects: tuple[Any, dict[str, Any], _Resource] = field(compare=False)


class _Student:
    """A participant of the model. Its standing follows from what it does, because its records can have any form."""

    def __init__(self, submission: Submission, resource: Resource) -> None:
        self._submission, self._resource = submission, resource
        self._states: set[_State] = set()

    def initial(self) -> _State:
        resource = _Resource(is_declined=bool(self._resource.declined), is_copy=self._resource.name != PAYMENT)
        return self._started({}, resource, NOTHING)

    def standings(self, state: _State) -> tuple[Standing, ...]:
        return (state.standing,)

    def step(self, state: _State, message: ToParticipant) -> tuple[_State, Vote | Acknowledgement | None]:
        submission, name = self._submission, self._resource.name
        instance, disk, resource = objects = submission.run("copying its state", lambda: copy.deepcopy(state.objects))
        if isinstance(message, PowerCut):
            return self._started(disk, resource, state.standing), None
        if isinstance(message, SendPrepare):
            method, attempt = "prepare", message.attempt
        else:
            method, attempt = "commit" if message.decision.commit else "abort", message.decision.attempt
        pair = (attempt.epoch, attempt.number)
        result = submission.run(f"{method}({pair})", lambda: getattr(instance, method)(pair))
        answer: Vote | Acknowledgement
        if method == "prepare":
            submission.require(isinstance(result, bool), result, "True or False")
            if result and not resource._held and not resource._done:
                raise Broken("votes are binding", f"{name} votes True on {attempt_name(attempt)}, but holds nothing")
            answer = (
                Vote(attempt, VoteKind.COMMIT) if result else Vote(attempt, VoteKind.ABORT, (self._resource.reason,))
            )
        else:
            answer = Acknowledgement(attempt, True, code_of(attempt) if (name, method) == (PAYMENT, "commit") else "")
        return self._state(
            objects, _standing(state.standing, resource, attempt, is_yes=method == "prepare" and result)
        ), answer

    def _started(self, disk: dict[str, Any], resource: _Resource, before: Standing) -> _State:
        kind = self._submission.find("Participant")
        instance = self._submission.run("Participant(disk, resource)", lambda: kind(disk, resource))
        return self._state((instance, disk, resource), _standing(before, resource, before.attempt, is_yes=False))

    def _state(self, objects: tuple[Any, dict[str, Any], _Resource], standing: Standing) -> _State:
        state = _State(self._submission.run("comparing its state", lambda: _frozen(objects)), standing, objects)
        self._states.add(state)
        if len(self._states) > OWN_STATES_MAX:
            raise Broken("finite state", _TOO_MANY)
        return state


def _standing(before: Standing, resource: _Resource, attempt: Attempt | None, *, is_yes: bool) -> Standing:
    """The attempt is the one that last changed the resource, or the highest that it was promised to since then."""
    held, done = resource._held, resource._done
    if (held, done) != (before.held, before.done):
        phase = "committed" if done else "prepared" if held else "aborted"
        return Standing(before.attempt if before.done else attempt, phase, held, done)
    return before._replace(attempt=max(attempt, before.attempt or attempt)) if is_yes and held else before


def _frozen(value: Any) -> Hashable:
    """Returns a value that is equal for equal states, also if they contain instances of the student's classes."""
    if isinstance(value, dict):
        return dict, frozenset((_frozen(key), _frozen(item)) for key, item in value.items())
    if isinstance(value, list | tuple):
        return type(value), tuple(map(_frozen, value))
    if isinstance(value, set | frozenset):
        return type(value), frozenset(map(_frozen, value))
    if value is None or isinstance(value, str | bytes | int | float | enum.Enum) or callable(value):
        return getattr(value, "__func__", value)
    # This is how pickle and deepcopy take any other object apart.
    _, arguments, *rest = value.__reduce_ex__(4)
    return type(value), _frozen([arguments, *(list(it) if hasattr(it, "__next__") else it for it in rest)])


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
