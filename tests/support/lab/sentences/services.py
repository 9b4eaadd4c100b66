"""The checks for the sentences of lab/scenarios/services.py, for elections and for the promises."""

from itertools import pairwise

from tests.support.lab.logs import ROLE, Line, Logs
from tests.support.lab.sentences.checker import (
    CARRIED_OUT,
    DATABASE,
    PARTICIPANTS,
    QUEUE,
    VOTED,
    committed_terms,
    in_order,
    outcome,
    says,
)
from tests.support.speed import PATIENCE
from utils.cluster.topology import CLUSTER_NODES, ORCHESTRATOR, PAYMENT, cluster_of, nodes_of
from utils.raft.io.owner import _TICK_MS
from utils.verification.events import CAUSAL_ORDER, FRAUD_DETECTION, SERVICES, Event

# Durations are rounded to 0.1 s, and a message takes time to arrive on a busy machine.
_ROUNDING_MS, _DELIVERY_MS = 60, 2_000 * PATIENCE


def response(logs: Logs, waited_ms: float, status: int) -> Line:
    line = logs.first(ORCHESTRATOR, "response sent", route="/v2/checkout", status=status)
    assert -_ROUNDING_MS <= waited_ms - line["duration_ms"] <= _DELIVERY_MS, line
    return line


def verified(logs: Logs) -> dict[str, Line]:
    lines = (line for service in SERVICES for line in logs.all(service, "event happened", order_id=logs.order_id))
    return {line["event_name"]: line for line in sorted(lines, key=lambda line: line["at_ms"])}


@says("All promises are kept: no order is lost, and the stock and the charges match the outcomes.")
def _(logs: Logs) -> None:
    assert logs.orders()
    for order_id in logs.orders():
        sold, charged = (committed_terms(logs, participant, order_id) for participant in PARTICIPANTS)
        assert sold == charged
        assert len(charged) <= 1
        assert outcome(logs, order_id) in ("approved" if charged else "rejected", None)
        assert charged or logs.all(DATABASE, CARRIED_OUT, order_id=order_id, commit=False)


# Elections


@says("<node> is killed while it leads term <n>.")
def _(logs: Logs, node: str, term: int) -> None:
    assert logs.role_before(node, logs.restarts(node)[-1]) == ("leader", term)


@says(
    "<node> loses its connection from <node>, probes that node's port, and is refused. Its election timer jumps from "
    "<n> to <n> ms."
)
def _(logs: Logs, node: str, leader: str, before_ms: int, left_ms: int) -> None:
    ticks = {"ticks_before": before_ms / _TICK_MS, "ticks_left": left_ms / _TICK_MS}
    in_order(logs.first(node, "the leader refused a probe", leader_id=leader, **ticks), logs.restarts(leader)[-1])


def _check_leaderless(logs: Logs, candidates: list[str], term: int) -> None:
    cluster = cluster_of(candidates[0])
    assert {line["node_id"] for line in logs.all(cluster, ROLE, role="candidate", term=term)} == set(candidates)
    assert not logs.all(cluster, ROLE, role="leader", term=term)


@says("<list> are candidates in term <n>, and each votes for itself. The vote is split, so this term has no leader.")
def _(logs: Logs, candidates: list[str], term: int) -> None:
    _check_leaderless(logs, candidates, term)


@says("<node> is a candidate in term <n>, but gets no majority in time, so this term has no leader.")
def _(logs: Logs, node: str, term: int) -> None:
    _check_leaderless(logs, [node], term)


@says("<node> wins term <n>, but another election follows.")
def _(logs: Logs, node: str, term: int) -> None:
    logs.first(node, ROLE, role="leader", term=term)
    logs.first(cluster_of(node), ROLE, role="candidate", term=term + 1)


