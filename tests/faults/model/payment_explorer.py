"""Explores one order at two payment nodes that both believe that they lead (payment_nodes.py).

Two successive coordinators make one attempt each. Every request that was ever sent can reach either node at any later
time, any number of times, and its response may be lost.
"""

import contextlib
from collections.abc import Iterator
from typing import Any, NamedTuple

from payment.simulated_gateway import SimulatedGateway
from tests.faults.model.explorer import CounterExample, Explored
from tests.faults.model.invariants import Fault
from tests.faults.model.payment_nodes import (
    IN_DOUBT,
    NAMES,
    NEW,
    NO_RESPONSE,
    OLD,
    READ,
    REFUND,
    REFUSED,
    Cluster,
    Nodes,
    Replication,
    Request,
)
from tests.support.two_phase_commit.builders import attempt
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import DecisionLog, RecordDecision, resolve
from utils.two_phase_commit.messages import Attempt, Decision, ResolutionKind, VoteKind

VOTE_STANDS = "a vote is never lost or changed"
CAPTURED_ONCE = "an order is captured once, and only after a commit decision"
REFUNDED_ONCE = "a captured order can be refunded, once"
READS_ARE_CURRENT = "a read shows everything that was acknowledged"
SETTLES = "the leader can settle every decided order"

_OLD_GATEWAY = SimulatedGateway("old seed", 1.0, 1.0)
# The nodes' settings differ, as during a rollout.
PAYMENT_SCENARIOS = {
    "payment-two-leaders": (_OLD_GATEWAY, SimulatedGateway("new seed", 1.0, 1.0)),
    "payment-new-declines": (_OLD_GATEWAY, SimulatedGateway("new seed", 0.0, 0.0)),
}
# Each mutant breaks the named guarantee in the first scenario.
PAYMENT_MUTANTS = {
    "responds_before_replication": (Replication(waits_for_majority=False), VOTE_STANDS),
    "two_independent_journals": (Replication(shares_the_log=False, fences_writes=False), VOTE_STANDS),
    "deposed_leader_still_writes": (Replication(fences_writes=False), VOTE_STANDS),
    "deposed_leader_still_reads": (Replication(fences_reads=False), READS_ARE_CURRENT),
    "each_node_uses_its_own_seed": (Replication(logs_the_gateway=False), CAPTURED_ONCE),
}
RAFT = Replication()


class State(NamedTuple):
    cluster: Cluster = Cluster()
    epoch: int = 1
    decision: Decision | None = None
    # What the coordinators have been told.
    votes: frozenset[tuple[Attempt, VoteKind]] = frozenset()
    confirmation_code: str = ""
    refund_code: str = ""


Move = tuple[str, State, Fault | None]


def explore_payment(scenario: str, replication: Replication = RAFT) -> Explored:
    """Stops at the first violation, which has a shortest trace."""
    traces: dict[State, tuple[str, ...]] = {State(): ()}
    states, steps = list(traces), 0
    with contextlib.closing(Nodes(PAYMENT_SCENARIOS[scenario], replication)) as nodes:
        for state in states:
            for what, after, fault in (*_events(state, replication), *_deliveries(nodes, state)):
                steps += 1
                if fault is not None:
                    example = CounterExample(fault, (*traces[state], what))
                    return Explored(len(states), steps, len(traces[state]), False, example)
                if after not in traces:
                    traces[after] = (*traces[state], what)
                    states.append(after)
        unsettled = next((state for state in states if not _settles(nodes, state)), None)
    stuck = None if unsettled is None else CounterExample(Fault(SETTLES, "it cannot"), traces[unsettled])
    return Explored(len(states), steps, len(traces[states[-1]]), stuck is None, stuck)


