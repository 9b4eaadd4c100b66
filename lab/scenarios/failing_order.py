"""The experiment in which a bug makes one order fail, while the others pass."""

from typing import Final

from lab.faults.fault import FaultKind
from lab.scenarios.events import happened, received, sent
from lab.scenarios.run import Run, listed
from utils.cluster.topology import PAYMENT

_LATER_ORDERS: Final = 2


async def failing_order(run: Run) -> None:
    began = await run.inject(FaultKind.BUG, PAYMENT)
    run.tell("The lab has restarted payment with a bug, which affects only the next order.", began)
    purchase = await run.customers.order()
    await run.accepted(purchase)
    run.order_id = purchase.order_id
    raised = await run.expect("payment to raise an exception", happened("raised", PAYMENT), after=began)
    run.require("the bug to affect the lab's order", raised["fields"]["order_id"] == run.order_id)
    name = run.name(run.order_id)
    run.tell(f"Payment raises a KeyError for order {name}, instead of voting.", raised)
    await _tell_release(run)

    await _tell_later_orders(run)
    now = {"number": run.timeline.number}
    again = await run.expect("another attempt", happened("raised", PAYMENT, order_id=run.order_id), after=now)
    run.require("payment to keep running", not run.seen(happened("exited", PAYMENT), after=began))
    run.require("the order to stay undecided", not run.seen(happened("decided", order_id=run.order_id)))
    run.tell(f"Order {name} is retried, and fails again. It is not rejected, and payment has not exited.", again)

    fixed = await run.heal(PAYMENT)
    outcome = await run.outcome(purchase)
    run.require("the order to be approved", outcome["fields"]["state"] == "approved")
    decided = run.last("a decision", happened("decided", order_id=run.order_id, commit=True), after=fixed)
    run.tell(f"The bug is removed. Order {name} is retried once more, and is approved.", fixed, decided, outcome)


async def _tell_release(run: Run) -> None:
    # This may be a later attempt, because an abort can overtake its Prepare.
    votes = sent("Vote", participant="database", order_id=run.order_id, vote="commit")
    vote = await run.expect("the database to reserve the copy", votes)
    of_attempt = {name: vote["fields"][name] for name in ("participant", "order_id", "epoch", "attempt")}
    # The abort may arrive while the database still replicates its vote.
    abort = await run.expect("an abort", received("Decide", commit=False, **of_attempt))
    released = await run.expect("the release", sent("Acknowledgement", done=True, **of_attempt), after=abort)
    run.tell("The executor aborts the attempt. The database releases the copy that it had reserved.", abort, released)


async def _tell_later_orders(run: Run) -> None:
    purchases = [await run.customers.order() for _ in range(_LATER_ORDERS)]
    outcomes = [await run.outcome(purchase) for purchase in purchases]
    run.require("the later orders to be approved", all(each["fields"]["state"] == "approved" for each in outcomes))
    names = listed(run.name(purchase.order_id) for purchase in purchases)
    run.tell(f"The orders {names} arrive later, and are approved.", *outcomes)
