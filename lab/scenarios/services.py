"""The experiments that kill or pause the queue, the database or a verification service."""

import asyncio
from typing import Final

from lab.customers import CUSTOMERS
from lab.faults.fault import FaultKind
from lab.scenarios.elections import tell_election, tell_probes
from lab.scenarios.events import Event, happened, received, sent, state, to
from lab.scenarios.run import Run, listed, short
from utils.cluster.topology import ORCHESTRATOR, PAYMENT
from utils.verification.events import CAUSAL_ORDER, CLOCK_OF, FRAUD_DETECTION, PREREQUISITES, SERVICES

QUEUE: Final = "order_queue"
DATABASE: Final = "db_node"
_ORDERS: Final = 3
# After a longer silence, the orchestrator would give up on fraud detection and start the verification again.
_FRAUD_PAUSE_S: Final = 1


async def queue_leader(run: Run) -> None:
    await _pause_payment(run)
    purchases = [await run.customers.order() for _ in range(_ORDERS)]
    responses = [await run.accepted(purchase) for purchase in purchases]
    run.order_id = purchases[0].order_id
    leader = (await run.leader(QUEUE))["node"]
    run.tell(
        f"{leader} leads the queue. It accepts the orders {listed(run.name(one.order_id) for one in purchases)}.",
        *(run.last(f"{leader} to accept", happened("accepted", leader, order_id=one.order_id)) for one in purchases),
        *responses,
    )
    successor = await _replace(run, QUEUE, leader)
    resumed = await run.heal(PAYMENT)
    outcomes = [await run.outcome(purchase) for purchase in purchases]
    approvals = [happened("completed", successor, order_id=one.order_id, approved=True) for one in purchases]
    run.tell(
        f"Payment resumes. {successor} has all the orders in its log, and records that they are approved.",
        *(run.last(f"{successor} to complete every order", approval, after=resumed) for approval in approvals),
        *outcomes,
    )


async def last_copy(run: Run) -> None:
    await _pause_payment(run)
    purchases = await run.customers.contest()
    votes: dict[str, Event] = {}
    for purchase in purchases:
        await run.accepted(purchase)
        is_vote = received("Vote", order_id=purchase.order_id, participant="database")
        vote = await run.expect("the database to vote on both orders", is_vote)
        votes[vote["fields"]["vote"]] = vote
    primary = (await run.leader(DATABASE))["node"]
    is_as_planned = {kind: vote.get("peer") for kind, vote in votes.items()} == {"commit": primary, "busy": primary}
    run.require(f"{primary} to reserve the copy for one order", is_as_planned)
    winner, loser = (votes[kind]["fields"]["order_id"] for kind in ("commit", "busy"))
    run.order_id = loser
    run.tell(
        f"Two customers order the last copy. {primary}, the database's primary, reserves it for order "
        f"{run.name(winner)}, and answers order {run.name(loser)} with busy.",
        *votes.values(),
    )
    successor = await _replace(run, DATABASE, primary)
    await run.heal(PAYMENT)
    outcomes = {purchase.order_id: await run.outcome(purchase) for purchase in purchases}
    states = [outcomes[order_id]["fields"]["state"] for order_id in (winner, loser)]
    run.require("the order with the reservation to get the copy", states == ["approved", "rejected"])
    attempt = {name: votes["commit"]["fields"][name] for name in ("order_id", "epoch", "attempt")}
    run.tell(
        f"Payment resumes. {successor} has the reservation in its log, and sells the copy to order {run.name(winner)}.",
        run.last(f"{successor} to commit the reserved copy", sent("Acknowledgement", successor, done=True, **attempt)),
    )
    run.tell(
        f"Order {run.name(loser)} is tried again. {successor} votes to abort, and the order is rejected.",
        run.last(f"{successor} to vote to abort", sent("Vote", successor, order_id=loser, vote="abort")),
        outcomes[loser],
    )


async def majority(run: Run) -> None:
    leader = (await run.leader(QUEUE))["node"]
    nodes = sorted(run.clusters[QUEUE], key=lambda node: node != leader)
    quorum = len(nodes) // 2 + 1
    victims = nodes[:quorum]
    survivors = nodes[quorum:]
    kills = await asyncio.gather(*(run.inject(FaultKind.DOWN, victim) for victim in victims))
    down = max(kills, key=lambda event: event["number"])
    run.tell(f"{listed(victims)} are killed. The queue has {len(survivors)} of {len(nodes)} nodes left.", *kills)

    purchase = await run.customers.order()
    first = await run.expect("a pre-vote", sent("PreVote", survivors), after=down)
    node = first["node"]
    term = first["fields"]["term"] - 1
    tell_probes(run, [node], after=kills[0], before=first)
    # A pre-vote has one request for each peer, so another request to the same peer belongs to the next pre-vote.
    repeats_request = to(first["peer"], sent("PreVote", node, term=term + 1))
    second = await run.expect("a second pre-vote", repeats_request, after=first)
    run.tell(
        f"{node} starts one pre-vote after another. No majority responds, so its term stays {term}.", first, second
    )

    refusal = await run.expect("a response", happened("response", CUSTOMERS, purchase=purchase.key))
    is_refused = refusal["fields"]["status"] >= 500 and not run.seen(happened("accepted"), after=down)
    run.require("the shop to refuse the order", is_refused)
    run.tell(f"A customer has ordered, but the queue has no leader. The request {_response(refusal)}.", refusal)

    healed = await run.heal(victims[-1])
    back = await run.expect(f"{victims[-1]} to restart", state(victims[-1]), after=healed)
    run.tell(f"{victims[-1]} restarts. Now a majority of the queue is running.", back)

    response = await run.accepted(purchase)
    run.order_id = purchase.order_id
    accepted = run.last("the queue to accept the order", happened("accepted", order_id=run.order_id), after=back)
    leads = run.last("a new leader", state(accepted["node"], role="leader"), before=accepted)
    tell_election(run, QUEUE, leads["node"], leads["term"], after=down)
    run.tell(
        f"The customer has repeated the request, and {accepted['node']} accepts the order. This request "
        f"{_response(response)}.",
        accepted,
        response,
    )


