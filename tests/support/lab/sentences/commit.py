"""The checks for the sentences of lab/scenarios/commit.py."""

from tests.support.lab.logs import ROLE, Line, Logs
from tests.support.lab.sentences.checker import (
    CARRIED_OUT,
    EXECUTORS,
    PARTICIPANTS,
    QUEUE,
    VOTED,
    committed_terms,
    in_order,
    outcome,
    says,
)
from utils.cluster.topology import PAYMENT


def first_attempt(logs: Logs) -> tuple[str, int, Line]:
    """Returns the coordinator and the term of the order's first attempt, and the line of the next election's winner."""
    term = logs.first(PAYMENT, VOTED, order_id=logs.order_id)["epoch"]
    successor = next(line for line in logs.all(EXECUTORS, ROLE, role="leader") if line["term"] > term)
    return logs.first(EXECUTORS, "leading", epoch=term)["node_id"], term, successor


@says(
    "To set a crash point, the lab has restarted <node> and made it the leader again. That has raised the term from "
    "<n> to <n>."
)
def _(logs: Logs, node: str, before: int, term: int) -> None:
    in_order(
        logs.first(node, "this node has read its log", term=before), logs.first(node, ROLE, role="leader", term=term)
    )


@says("<node> leads the executors in term <n>. It sends Prepare for order <order> to the database and payment.")
def _(logs: Logs, node: str, term: int, start: str) -> None:
    assert logs.order(start) == logs.order_id
    for participant in PARTICIPANTS:
        in_order(
            logs.first(node, "leading", epoch=term), logs.first(participant, VOTED, order_id=logs.order_id, epoch=term)
        )


@says("Both participants vote to commit the attempt of term <n>.")
def _(logs: Logs, term: int) -> None:
    for participant in PARTICIPANTS:
        logs.first(participant, VOTED, order_id=logs.order_id, epoch=term, vote="commit")


def _check_crash(logs: Logs, node: str) -> int:
    """Returns the term in which `node` led the order's first attempt until it crashed."""
    coordinator, term, _ = first_attempt(logs)
    restart = logs.restarts(node)[-1]
    in_order(logs.first(PAYMENT, VOTED, order_id=logs.order_id), restart)
    assert (node, logs.role_before(node, restart)) == (coordinator, ("leader", term))
    return term


def _check_undecided(logs: Logs, node: str) -> tuple[int, Line]:
    """Returns the term of the order's first attempt, and the line of the next election's winner."""
    coordinator, term, successor = first_attempt(logs)
    assert node == coordinator
    assert not logs.all(EXECUTORS, "decided", order_id=logs.order_id, epoch=term)
    for participant in PARTICIPANTS:
        assert term not in committed_terms(logs, participant, logs.order_id)
        in_order(successor, logs.first(participant, CARRIED_OUT, order_id=logs.order_id, commit=True))
    return term, successor


@says("<node> crashes before it has recorded a decision. Both participants are in doubt.")
def _(logs: Logs, node: str) -> None:
    _check_crash(logs, node)
    _check_undecided(logs, node)


@says("<node> records the decision to commit in the executors' log, and crashes before it sends Decide.")
def _(logs: Logs, node: str) -> None:
    term = _check_crash(logs, node)
    for participant in PARTICIPANTS:
        carried_out = logs.first(participant, CARRIED_OUT, order_id=logs.order_id, epoch=term, commit=True)
        in_order(first_attempt(logs)[2], carried_out)


@says("<node> finds the decision of term <n> in its log. It sends Decide, and asks for no new votes.")
def _(logs: Logs, node: str, term: int) -> None:
    assert any(line["epoch"] > term and line["unfinished"] for line in logs.all(node, "leading"))
    for participant in PARTICIPANTS:
        assert {line["epoch"] for line in logs.all(participant, VOTED, order_id=logs.order_id)} == {term}
        assert committed_terms(logs, participant, logs.order_id) == {term}


@says(
    "<node> has no decision for the order in its log. It makes a new attempt in term <n>, and both participants vote "
    "to commit again."
)
def _(logs: Logs, node: str, term: int) -> None:
    logs.first(node, "leading", epoch=term)
    assert term > first_attempt(logs)[1]
    for participant in PARTICIPANTS:
        logs.first(participant, VOTED, order_id=logs.order_id, epoch=term, vote="commit")


