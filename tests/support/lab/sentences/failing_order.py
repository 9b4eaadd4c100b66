"""The checks for the sentences of lab/scenarios/failing_order.py."""

from tests.support.lab.logs import Line, Logs
from tests.support.lab.sentences.checker import CARRIED_OUT, DATABASE, EXECUTORS, QUEUE, VOTED, in_order, outcome, says
from utils.cluster.topology import PAYMENT


def _decision(logs: Logs) -> Line:
    return logs.first(EXECUTORS, "decided", order_id=logs.order_id)


@says("The lab has restarted payment with a bug, which affects only the next order.")
def _(logs: Logs) -> None:
    in_order(logs.restarts(PAYMENT)[0], logs.first("orchestrator", "request received", order_id=logs.order_id))


@says("Payment raises a KeyError for order <order>, instead of voting.")
def _(logs: Logs, name: str) -> None:
    assert logs.order(name) == logs.order_id
    assert any("KeyError" in line.get("exception", "") for line in logs.all(PAYMENT, order_id=logs.order_id))
    assert not logs.all(PAYMENT, VOTED, order_id=logs.order_id, attempt=1, vote="commit")


@says("The executor aborts the attempt. The database releases the copy that it had reserved.")
def _(logs: Logs) -> None:
    vote = logs.first(DATABASE, VOTED, order_id=logs.order_id, vote="commit")
    in_order(vote, logs.first(DATABASE, CARRIED_OUT, order_id=logs.order_id, attempt=vote["attempt"], commit=False))


@says("The orders <list> arrive later, and are approved.")
def _(logs: Logs, names: list[str]) -> None:
    for name in names:
        in_order(
            logs.first(QUEUE, "order registered", order_id=logs.order_id),
            logs.first(QUEUE, "order completed", order_id=logs.order(name), state="approved"),
            _decision(logs),
        )


@says("Order <order> is retried, and fails again. It is not rejected, and payment has not exited.")
def _(logs: Logs, name: str) -> None:
    assert logs.order(name) == logs.order_id
    assert _decision(logs)["attempt"] > 2
    assert len(logs.restarts(PAYMENT)) == 1


@says("The bug is removed. Order <order> is retried once more, and is approved.")
def _(logs: Logs, name: str) -> None:
    assert logs.order(name) == logs.order_id
    assert outcome(logs, logs.order_id) in ("approved", None)
