"""Tells how a cluster gets its next leader: the probes, the terms that pass, and the election that counts."""

from collections.abc import Collection

from lab.scenarios.events import Event, received, sent, state
from lab.scenarios.run import Run, listed


def tell_election(run: Run, cluster: str, winner: str, term: int, *, after: Event) -> None:
    nodes = run.clusters[cluster]
    what = f"{winner} to win the election of term {term} after the fault"
    leads = run.seen(state(winner, role="leader", term=term), after=after)
    run.require(what, leads)
    won = leads[0]
    if not won.get("voted_for"):
        # etcd reports no votes.
        run.tell(f"{winner} is the new leader.", won)
        return
    campaigns = run.seen(state(nodes, role="candidate"), after=after, before=won)
    tell_probes(run, {event["node"] for event in campaigns}, after=after, before=won)
    for earlier in sorted({event["term"] for event in campaigns if event["term"] < term}):
        _tell_earlier_term(run, nodes, earlier, after=after)
    request = run.last(what, sent("RequestVote", winner, term=term), after=after, before=won)
    pre_vote = run.last(what, sent("PreVote", winner, term=term), after=after, before=request)
    run.tell(
        f"The election timer of {winner} runs out. After a pre-vote, it is a candidate in term {term} and sends "
        "RequestVote.",
        pre_vote,
        request,
    )
    grants = run.seen(received("RequestVoteResponse", winner, term=term, granted=True), after=request, before=won)
    voters = sorted({grant["peer"] for grant in grants})
    run.require(what, voters)
    run.tell(
        f"{winner} has its own vote and that of {listed(voters)}. With {len(voters) + 1} of {len(nodes)} votes, it "
        f"is the leader of term {term}.",
        *grants,
        won,
    )


def tell_probes(run: Run, nodes: Collection[str], *, after: Event, before: Event) -> None:
    """Only a leader that has died refuses a probe, so there is nothing to tell after a pause or a partition."""
    for probe in run.seen(sent("Probe", nodes), after=after, before=before):
        fields = probe["fields"]
        run.tell(
            f"{probe['node']} loses its connection from {probe['peer']}, probes that node's port, and is refused. Its "
            f"election timer jumps from {fields['timer_before_ms']} to {fields['timer_ms']} ms.",
            probe,
        )


def _tell_earlier_term(run: Run, nodes: Collection[str], term: int, *, after: Event) -> None:
    if leads := run.seen(state(nodes, role="leader", term=term), after=after):
        run.tell(f"{leads[0]['node']} wins term {term}, but another election follows.", leads[0])
        return
    campaigns = run.seen(state(nodes, role="candidate", term=term), after=after)
    firsts = {event["node"]: event for event in reversed(campaigns)}
    names = listed(sorted(firsts))
    if len(firsts) > 1:
        text = f"{names} are candidates in term {term}, and each votes for itself. The vote is split"
    else:
        text = f"{names} is a candidate in term {term}, but gets no majority in time"
    run.tell(f"{text}, so this term has no leader.", *firsts.values())
