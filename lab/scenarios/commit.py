"""The experiments that interrupt two-phase commit at a crash point."""

from dataclasses import dataclass
from typing import Final

from lab.customers import Purchase
from lab.faults.fault import FaultKind
from lab.scenarios.elections import tell_election
from lab.scenarios.events import Event, happened, received, sent, state
from lab.scenarios.run import Run, listed
from utils.cluster.topology import PAYMENT

EXECUTORS: Final = "order_executor"


@dataclass(frozen=True)
class _Interrupted:
    """An order whose coordinator `leader` had all votes in `term` when the fault began."""

    purchase: Purchase
    leader: str
    term: int
    fault: Event


async def before_decision(run: Run) -> None:
    order = await _interrupt(run, FaultKind.DIE_AT, "before")
    await run.until_exit(order.fault)
    everyone = _everyone(run).capitalize()
    run.tell(f"{order.leader} crashes before it has recorded a decision. {everyone} are in doubt.", order.fault)
    await _new_attempt(run, order)


async def after_decision(run: Run) -> None:
    order = await _interrupt(run, FaultKind.DIE_AT, "after")
    await run.until_exit(order.fault)
    outcome = await run.outcome(order.purchase)
    decision = {"order_id": run.order_id, "epoch": order.term, "commit": True}
    found = run.last("the next leader to find the decision", happened("decision found", **decision))
    run.require("no Decide before the crash", not run.seen(sent("Decide", order.leader, **decision)))
    run.tell(
        f"{order.leader} records the decision to commit in the executors' log, and crashes before it sends Decide.",
        order.fault,
    )
    successor = found["node"]
    leads = run.last(f"{successor} to lead", state(successor, role="leader"), before=found)
    tell_election(run, EXECUTORS, successor, leads["term"], after=order.fault)
    run.require("no second attempt", not run.seen(sent("Prepare", order_id=run.order_id), after=order.fault))
    run.tell(
        f"{successor} finds the decision of term {order.term} in its log. It sends Decide, and asks for no new votes.",
        found,
        *(
            run.last(f"Decide to {name}", sent("Decide", successor, participant=name, **decision))
            for name in _participants(run)
        ),
    )
    await _tell_commit(run, order.term, outcome)


async def late_leader(run: Run) -> None:
    order = await _interrupt(run, FaultKind.PAUSE_AT, "before")
    run.tell(f"{order.leader} is paused before it has recorded a decision. It still believes it leads.", order.fault)
    decided = await _new_attempt(run, order)
    committed = run.timeline.states[decided["node"]]["commit_index"]
    resumed = await run.heal(order.leader)
    is_follower = state(order.leader, role="follower", term_above=order.term)
    follows = await run.expect(f"{order.leader} to learn of the new term", is_follower, after=resumed)
    run.tell(f"{order.leader} resumes, learns of term {follows['term']}, and is a follower.", resumed, follows)
    await _tell_stale_attempt(run, order, committed, resumed)


async def partitioned_leader(run: Run) -> None:
    order = await _interrupt(run, FaultKind.PARTITION, "before")
    leader = order.leader
    term = order.term
    run.tell(f"{leader} is partitioned from all other processes, before it has recorded a decision.", order.fault)

    steps_down = await run.expect(f"{leader} to step down", state(leader, role="follower"), after=order.fault)
    what = f"{leader} to append an entry that cannot commit"
    appended = run.last(what, state(leader, role="leader", term=term), after=order.fault, before=steps_down)
    index = appended["last_index"]
    run.require(what, steps_down["term"] == term and appended["commit_index"] < index)
    run.tell(
        f"{leader} appends entry {index} in term {term}. No follower receives it, so it cannot be committed.", appended
    )
    run.tell(f"{leader} hears from no majority, and steps down in term {term}.", steps_down)

    decided = await _new_attempt(run, order)
    successor = run.timeline.states[decided["node"]]

    healed = await run.heal(leader)
    truncated = await run.expect(f"the repair of {leader}'s log", happened("log truncated", leader), after=healed)
    run.require(what, truncated["fields"]["first_index"] <= index <= truncated["fields"]["last_index"])
    repaired = await run.expect(f"{leader} to follow", state(leader, term_above=term), after=truncated)
    run.tell(
        f"The partition ends. Entry {index} of {leader} conflicts with the new leader's log, and is replaced.",
        healed,
        truncated,
        repaired,
    )
    await _tell_stale_attempt(run, order, successor["commit_index"], healed)


async def payment(run: Run) -> None:
    await run.arm(FaultKind.DIE_AT, PAYMENT, "payment-decide-after-service")
    purchase, crash = await run.order_until_fault(PAYMENT)
    exited = await run.until_exit(crash)
    of_order = {"order_id": run.order_id, "participant": "payment"}
    decide = run.last("payment to get Decide", received("Decide", commit=True, **of_order), before=crash)
    term = decide["fields"]["epoch"]
    run.tell(
        f"{decide['peer']} has decided to commit order {run.name(run.order_id)} in {await _named(run, term)}. Payment "
        "receives Decide.",
        decide,
    )
    committed = run.last("payment to commit", sent("Acknowledgement", epoch=term, done=True, **of_order), before=crash)
    again = await run.expect("a repeated Decide", sent("Decide", **of_order), after=exited)
    is_lost = not run.seen(received("Acknowledgement", epoch=term, **of_order), after=decide, before=again)
    run.require("the acknowledgement to be lost", is_lost)
    run.tell("Payment commits, and crashes before its acknowledgement leaves.", committed, crash)
    run.tell(f"{again['node']} has no acknowledgement from payment, and repeats Decide.", again)
    await run.heal(PAYMENT)
    outcome = await run.outcome(purchase)
    run.tell(
        "Payment has restarted. It receives the same Decide a second time, and acknowledges it.",
        run.last("the second Decide", received("Decide", epoch=term, **of_order), after=exited),
        run.last("its acknowledgement", sent("Acknowledgement", done=True, **of_order), after=exited),
    )
    await _tell_commit(run, term, outcome)