def _events(state: State, replication: Replication) -> Iterator[Move]:
    cluster, current = state.cluster, attempt(epoch=state.epoch)
    if cluster.leader == OLD:
        yield "the new node takes over", state._replace(cluster=cluster._replace(leader=NEW)), None
        if not replication.waits_for_majority:
            copied = Cluster((cluster.journals[OLD], cluster.journals[OLD]))
            yield "the new node catches up", state._replace(cluster=copied), None
    if state.epoch == 1:
        yield "a new coordinator takes over", state._replace(epoch=2), None
    if state.decision is None:
        # The database may always vote to abort.
        yield f"the log records REJECT {_name(current)}", state._replace(decision=Decision(current, False)), None
        if (current, VoteKind.COMMIT) in state.votes:
            yield f"the log records COMMIT {_name(current)}", state._replace(decision=Decision(current, True)), None


def _deliveries(nodes: Nodes, state: State) -> Iterator[Move]:
    # A coordinator that finds a decision prepares nothing, and any earlier attempt may have been abandoned.
    last = state.epoch if state.decision is None else state.decision.attempt.epoch
    attempts = [attempt(epoch=epoch) for epoch in range(1, last + 1)]
    sent: list[Request] = [*attempts, *(Decision(one, False) for one in attempts[:-1]), READ]
    sent += [state.decision] if state.decision is not None else []
    sent += [REFUND] if state.confirmation_code else []
    for node in range(state.cluster.leader + 1):
        resolved = list(_resolved(nodes, state, node))
        for how, requests in (("gets", sent), ("is in doubt, and resolves to", resolved)):
            for request in requests:
                cluster, response = nodes.handle(state.cluster, node, request)
                what, after = f"{NAMES[node]} {how} {_name(request)}   -> {response}", state._replace(cluster=cluster)
                yield f"{what} (lost)", after, None
                if response != NO_RESPONSE:
                    yield what, *_observe(after, request, response)


def _resolved(nodes: Nodes, state: State, node: int) -> Iterator[Decision]:
    log = DecisionLog()
    if state.decision is not None:
        log.record(RecordDecision(OrderDecision(state.decision.attempt, 1, state.decision.commit)))
    for held in nodes.handle(state.cluster, node, IN_DOUBT)[1]:
        if (kind := resolve(held, epoch=state.epoch, log=log, was_abandoned=False).kind) != ResolutionKind.UNDECIDED:
            yield Decision(held, kind is ResolutionKind.COMMITTED)


def _observe(state: State, request: Request, response: Any) -> tuple[State, Fault | None]:
    """Checks a response against all earlier ones, and remembers it."""
    if isinstance(request, Attempt):
        if response not in (VoteKind.COMMIT, VoteKind.ABORT):
            return state, None
        holds = all(kind is response for voted, kind in state.votes if voted == request)
        return state._replace(votes=state.votes | {(request, response)}), _unless(holds, VOTE_STANDS)
    if isinstance(request, Decision):
        if response == REFUSED or not request.commit:
            return state, _unless(response != REFUSED, VOTE_STANDS)
        holds = state.confirmation_code in ("", response)
        return state._replace(confirmation_code=response), _unless(holds, CAPTURED_ONCE)
    if request == REFUND:
        holds = response != REFUSED and state.refund_code in ("", response)
        return state._replace(refund_code=response), _unless(holds, REFUNDED_ONCE)
    is_captured = response in ("captured", "refunded")
    if is_captured and (state.decision is None or not state.decision.commit):
        return state, _unless(False, CAPTURED_ONCE)
    holds = (is_captured or not state.confirmation_code) and (response == "refunded" or not state.refund_code)
    return state, _unless(holds, READS_ARE_CURRENT)


def _settles(nodes: Nodes, state: State) -> bool:
    if state.decision is None:
        return True
    leader = state.cluster.leader
    cluster, _ = nodes.handle(state.cluster, leader, state.decision)
    is_captured = nodes.handle(cluster, leader, READ)[1] in ("captured", "refunded")
    return is_captured == state.decision.commit and not nodes.handle(cluster, leader, IN_DOUBT)[1]


def _unless(holds: bool, guarantee: str) -> Fault | None:
    return None if holds else Fault(guarantee, "the last response contradicts what happened before")


def _name(request: Request) -> str:
    if isinstance(request, Decision):
        return f"{'Commit' if request.commit else 'Abort'} of {_name(request.attempt)}"
    return f"attempt {request.epoch}" if isinstance(request, Attempt) else request
