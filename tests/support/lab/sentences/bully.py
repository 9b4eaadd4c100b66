"""The checks for the sentences of lab/scenarios/bully.py."""

from bookstore.launcher.system import BULLY_EXECUTORS
from tests.support.lab.logs import Line, Logs
from tests.support.lab.sentences.checker import EXECUTORS, PARTICIPANTS, committed_terms, in_order, outcome, says
from tests.support.speed import PATIENCE
from utils.cluster.topology import nodes_of

NODES = list(nodes_of(EXECUTORS, BULLY_EXECUTORS))
CHANGED, READY, ARRIVED = "leader changed", "this node leads and is ready", "an election message arrived"
# A busy machine can stop a node for this long between its timeout and its log line.
_PREEMPTED_MS = 50 * PATIENCE


def _before_the_restart(logs: Logs, node: str, event: str, **fields: object) -> list[Line]:
    back = logs.first(NODES[-1], CHANGED, role="leader")
    return [line for line in logs.all(node, event, **fields) if line["at_ms"] < back["at_ms"]]


def _check_election(logs: Logs, node: str, higher: list[str]) -> Line:
    assert higher == NODES[NODES.index(node) + 1 :]
    began = _before_the_restart(logs, node, CHANGED, role="candidate")[0]
    for peer in higher[:-1]:
        in_order(began, logs.first(peer, ARRIVED, kind="ELECTION", sender=node))
    return began


@says("<node> has the highest number, so it leads. It is killed in epoch <n>.")
def _(logs: Logs, node: str, epoch: int) -> None:
    last = logs.before_the_run().all(EXECUTORS, READY)[-1]
    assert (last["node_id"], last["epoch"]) == (node, epoch)
    assert [line["node_id"] for line in logs.all(EXECUTORS, "serving")] == [node] == NODES[-1:]


@says("<node> is the first to miss its leader. It sends Election to every higher node: <list>.")
def _(logs: Logs, node: str, higher: list[str]) -> None:
    began = _check_election(logs, node, higher)
    assert began["at_ms"] - logs.first(EXECUTORS, CHANGED, role="candidate")["at_ms"] <= _PREEMPTED_MS
    for election in logs.all(node, ARRIVED, kind="ELECTION"):
        in_order(began, election)


@says("<node> starts an election too. It sends Election to every higher node: <list>.")
def _(logs: Logs, node: str, higher: list[str]) -> None:
    _check_election(logs, node, higher)
    assert {line["node_id"] for line in logs.all(EXECUTORS, CHANGED, role="candidate")} > {node}


@says("<node> gets an Answer from <node>, so it waits for an announcement.")
def _(logs: Logs, node: str, higher: str) -> None:
    answer = logs.first(node, ARRIVED, kind="ANSWER", sender=higher)
    in_order(
        logs.first(higher, ARRIVED, kind="ELECTION", sender=node), answer, logs.first(node, CHANGED, role="follower")
    )


@says("<node> gets no Answer in time. It makes itself the leader, and announces that with Coordinator.")
def _(logs: Logs, node: str) -> None:
    assert not _before_the_restart(logs, node, ARRIVED, kind="ANSWER")
    won = logs.first(node, CHANGED, role="leader")
    for lower in NODES[: NODES.index(node)]:
        in_order(
            logs.first(node, CHANGED, role="candidate"),
            won,
            logs.first(lower, ARRIVED, kind="COORDINATOR", sender=node),
        )


@says("<list> receive the announcement, and follow <node>.")
def _(logs: Logs, followers: list[str], leader: str) -> None:
    for node in followers:
        announced = logs.first(node, ARRIVED, kind="COORDINATOR", sender=leader)
        in_order(announced, logs.first(node, CHANGED, role="follower", leader_id=leader))


@says("Before it decides anything, <node> raises the epoch in the database to <n>.")
def _(logs: Logs, node: str, epoch: int) -> None:
    raised = logs.first(node, READY, epoch=epoch)
    in_order(logs.first(node, CHANGED, role="leader"), raised, *logs.all(node, "decided"))


@says("<node> decides to commit order <order> in epoch <n>, and the order is approved.")
def _(logs: Logs, node: str, start: str, epoch: int) -> None:
    order_id = logs.order(start)
    logs.first(node, "decided", order_id=order_id, epoch=epoch, commit=True)
    for participant in PARTICIPANTS:
        assert committed_terms(logs, participant, order_id) == {epoch}
    assert outcome(logs, order_id) in ("approved", None)


@says("<node> restarts. No node is higher, so it makes itself the leader immediately, and sends Coordinator.")
def _(logs: Logs, node: str) -> None:
    logs.first(node, "serving")
    first = logs.first(node, CHANGED)
    assert (node, first["role"]) == (NODES[-1], "leader")
    in_order(first, logs.all(NODES[-2], ARRIVED, kind="COORDINATOR", sender=node)[-1])


@says("<node> has not failed, but it gives up the leadership and follows <node>.")
def _(logs: Logs, node: str, leader: str) -> None:
    assert not logs.all(node, "serving")
    led = _before_the_restart(logs, node, CHANGED)[-1]
    assert led["role"] == "leader"
    in_order(led, logs.all(node, CHANGED, role="follower", leader_id=leader)[-1])