@says("The election timer of <node> runs out. After a pre-vote, it is a candidate in term <n> and sends RequestVote.")
def _(logs: Logs, node: str, term: int) -> None:
    logs.first(node, ROLE, role="pre-candidate", term=term - 1, why="the election timeout elapsed")
    assert logs.role_before(node, logs.first(node, ROLE, role="candidate", term=term)) == ("pre-candidate", term - 1)


@says("<node> has its own vote and that of <list>. With <n> of 3 votes, it is the leader of term <n>.")
def _(logs: Logs, node: str, voters: list[str], votes: int, term: int) -> None:
    won = logs.first(node, ROLE, role="leader", term=term)
    assert votes == len({node, *voters})
    for voter in voters:
        # Before there is a leader, only a RequestVote or a peer that got one can bring a follower into the term.
        in_order(logs.first(voter, ROLE, role="follower", term=term), won)
        assert not logs.all(voter, ROLE, role="candidate", term=term)


# The queue and the database


@says("Payment is paused, so that no order can complete.")
def _(logs: Logs) -> None:
    (killed,) = (node for cluster in (QUEUE, DATABASE) for node in nodes_of(cluster) if logs.restarts(node))
    won = logs.first(cluster_of(killed), ROLE, role="leader")
    assert not logs.restarts(PAYMENT)
    for order_id in logs.orders():
        in_order(won, logs.first(PAYMENT, VOTED, order_id=order_id))


@says("<node> leads the queue. It accepts the orders <list>.")
def _(logs: Logs, node: str, orders: list[str]) -> None:
    assert {logs.order(start) for start in orders} == logs.orders()
    for order_id in logs.orders():
        logs.first(node, "order registered", order_id=order_id, state="pending")


@says("Payment resumes. <node> has all the orders in its log, and records that they are approved.")
def _(logs: Logs, node: str) -> None:
    assert not logs.all(node, "order registered")
    for order_id in logs.orders():
        completed = logs.first(node, "order completed", order_id=order_id, state="approved")
        in_order(logs.first(PAYMENT, VOTED, order_id=order_id), completed)


@says(
    "Two customers order the last copy. <node>, the database's primary, reserves it for order <order>, and answers "
    "order <order> with busy."
)
def _(logs: Logs, node: str, winner: str, loser: str) -> None:
    logs.first(node, VOTED, order_id=logs.order(winner), vote="commit")
    logs.first(node, VOTED, order_id=logs.order(loser), vote="busy")


@says("Payment resumes. <node> has the reservation in its log, and sells the copy to order <order>.")
def _(logs: Logs, node: str, winner: str) -> None:
    sold = logs.first(node, CARRIED_OUT, order_id=logs.order(winner), commit=True)
    reserved = logs.first(DATABASE, VOTED, **{name: sold[name] for name in ("order_id", "epoch", "attempt")})
    assert reserved["node_id"] != node
    in_order(reserved, logs.first(PAYMENT, VOTED, order_id=sold["order_id"]), sold)


@says("Order <order> is tried again. <node> votes to abort, and the order is rejected.")
def _(logs: Logs, loser: str, node: str) -> None:
    order_id = logs.order(loser)
    abort = logs.first(node, VOTED, order_id=order_id, vote="abort")
    in_order(logs.first(DATABASE, VOTED, order_id=order_id, vote="busy"), abort)
    assert outcome(logs, order_id) in ("rejected", None)


@says("<list> are killed. The queue has <n> of <n> nodes left.")
def _(logs: Logs, killed: list[str], left: int, size: int) -> None:
    assert {node for node in nodes_of(QUEUE) if logs.restarts(node)} == set(killed)
    assert (left, size) == (CLUSTER_NODES - len(killed), CLUSTER_NODES)


@says("<node> starts one pre-vote after another. No majority responds, so its term stays <n>.")
def _(logs: Logs, node: str, term: int) -> None:
    back = logs.first(QUEUE, "this node has read its log")
    in_order(logs.first(node, "this node's pre-votes get no majority", term=term), back)
    assert logs.role_before(node, back) == ("pre-candidate", term)


