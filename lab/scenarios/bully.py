"""The experiment in which the executors elect their leader with the Bully algorithm (order_executor/bully/core.py)."""

from collections.abc import Sequence

from lab.faults.fault import FaultKind
from lab.scenarios.commit import EXECUTORS
from lab.scenarios.events import Event, happened, received, sent, state, to
from lab.scenarios.run import Run, listed


async def leader_returns(run: Run) -> None:
    nodes = list(run.clusters[EXECUTORS])
    *lower, successor, highest = nodes
    killed = await run.inject(FaultKind.DOWN, highest)
    last = run.timeline.states[highest]
    run.require(f"{highest} to lead until it is killed", last["role"] == "leader")
    run.tell(f"{highest} has the highest number, so it leads. It is killed in epoch {last['term']}.", killed)

    won = await run.expect("a new leader", state([*lower, successor], role="leader"), after=killed)
    run.require(f"{successor} to win", won["node"] == successor)
    follows = [await run.expect(f"{node} to follow", state(node, leader=successor), after=won) for node in lower]
    _tell_campaigns(run, nodes, after=killed, before=max(follows, key=lambda event: event["number"]))
    run.require(f"no Answer to {successor}", not run.seen(received("Answer", successor), after=killed))
    run.tell(
        f"{successor} gets no Answer in time. It makes itself the leader, and announces that with Coordinator.",
        won,
        *await _announcements(run, won, lower),
    )
    run.tell(f"{listed(lower)} receive the announcement, and follow {successor}.", *follows)
    epoch = await _tell_epoch(run, won)

    purchase = await run.customers.order()
    outcome = await run.outcome(purchase)
    run.order_id = purchase.order_id
    run.require("the order to be approved", outcome["fields"]["state"] == "approved")
    is_decision = happened("decided", successor, order_id=run.order_id, epoch=epoch, commit=True)
    run.tell(
        f"{successor} decides to commit order {run.name(run.order_id)} in epoch {epoch}, and the order is approved.",
        run.last(f"{successor} to decide", is_decision),
        outcome,
    )

    healed = await run.heal(highest)
    back = await run.expect(f"{highest} to restart", state(highest, role="leader"), after=healed)
    run.tell(
        f"{highest} restarts. No node is higher, so it makes itself the leader immediately, and sends Coordinator.",
        back,
        *await _announcements(run, back, [*lower, successor]),
    )
    yields = await run.expect(f"{successor} to follow", state(successor, leader=highest), after=back)
    campaigns = run.seen(state(successor, role="candidate"), after=won, before=yields)
    run.require(f"{successor} to lead until then", not campaigns)
    run.tell(f"{successor} has not failed, but it gives up the leadership and follows {highest}.", yields)
    await _tell_epoch(run, back)


def _tell_campaigns(run: Run, nodes: Sequence[str], *, after: Event, before: Event) -> None:
    """Tells each node's first Election, and the Answer that made it wait. `nodes` are in ascending order of rank."""
    all_campaigns = run.seen(state(nodes, role="candidate"), after=after, before=before)
    for place, node in enumerate(nodes):
        higher = nodes[place + 1 :]
        campaigns = run.seen(state(node, role="candidate"), after=after, before=before)
        if not campaigns:
            # The announcement has reached this node before its own timeout.
            continue
        campaign = campaigns[0]
        elections = run.seen(sent("Election", node), after=campaign)[: len(higher)]
        run.require(f"{node} to ask every higher node", {event["peer"] for event in elections} == set(higher))
        cause = "is the first to miss its leader" if campaign is all_campaigns[0] else "starts an election too"
        run.tell(f"{node} {cause}. It sends Election to every higher node: {listed(higher)}.", campaign, *elections)
        waiting = run.seen(state(node, role="waiting"), after=campaign, before=before)
        if waiting:
            waits = waiting[0]
            answer = run.last("an Answer", received("Answer", node), after=campaign, before=waits)
            run.tell(f"{node} gets an Answer from {answer['peer']}, so it waits for an announcement.", answer, waits)
    run.require("a node to get an Answer", run.seen(state(nodes, role="waiting"), after=after, before=before))


async def _announcements(run: Run, won: Event, peers: Sequence[str]) -> list[Event]:
    announces = sent("Coordinator", won["node"])
    return [await run.expect(f"an announcement to {peer}", to(peer, announces), after=won) for peer in peers]


async def _tell_epoch(run: Run, won: Event) -> int:
    leader = won["node"]
    raised = await run.expect(f"{leader} to raise the epoch", happened("epoch raised", leader), after=won)
    epoch = int(raised["fields"]["epoch"])
    holds = await run.expect(f"{leader} to hold the epoch", state(leader, term=epoch), after=raised)
    run.tell(f"Before it decides anything, {leader} raises the epoch in the database to {epoch}.", raised, holds)
    return epoch
