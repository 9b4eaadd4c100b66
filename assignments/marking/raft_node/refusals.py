"""Checks that refusing a vote does not postpone a node's own election.

The mistake only makes elections slower, and random timeouts hide that in a calm period. This check therefore isolates
one node. It watches what the node does and not its timers, so it also suits a design that counts ticks.
"""

from assignments.marking.raft_node.calm import BOUND_MS
from assignments.marking.raft_node.cluster import Call, Cluster, Envelope
from assignments.marking.submission import Broken

ELECTION_TIMER = "election timer"
REPEAT_MS = 50


def last_to_refuse(cluster: Cluster) -> str | None:
    """Leaves out leaders, which need no election timer."""
    refusers = (call.node for call in reversed(cluster.calls) if _refuses(call))
    return next((name for name in refusers if cluster.states[name].role != "leader"), None)


def _refuses(call: Call) -> bool:
    if call.received is None or call.received.id.kind != "RequestVote":
        return False
    votes = [sent.message.vote_granted for sent in call.sent if sent.id.kind == "RequestVoteResponse"]
    return not any(votes)


class Refusals:
    """A period in which one node receives nothing but the RequestVote that it refused last."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster = cluster
        self._name = name
        self._process = cluster.processes[name]
        self._origin_ms = self._process.now_ms

    def run(self) -> None:
        """Raises Broken."""
        self._cluster.calm_ms = 0.0
        request = self._refused_request()
        if request is None or self._process.state.role == "leader":
            return
        for at_ms in range(0, BOUND_MS + 1, REPEAT_MS):
            if self._campaigns_by(at_ms):
                return
            self._cluster.deliver(request)
            call = self._cluster.calls[-1]
            if not _refuses(call) or _campaigns(call):
                return
        # If the node does not campaign without the requests either, they are not the cause.
        if self._campaigns_by(2 * BOUND_MS):
            what = f"{self._name} starts no election in the {BOUND_MS // 1000} s in which it keeps refusing a vote"
            raise Broken(ELECTION_TIMER, what)

    def _refused_request(self) -> Envelope | None:
        calls = reversed(self._cluster.calls)
        return next((call.received for call in calls if call.node == self._name and _refuses(call)), None)

    def _campaigns_by(self, at_ms: float) -> bool:
        """Advances the node's clock to `at_ms`, or until it asks for votes."""
        deadlines = self._process.deadlines
        while deadlines and min(deadlines.values()) <= self._origin_ms + at_ms:
            self._cluster.calm_ms = min(deadlines.values()) - self._origin_ms
            self._cluster.fire_next_timer(self._name)
            if _campaigns(self._cluster.calls[-1]):
                return True
        self._cluster.calm_ms = at_ms
        self._process.now_ms = self._origin_ms + at_ms
        return False


def _campaigns(call: Call) -> bool:
    return any(sent.id.kind == "RequestVote" for sent in call.sent)
