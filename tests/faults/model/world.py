"""The global state (all nodes, the network and the log), and the transitions from one state to the next.

The network is a set of messages, and delivering a message does not remove it. This models loss (a message is never
delivered), duplication (it is delivered again) and reordering (the explorer picks any message next). A leader may stop
at any moment, and a deposed leader may run indefinitely.

The executors' log models Raft's guarantee that a leader's proposal is either committed before any later leader's no-op
or never committed. In the model, electing the next leader plays the role of that no-op.

Node states and messages are interned, so a world state is just a few small integers and each node transition is
computed only once. This makes it feasible to explore millions of states.
"""

import functools
import itertools
from collections import defaultdict
from collections.abc import Hashable, Iterator
from typing import Any

from tests.faults.model.customer import check_customers
from tests.faults.model.invariants import Fault, check_world
from tests.faults.model.messages import (
    DATABASE,
    EPOCHS,
    HEALED_EPOCH,
    PARTICIPANTS,
    PAYMENT,
    Ask,
    Cancel,
    HandOut,
    LostDisk,
    Message,
    PowerCut,
    Silence,
    Standing,
    Unanswered,
    Unknown,
)
from tests.faults.model.nodes import Dead, Leader, Nodes, addressee
from tests.faults.model.parts import Parts
from tests.faults.model.rules import Rule
from tests.faults.model.scenario import Scenario
from tests.faults.model.state import PLACES, Numbers, State, Step, bits_of
from tests.faults.model.trace import line
from utils.two_phase_commit.actions import (
    Complete,
    RecordAsFinished,
    TryAgain,
)

# The result of delivering a message: the node's next state, the messages sent, and the violation, if any.
_Outcome = tuple[int, int, Fault | None]