async def slow_verification(run: Run) -> None:
    paused = await run.inject(FaultKind.PAUSE, FRAUD_DETECTION, _FRAUD_PAUSE_S)
    run.tell(
        "Fraud detection is paused. The clocks count the events of the orchestrator, transaction verification, fraud "
        "detection and suggestions.",
        paused,
    )
    purchase = await run.customers.order()
    blocked = [event.value for event in CAUSAL_ORDER if CLOCK_OF[event][FRAUD_DETECTION]]
    free = [event.value for event in CAUSAL_ORDER if event not in blocked]
    last_free = await run.expect(f"event {free[-1]}", happened("verified", event=free[-1]), after=paused)
    run.order_id = last_free["fields"]["order_id"]
    is_verified = happened("verified", order_id=run.order_id)
    resumed = await run.let_expire(FRAUD_DETECTION)
    early = run.seen(is_verified, before=resumed)
    run.require(f"only {listed(free)} during the pause", _letters(early) == free)
    run.tell(
        f"A customer places order {short(run.order_id)}. Event {free[0]} happens at {early[0]['node']}, with the clock "
        f"{_clock(early[0])}.",
        early[0],
    )
    for event in early[1:]:
        _tell_next_event(run, event, early)
    run.tell(
        f"{_seconds(resumed['at_ms'] - last_free['at_ms'])} later, fraud detection resumes. "
        f"Event {blocked[0]} has not happened yet, and neither have {listed(blocked[1:])}.",
        resumed,
    )
    await run.accepted(purchase)
    late = [
        run.last(f"event {name}", happened("verified", order_id=run.order_id, event=name), after=resumed)
        for name in blocked
    ]
    run.require(f"{listed(blocked)}, in this order", _letters(run.seen(is_verified, after=resumed)) == blocked)
    for event in late:
        _tell_next_event(run, event, [*early, *late])
    await _tell_final_clock(run, late[-1])


def _tell_next_event(run: Run, event: Event, verified: list[Event]) -> None:
    name = event["fields"]["event"]
    causes = [each for each in verified if each["fields"]["event"] in PREREQUISITES[name]]
    if remote := [cause for cause in causes if cause["node"] != event["node"]]:
        clocks = listed([_clock(cause) for cause in remote])
        run.tell(
            f"Event {name} has waited for {listed(_letters(causes))}. {event['node']} merges the clock {clocks}, "
            f"and ticks its own entry: {_clock(event)}.",
            event,
        )
    else:
        run.tell(f"Event {name} follows at the same service, which ticks its own entry: {_clock(event)}.", event)


async def _tell_final_clock(run: Run, last: Event) -> None:
    evictions = [
        await run.expect(f"{name} to delete the order", happened("evicted", name, order_id=run.order_id), after=last)
        for name in SERVICES
    ]
    for fields in (event["fields"] for event in evictions):
        is_confirmed = fields["final_clock"] == last["fields"]["clock"] and not fields["is_ahead"]
        run.require("every service to confirm the final clock", is_confirmed)
    run.tell(
        f"The orchestrator broadcasts the final clock {_clock(last)}. No service's own clock is ahead of it, and each "
        "deletes the order.",
        *evictions,
    )


async def _pause_payment(run: Run) -> None:
    """Keeps orders in flight for as long as the experiment needs them, because they would take only milliseconds."""
    run.tell("Payment is paused, so that no order can complete.", await run.inject(FaultKind.PAUSE, PAYMENT))


async def _replace(run: Run, cluster: str, leader: str) -> str:
    """Kills the leader, tells the election, and returns the successor's name."""
    killed = await run.inject(FaultKind.DOWN, leader)
    last = run.timeline.states[leader]
    run.require(f"{leader} to lead until it is killed", last["role"] == "leader")
    run.tell(f"{leader} is killed while it leads term {last['term']}.", killed)
    is_successor = state(run.clusters[cluster], role="leader", term_above=last["term"])
    won = await run.expect("a new leader", is_successor, after=killed)
    tell_election(run, cluster, won["node"], won["term"], after=killed)
    return str(won["node"])


def _response(event: Event) -> str:
    fields = event["fields"]
    return f"waits for {_seconds(fields['waited_ms'])}, and gets status {fields['status']}"


def _clock(event: Event) -> str:
    """Separates the entries with no-break spaces, so that a clock stays on one line."""
    counts = (str(event["fields"]["clock"].get(host, 0)) for host in (ORCHESTRATOR, *SERVICES))
    return "[" + "\N{NO-BREAK SPACE}".join(counts) + "]"


def _letters(events: list[Event]) -> list[str]:
    return [event["fields"]["event"] for event in events]


def _seconds(milliseconds: float) -> str:
    return f"{milliseconds / 1_000:.1f} s"