@says("A customer has ordered, but the queue has no leader. The request waits for <s>, and gets status <n>.")
def _(logs: Logs, waited_ms: float, status: int) -> None:
    back = logs.first(QUEUE, "this node has read its log")
    in_order(response(logs, waited_ms, status), back, logs.first(QUEUE, "order registered"))


@says("<node> restarts. Now a majority of the queue is running.")
def _(logs: Logs, node: str) -> None:
    assert logs.first(QUEUE, "this node has read its log")["node_id"] == node
    assert len([each for each in nodes_of(QUEUE) if logs.restarts(each)]) == CLUSTER_NODES // 2 + 1


@says(
    "The customer has repeated the request, and <node> accepts the order. This request waits for <s>, and gets status "
    "<n>."
)
def _(logs: Logs, node: str, waited_ms: float, status: int) -> None:
    assert len(logs.all(ORCHESTRATOR, "request received", order_id=logs.order_id)) > 1
    in_order(logs.first(node, "order registered", order_id=logs.order_id), response(logs, waited_ms, status))


# Verification


@says(
    "Fraud detection is paused. The clocks count the events of the orchestrator, transaction verification, fraud "
    "detection and suggestions."
)
def _(logs: Logs) -> None:
    assert not logs.restarts(FRAUD_DETECTION)
    in_order(verified(logs)["B"], logs.first(FRAUD_DETECTION, "request received", order_id=logs.order_id))


def _clock(line: Line) -> list[int]:
    return [line["clock"].get(host, 0) for host in (ORCHESTRATOR, *SERVICES)]


def _check_tick(logs: Logs, earlier: str, later: str, service: str, clock: list[int]) -> None:
    events = verified(logs)
    assert (earlier, later) in pairwise(events)
    ticked = _clock(events[earlier])
    ticked[1 + SERVICES.index(service)] += 1
    assert (events[later]["node_id"], _clock(events[later]), ticked) == (service, clock, clock)


@says("A customer places order <order>. Event A happens at <word>, with the clock <clock>.")
def _(logs: Logs, start: str, service: str, clock: list[int]) -> None:
    assert logs.order(start) == logs.order_id
    first, *_ = verified(logs).values()
    assert (first["event_name"], first["node_id"], _clock(first)) == ("A", service, clock)


@says("Event B follows at the same service, which ticks its own entry: <clock>.")
def _(logs: Logs, clock: list[int]) -> None:
    _check_tick(logs, "A", "B", verified(logs)["A"]["node_id"], clock)


@says("<s> later, fraud detection resumes. Event D has not happened yet, and neither have <list>.")
def _(logs: Logs, paused_ms: float, later: list[str]) -> None:
    assert later == list(CAUSAL_ORDER[CAUSAL_ORDER.index(Event.D) + 1 :])
    events, resumed = verified(logs), logs.first(FRAUD_DETECTION, "request received", order_id=logs.order_id)
    assert -_ROUNDING_MS <= resumed["at_ms"] - events["B"]["at_ms"] - paused_ms <= _DELIVERY_MS
    for name in ("D", *later):
        in_order(resumed, events[name])


@says("Event <word> has waited for <word>. <word> merges the clock <clock>, and ticks its own entry: <clock>.")
def _(logs: Logs, later: str, earlier: str, service: str, *clocks: list[int]) -> None:
    assert _clock(verified(logs)[earlier]) == clocks[0]
    _check_tick(logs, earlier, later, service, clocks[1])


@says(
    "The orchestrator broadcasts the final clock <clock>. No service's own clock is ahead of it, and each deletes the "
    "order."
)
def _(logs: Logs, clock: list[int]) -> None:
    events = verified(logs)
    assert clock == [max(counts) for counts in zip(*map(_clock, events.values()), strict=True)]
    for service in SERVICES:
        confirmed = logs.first(
            ORCHESTRATOR, "a service confirmed the final clock", order_id=logs.order_id, peer=service
        )
        in_order(events["F"], confirmed)