class World:
    nodes_type: type[Nodes] = Nodes

    def __init__(
        self,
        scenario: Scenario,
        parts: Parts,
        without: frozenset[Rule] = frozenset(),
        *,
        only_guarantees: bool = False,
    ) -> None:
        """With `only_guarantees`, only violated guarantees are reported, and auxiliary invariants are not checked."""
        self.scenario = scenario
        self._only_guarantees = only_guarantees
        self._parts = parts
        self._nodes = self.nodes_type(scenario, parts, without, only_guarantees=only_guarantees)
        self._without = without
        self._order_ids = scenario.order_ids
        self._messages = Numbers()
        self._addressees: list[str | int] = []
        self._states: dict[str | int, Numbers] = {name: Numbers() for name in ("log", "queue", "leader", *PARTICIPANTS)}
        self._outcomes: dict[tuple[str | int, int, int], _Outcome] = {}
        self._checked: dict[tuple[int, int, int, int, int], Fault | None] = {}
        # For each state of a leader, the messages that are known to have no effect on it.
        self._ignored: defaultdict[int, int] = defaultdict(int)
        # Without ANSWER_AFTER_STORED, the customer learns a result as soon as a leader sends it to the queue.
        self._early_answers = 0
        # These methods depend only on interned states, and are called for nearly every state of the world.
        self._standings = functools.cache(self._standings_anew)
        self._is_finished = functools.cache(self._is_finished_anew)
        self._reads_the_log = functools.cache(self._reads_the_log_anew)
        self._applied = functools.cache(self._applied_anew)

    # Methods that build and inspect states.

    def initial(self) -> State:
        messages: list[Message] = [HandOut(order_id) for order_id in self._order_ids]
        if self.scenario.has_cancellation:
            messages += map(Cancel, self._order_ids)
        for participant in PARTICIPANTS:
            if self.scenario.has_power_cuts:
                messages.append(PowerCut(participant))
            if self.scenario.has_lost_disk:
                messages.append(LostDisk(participant))
        log = self._parts.log.initial()
        return State(
            self._states["log"].number(log),
            self._states["queue"].number((None,) * len(self._order_ids)),
            self._states[DATABASE].number(self._parts.participants[DATABASE].initial()),
            self._states[PAYMENT].number(self._parts.participants[PAYMENT].initial()),
            (self.new_leader(EPOCHS[0], log),),
            self._bits(messages),
        )

    def healed(self, state: State) -> State:
        """Returns `state` with a new leader, and with all delayed messages dropped. The other nodes are unchanged."""
        leader = self.new_leader(HEALED_EPOCH, self._applied_by_new_leader(state))
        messages = self._bits([HandOut(order_id) for order_id in self._order_ids])
        return state._replace(leaders=(leader,), messages=messages)

    def is_complete(self, state: State) -> bool:
        """Returns whether every order has a result, is fully acknowledged, and holds no resources."""
        return (
            None not in self._states["queue"].values[state.queue]
            and all(self._is_finished(state.log, order_id) for order_id in self._order_ids)
            and not any(it.held for name in PARTICIPANTS for it in self._standings(name, state.nodes[PLACES[name]]))
        )

    def check(self, state: State) -> Fault | None:
        """Returns the guarantee or auxiliary invariant that this state violates, if any."""
        key = (state.log, state.queue, state.database, state.payment, state.messages & self._early_answers)
        if key not in self._checked:
            early = (self._messages.values[number] for number in bits_of(key[-1]))
            log = self._states["log"].values[state.log]
            copies, order_ids, has_lost_disk = self.scenario.copies, self._order_ids, self.scenario.has_lost_disk
            decisions = {order_id: self._parts.log.decision(log, order_id) for order_id in order_ids}
            results = dict(zip(order_ids, self._states["queue"].values[state.queue], strict=True))
            standings = {
                name: dict(zip(order_ids, self._standings(name, state.nodes[PLACES[name]]), strict=True))
                for name in PARTICIPANTS
            }
            # The customer's view comes first, so that no other violation can hide one of its own.
            seen = None if has_lost_disk else check_customers(copies, decisions, results, standings, early)
            self._checked[key] = seen or check_world(
                copies,
                decisions,
                {order_id for order_id in order_ids if self._is_finished(state.log, order_id)},
                results,
                standings,
                has_lost_disk=has_lost_disk,
                only_guarantees=self._only_guarantees,
            )
        return self._checked[key]

    def outside(self, state: State) -> tuple[Hashable, ...]:
        """Returns the externally visible part of a state: everything except the leaders and the messages."""
        numbers = {"log": state.log, "queue": state.queue, DATABASE: state.database, PAYMENT: state.payment}
        return tuple(self._states[name].values[number] for name, number in numbers.items())

    # Methods that generate steps.

    def steps(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        """Yields every step that changes the state or causes a violation."""
        yield from self.election_steps(state)
        log, queue, database, payment, leaders, messages = state
        nodes = state.nodes
        answers_early = Rule.ONLY_A_READY_LEADER_ANSWERS in self._without
        ignored = 0 if answers_early else -1
        for leader in leaders:
            ignored &= self._ignored[leader]
        remaining = messages & ~ignored
        while remaining:
            bit = remaining & -remaining
            remaining ^= bit
            message = bit.bit_length() - 1
            reader = self._addressees[message]
            if reader not in PLACES:
                yield from self._steps_of_leaders(state, message, reader)
                if answers_early and reader == "leaders":
                    yield from self._answer_before_ready(state, message)
            elif reader == "log":
                if self.may_commit(state, message):
                    number, sent, fault = self.outcome("log", log, message)
                    after = State(number, queue, database, payment, self.after_commit(state, number), messages | sent)
                    if after != state or fault is not None:
                        yield Step(reader, message), after, fault
            else:
                assert isinstance(reader, str)
                place = PLACES[reader]
                number, sent, fault = self.outcome(reader, nodes[place], message)
                if number != nodes[place] or sent & ~messages or fault is not None:
                    fields = [*nodes, leaders, messages | sent]
                    fields[place] = number
                    yield Step(reader, message), State._make(fields), fault
        yield from self.catch_up(state)

    def healed_steps(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        """Yields the steps that are possible after all faults have healed, when no request times out any more."""
        prompt: list[tuple[Step, State, Fault | None]] = []
        patient: list[tuple[Step, State, Fault | None]] = []
        for step, after, fault in self.steps(state):
            message = self._messages.values[step.message]
            if not isinstance(message, Silence | Unanswered | Unknown | PowerCut):
                (patient if isinstance(message, HandOut | TryAgain) else prompt).append((step, after, fault))
        yield from prompt
        yield from patient

    def describe(self, step: Step, before: State, after: State) -> str:
        """Formats a step as one line of a trace."""
        sent = after.messages & ~before.messages
        return line(
            step.actor,
            None if step.message < 0 else self._messages.values[step.message],
            [self._messages.values[number] for number in bits_of(sent)],
        )

    def after_commit(self, state: State, log: int) -> tuple[int, ...]:
        """Returns the leaders' states after a commit. The current leader applies the entry immediately.

        Its coordinator still waits for the log's response, which arrives as a separate message.
        """
        return (*state.leaders[:-1], self._applied(state.leaders[-1], log))

    def election_steps(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        if self.may_elect(state):
            epoch = EPOCHS[len(state.leaders)]
            leader = self.new_leader(epoch, self._applied_by_new_leader(state))
            for deposed in self._deposed(state.leaders):
                yield Step("elect", -1), state._replace(leaders=(*deposed, leader)), None

    def _deposed(self, leaders: tuple[int, ...]) -> Iterator[tuple[int, ...]]:
        """Yields every subset of the deposed leaders that may keep running. A subset has at most `deposed_max`."""
        dead = self._states["leader"].number(Dead())
        places = range(len(leaders))
        for living in itertools.combinations(places, min(len(leaders), self.scenario.deposed_max)):
            yield tuple(leaders[at] if at in living else dead for at in places)

    def may_elect(self, state: State) -> bool:
        leader: Leader = self._states["leader"].values[state.leaders[-1]]
        return len(state.leaders) < self.scenario.leaders and leader.epoch != HEALED_EPOCH

    def catch_up(self, state: State) -> Iterator[tuple[Step, State, Fault | None]]:
        """Yields the steps in which a deposed leader applies the log, as any follower does."""
        for at, leader in enumerate(state.leaders[:-1]):
            if isinstance(self._states["leader"].values[leader], Dead):
                continue
            applied = self._applied(leader, state.log)
            if applied != leader and self._reads_the_log(leader):
                leaders = (*state.leaders[:at], applied, *state.leaders[at + 1 :])
                yield Step(EPOCHS[at], -1), State(*state[:4], leaders, state.messages), None

    def _reads_the_log_anew(self, leader: int) -> bool:
        """Returns whether the leader's copy of the log still lacks a decision for some order.

        Once a leader knows every decision, applying more of the log cannot change its behaviour.
        """
        value: Leader = self._states["leader"].values[leader]
        return any(self._parts.log.decision(value.log, order_id) is None for order_id in self._order_ids)

    def _steps_of_leaders(
        self, state: State, message: int, reader: str | int
    ) -> Iterator[tuple[Step, State, Fault | None]]:
        for at, leader in enumerate(state.leaders):
            epoch = self._states["leader"].values[leader].epoch
            is_addressed = reader in ("leaders", epoch)
            number, sent, fault = self.outcome("leader", leader, message) if is_addressed else (leader, 0, None)
            if number != leader or sent & ~state.messages or fault is not None:
                leaders = (*state.leaders[:at], number, *state.leaders[at + 1 :])
                yield Step(epoch, message), State(*state[:4], leaders, state.messages | sent), fault
            elif not sent:
                self._ignored[leader] |= 1 << message

    def _answer_before_ready(self, state: State, message: int) -> Iterator[tuple[Step, State, Fault | None]]:
        """Yields the step in which a new leader answers an inquiry too early, before its no-op entry is committed."""
        ask = self._messages.values[message]
        if isinstance(ask, Ask) and self.may_elect(state):
            epoch = EPOCHS[len(state.leaders)]
            leader = self._nodes.new_leader(epoch, self._states["log"].values[state.log])
            if sent := self._bits(self._nodes.answer(leader, ask)) & ~state.messages:
                yield Step(epoch, message), state._replace(messages=state.messages | sent), None

    # Interned states and messages.

    def outcome(self, actor: str, state: int, message: int) -> _Outcome:
        key = (actor, state, message)
        if (outcome := self._outcomes.get(key)) is None:
            after, sent, fault = self._nodes.outcome(
                actor, self._states[actor].values[state], self._messages.values[message]
            )
            outcome = self._outcomes[key] = (self._states[actor].number(after), self._bits(sent), fault)
        return outcome

    def message(self, number: int) -> Message:
        content: Message = self._messages.values[number]
        return content

    def addressee(self, message: int) -> str | int:
        return self._addressees[message]

    def leader(self, number: int) -> Leader | Dead:
        leader: Leader | Dead = self._states["leader"].values[number]
        return leader

    def standing(self, name: str, state: State, order_id: str) -> Standing:
        return self._standings(name, state.nodes[PLACES[name]])[self._order_ids.index(order_id)]

    def new_leader(self, epoch: int, log: Any) -> int:
        return self._states["leader"].number(self._nodes.new_leader(epoch, log))

    def _applied_by_new_leader(self, state: State) -> Any:
        if Rule.LEADER_APPLIES_ITS_LOG in self._without:
            return self._parts.log.initial()
        return self._states["log"].values[state.log]

    def _applied_anew(self, leader: int, log: int) -> int:
        value: Leader = self._states["leader"].values[leader]
        return self._states["leader"].number(value._replace(log=self._states["log"].values[log]))

    def _is_finished_anew(self, log: int, order_id: str) -> bool:
        is_finished: bool = self._parts.log.is_finished(self._states["log"].values[log], order_id)
        return is_finished

    def may_commit(self, state: State, message: int) -> bool:
        content = self._messages.values[message]
        if isinstance(content, RecordAsFinished) or Rule.PROPOSAL_ENDS_WITH_ITS_TERM in self._without:
            return True
        leader: Leader = self._states["leader"].values[state.leaders[-1]]
        epoch: int = content.decision.attempt.epoch
        return epoch == leader.epoch

    def _bits(self, messages: list[Message]) -> int:
        bits = 0
        for message in messages:
            number = self._messages.number(message)
            if number == len(self._addressees):
                self._addressees.append(addressee(message))
                if isinstance(message, Complete) and Rule.ANSWER_AFTER_STORED in self._without:
                    self._early_answers |= 1 << number
            bits |= 1 << number
        return bits

    def _standings_anew(self, name: str, node: int) -> tuple[Standing, ...]:
        standings: tuple[Standing, ...] = self._parts.participants[name].standings(self._states[name].values[node])
        return standings