@says("<node> records the decision to commit the attempt of term <n>.")
def _(logs: Logs, node: str, term: int) -> None:
    logs.first(node, "decided", order_id=logs.order_id, epoch=term, commit=True)


@says("Both participants have committed the attempt of <word> <n>, and no other. The order is approved.")
def _(logs: Logs, word: str, term: int) -> None:
    assert word == logs.term_word()
    for participant in PARTICIPANTS:
        assert committed_terms(logs, participant, logs.order_id) == {term}
    assert outcome(logs, logs.order_id) in ("approved", None)


@says("<node> is paused before it has recorded a decision. It still believes it leads.")
def _(logs: Logs, node: str) -> None:
    term, _ = _check_undecided(logs, node)
    decided = logs.first(EXECUTORS, "decided", order_id=logs.order_id)
    assert logs.role_before(node, decided) == ("leader", term)
    in_order(logs.restarts(node)[-1], logs.first(node, "leading", epoch=term))


@says("<node> resumes, learns of term <n>, and is a follower.")
def _(logs: Logs, node: str, term: int) -> None:
    follows = logs.first(node, ROLE, role="follower", term=term)
    in_order(logs.first(EXECUTORS, "decided", order_id=logs.order_id), follows)


@says("<node> has caught up. It could not record a decision in term <n>, so it never sent Decide.")
def _(logs: Logs, node: str, term: int) -> None:
    assert _check_undecided(logs, node)[0] == term
    assert any(line["term"] > term and line["leader_id"] for line in logs.all(node, ROLE))


@says("<node> is partitioned from all other processes, before it has recorded a decision.")
def _(logs: Logs, node: str) -> None:
    term, _ = _check_undecided(logs, node)
    # It runs, because it logs, but it learns of no later term until the others have decided.
    decided = logs.first(EXECUTORS, "decided", order_id=logs.order_id)
    in_order(logs.restarts(node)[-1], logs.first(node, "leading", epoch=term))
    assert logs.role_before(node, decided)[1] == term


@says("<node> appends entry <n> in term <n>. No follower receives it, so it cannot be committed.")
def _(logs: Logs, node: str, index: int, term: int) -> None:
    assert first_attempt(logs)[:2] == (node, term)
    replaced = logs.all(node, "the leader replaced entries of this node")[-1]
    assert replaced["first"] <= index == replaced["last"]


@says("<node> hears from no majority, and steps down in term <n>.")
def _(logs: Logs, node: str, term: int) -> None:
    logs.first(node, ROLE, role="follower", term=term, why="a majority did not respond")


@says("The partition ends. Entry <n> of <node> conflicts with the new leader's log, and is replaced.")
def _(logs: Logs, index: int, node: str) -> None:
    replaced = logs.all(node, "the leader replaced entries of this node")[-1]
    assert replaced["first"] <= index <= replaced["last"]
    in_order(logs.first(EXECUTORS, "decided", order_id=logs.order_id), replaced)


@says("<node> has decided to commit order <order> in <word> <n>. Payment receives Decide.")
def _(logs: Logs, node: str, start: str, word: str, term: int) -> None:
    assert word == logs.term_word()
    attempt = {"order_id": logs.order(start), "epoch": term, "commit": True}
    logs.first(node, "decided", **attempt)
    logs.first(PAYMENT, CARRIED_OUT, **attempt)


@says("Payment commits, and crashes before its acknowledgement leaves.")
def _(logs: Logs) -> None:
    restart = logs.restarts(PAYMENT)[-1]
    in_order(logs.first(PAYMENT, CARRIED_OUT, order_id=logs.order_id, commit=True), restart)
    assert all(line["at_ms"] > restart["at_ms"] for line in logs.all(QUEUE, "order completed", order_id=logs.order_id))


@says("<node> has no acknowledgement from payment, and repeats Decide.")
def _(logs: Logs, node: str) -> None:
    logs.first(node, "a step failed", step="SendDecision", participant="payment", order_id=logs.order_id)


@says("Payment has restarted. It receives the same Decide a second time, and acknowledges it.")
def _(logs: Logs) -> None:
    first, second, *_ = logs.all(PAYMENT, CARRIED_OUT, order_id=logs.order_id, commit=True)
    in_order(first, logs.restarts(PAYMENT)[-1], second)
    assert (first["epoch"], first["attempt"]) == (second["epoch"], second["attempt"])