async def _interrupt(run: Run, kind: FaultKind, moment: str) -> _Interrupted:
    """Injects the fault into the executors' leader, "before" or "after" it records an order's decision."""
    led = await run.leader(EXECUTORS)
    leader = led["node"]
    armed = await run.arm(kind, leader, f"log-record-{moment}-executor")
    leads = run.last(f"{leader} to lead again", state(leader, role="leader", term_above=led["term"]), before=armed)
    run.tell(
        f"To set a crash point, the lab has restarted {leader} and made it the leader again. That has raised the term "
        f"from {led['term']} to {leads['term']}.",
        armed,
    )
    purchase, fault = await run.order_until_fault(leader)
    prepare = run.last(f"{leader} to send Prepare", sent("Prepare", leader, order_id=run.order_id), before=fault)
    term = prepare["fields"]["epoch"]
    prepares, votes = _voting(run, prepare, before=fault)
    run.tell(
        f"{leader} leads the executors in term {term}. It sends Prepare for order {run.name(run.order_id)} to "
        f"{listed('the database' if name == 'database' else name for name in _participants(run))}.",
        *prepares,
    )
    run.tell(f"{_everyone(run).capitalize()} vote to commit the attempt of term {term}.", *votes)
    return _Interrupted(purchase, leader, term, fault)


def _voting(run: Run, attempt: Event, *, before: Event) -> tuple[list[Event], list[Event]]:
    """Returns the Prepares and the votes to commit of the attempt that a coordinator's event names."""
    node = attempt["node"]
    fields = {name: attempt["fields"][name] for name in ("order_id", "epoch", "attempt")}
    prepares = []
    votes = []
    for name in _participants(run):
        what = f"{name} to vote to commit"
        vote = run.last(what, received("Vote", node, participant=name, vote="commit", **fields), before=before)
        prepare = run.last(what, sent("Prepare", node, participant=name, **fields), before=vote)
        votes.append(vote)
        prepares.append(prepare)
    return prepares, votes


async def _new_attempt(run: Run, order: _Interrupted) -> Event:
    """Tells how a successor completes the undecided order. Returns the event of its decision."""
    outcome = await run.outcome(order.purchase)
    decided = run.last("a new leader to decide", happened("decided", order_id=run.order_id, commit=True))
    successor = decided["node"]
    term = decided["fields"]["epoch"]
    run.require("a decision in a later term", term > order.term)
    tell_election(run, EXECUTORS, successor, term, after=order.fault)
    prepares, votes = _voting(run, decided, before=decided)
    run.tell(
        f"{successor} has no decision for the order in its log. It makes a new attempt in term {term}, and "
        f"{_everyone(run)} vote to commit again.",
        *prepares,
        *votes,
    )
    run.tell(f"{successor} records the decision to commit the attempt of term {term}.", decided)
    await _tell_commit(run, term, outcome)
    return decided


async def _tell_commit(run: Run, term: int, outcome: Event) -> None:
    commits = run.seen(received("Decide", order_id=run.order_id, commit=True))
    run.require("a commit of one attempt only", {commit["fields"]["epoch"] for commit in commits} == {term})
    run.require("the order to be approved", outcome["fields"]["state"] == "approved")
    done = {"order_id": run.order_id, "epoch": term, "done": True}
    # Only the coordinator is sure to record, because a further participant may run outside the lab.
    acknowledgements = [
        await run.expect(f"{name} to commit", received("Acknowledgement", participant=name, **done))
        for name in _participants(run)
    ]
    run.tell(
        f"{_everyone(run).capitalize()} have committed the attempt of {await _named(run, term)}, and no other. The "
        "order is approved.",
        *acknowledgements,
        outcome,
    )


def _participants(run: Run) -> list[str]:
    """Returns those that were asked to vote on the run's order. PARTICIPANTS can add to the database and payment."""
    return sorted({event["fields"]["participant"] for event in run.seen(sent("Prepare", order_id=run.order_id))})


def _everyone(run: Run) -> str:
    count = len(_participants(run))
    return "both participants" if count == 2 else f"all {count} participants"


async def _named(run: Run, term: int) -> str:
    return f"epoch {term}" if await run.engine(EXECUTORS) == "bully" else f"term {term}"


async def _tell_stale_attempt(run: Run, order: _Interrupted, committed: int, healed: Event) -> None:
    """Waits until the old leader has committed up to index `committed`, which includes its successor's decision."""
    is_its_state = state(order.leader)
    caught_up = await run.expect(
        f"{order.leader} to catch up",
        lambda event: is_its_state(event) and event.get("commit_index", 0) >= committed,
        after=healed,
    )
    stale = {"order_id": run.order_id, "epoch": order.term}
    is_decided = run.seen(happened("decided", **stale)) or run.seen(sent("Decide", order.leader, **stale))
    run.require(f"no decision in term {order.term}", not is_decided)
    run.tell(
        f"{order.leader} has caught up. It could not record a decision in term {order.term}, so it never sent Decide.",
        caught_up,
    )
