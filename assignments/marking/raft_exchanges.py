"""A model of Raft whose steps are whole exchanges, such as one election. It has no vote rule and no commit rule.

The bookstore's Raft would give away two assignments, so the marker does not use it. test_raft_exchanges.py checks that
both behave alike.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from assignments.marking.raft_drawing import Audience, Node
from assignments.marking.submission import Broken

# A method of Cluster, and its arguments.
Step = tuple[Any, ...]


class Rules(NamedTuple):
    """The functions of the assignment, with tuples in place of lists."""

    grants_vote: Callable[..., bool]
    new_commit_index: Callable[..., int]


class Cluster:
    """Performs and narrates steps. Each step raises Broken if it breaks a property."""

    def __init__(self, names: Sequence[str], rules: Rules, audience: Audience | None = None) -> None:
        self.nodes = dict.fromkeys(names, Node())
        self._rules, self._audience = rules, audience or Audience()
        self._leaders: dict[int, str] = {}
        # For each index from 1 on: the first node that committed an entry there, and the entry's term.
        self._committed: list[tuple[str, int]] = []

    def clone(self) -> "Cluster":
        clone = Cluster((), self._rules, self._audience)
        clone.nodes, clone._leaders, clone._committed = dict(self.nodes), dict(self._leaders), list(self._committed)
        return clone

    def others(self, name: str) -> tuple[str, ...]:
        return tuple(other for other in self.nodes if other != name)

    def perform(self, step: Step) -> None:
        getattr(self, step[0])(*step[1:])

    def campaign(self, name: str, voters: tuple[str, ...]) -> None:
        nodes, audience = self.nodes, self._audience
        term, log = nodes[name].term + 1, nodes[name].log
        self._change(name, role="candidate", term=term, voted_for=name, stored=())
        request = {"term": term, "last_log_index": len(log), "last_log_term": log[-1] if log else 0}
        for other in self.others(name):
            audience.send(name, other, "RequestVote", request, is_lost=other not in voters)
        lost = " Its other requests are lost." if len(voters) < len(nodes) - 1 else ""
        audience.tell(f"{name}, with the log {list(log)}, asks {_listed(voters)} for a vote in term {term}.{lost}")
        votes = {voter: self._vote(voter, name, request) for voter in voters}
        count = 1
        for voter, (granted, _) in votes.items():
            response = {"term": nodes[voter].term, "granted": granted}
            audience.deliver(voter, name, "RequestVoteResponse", response)
            self._hear(name, nodes[voter].term)
            count += granted
            if nodes[name].term == term and 2 * count > len(nodes):
                self._change(name, role="leader", stored=(0,) * len(nodes))
                self._append(name, "no-op")
                break
        result = f"leads term {term}, and appends entry {len(log) + 1}" if nodes[name].leads else "does not win"
        audience.tell(f"{'; '.join(sentence for _, sentence in votes.values())}. {name} {result}.")
        if nodes[name].leads:
            self._check_leader(name)
            self._commit_alone(name)

    def propose(self, name: str) -> None:
        self._append(name, "Sale")
        self._audience.tell(f"{name} appends a sale as entry {len(self.nodes[name].log)}. Its AppendEntries are lost.")
        self._commit_alone(name)

    def copy(self, name: str, follower: str) -> None:
        """Gives the follower the first entry that it lacks, or else the last one again."""
        log, theirs = self.nodes[name].log, self.nodes[follower].log
        index = next((at for at in range(1, len(log)) if theirs[:at] != log[:at]), len(log))
        self._replicate(name, follower, index, index)
        if self.nodes[name].leads:
            self._commit(name, f"{name} copies its log to {follower} up to entry {index}, of term {log[index - 1]}.")
        else:
            self._audience.tell(f"{name} learns of term {self.nodes[name].term} from {follower}, and steps down.")

    def settle(self, partitioned: str = "") -> None:
        """Lets the other nodes campaign in turn, without losses. A node may need one turn to learn the latest term."""
        names = self.others(partitioned)
        if partitioned:
            self._audience.note(partitioned, "fault began", {"fault": "cut"})
            self._audience.tell(f"{partitioned} is partitioned. The others are a majority, and can reach each other.")
        for name in names * 2:
            followers = tuple(other for other in names if other != name)
            self.campaign(name, followers)
            if self.nodes[name].leads and all(self.nodes[it].term == self.nodes[name].term for it in followers):
                last = len(self.nodes[name].log)
                for follower in followers:
                    self._replicate(name, follower, 1, last)
                self._commit(name, f"{name} copies its whole log to {_listed(followers)}.")
                if self.nodes[name].commit_index < last:
                    what = f"a majority has stored entry {last}, of the current term, but {name} does not commit it"
                    raise Broken("progress", what)
                return
        raise Broken("progress", f"{_listed(names)} have each asked twice, but no leader is elected")

    def _change(self, name: str, **fields: Any) -> None:
        self.nodes[name] = self.nodes[name]._replace(**fields)
        self._audience.show(name, self.nodes)

    def _hear(self, name: str, term: int) -> None:
        if term > self.nodes[name].term:
            self._change(name, role="follower", term=term, voted_for=None, stored=())

    def _vote(self, name: str, candidate: str, request: dict[str, int]) -> tuple[bool, str]:
        """Returns the vote, and the same in words."""
        term, last_index, last_term = request.values()
        self._audience.receive(candidate, name, "RequestVote", request)
        self._hear(name, term)
        node = self.nodes[name]
        if node.term > term:
            return False, f"{name} is already in term {node.term}"
        if granted := self._rules.grants_vote(node.voted_for, node.log, candidate, last_index, last_term):
            self._change(name, voted_for=candidate)
        voted = f" and has voted for {'itself' if node.voted_for == name else node.voted_for}" if node.voted_for else ""
        return granted, f"{name}, which has the log {list(node.log)}{voted}, {'grants it' if granted else 'refuses'}"

    def _append(self, name: str, content: str) -> None:
        node = self.nodes[name]
        self._audience.note(name, "entries created", {"contents": [(len(node.log) + 1, node.term, content)]})
        self._change(name, log=(*node.log, node.term), stored=self._stored(name, name, len(node.log) + 1))

    def _stored(self, leader: str, member: str, index: int) -> tuple[int, ...]:
        known = zip(self.nodes, self.nodes[leader].stored, strict=True)
        return tuple(index if name == member else count for name, count in known)

    def _replicate(self, name: str, follower: str, first: int, last: int) -> None:
        """Sends these entries. The follower must have all earlier ones."""
        leader, audience = self.nodes[name], self._audience
        entries = [(at, leader.log[at - 1]) for at in range(first, last + 1)]
        request = {"term": leader.term, "entries": entries, "leader_commit": leader.commit_index}
        audience.deliver(name, follower, "AppendEntries", request)
        self._hear(follower, leader.term)
        node = self.nodes[follower]
        if success := node.term == leader.term:
            log = node.log if node.log[:last] == leader.log[:last] else leader.log[:last]
            if deleted := [at for at in range(1, len(node.log) + 1) if log[:at] != node.log[:at]]:
                audience.note(follower, "log truncated", {"first_index": deleted[0], "last_index": deleted[-1]})
            commit_index = max(node.commit_index, min(leader.commit_index, last))
            self._change(follower, role="follower", log=log, commit_index=commit_index)
        response = {"term": node.term, "success": success, "match_index": last if success else 0}
        audience.deliver(follower, name, "AppendEntriesResponse", response)
        self._hear(name, node.term)
        if success:
            self._change(name, stored=self._stored(name, follower, last))

    def _commit_alone(self, name: str) -> None:
        """The leader's own entry is a reason to ask the rule, but only a wrong rule gives something to tell."""
        node = self.nodes[name]
        if self._rules.new_commit_index(node.term, node.log, node.stored, node.commit_index) > node.commit_index:
            self._commit(name, f"{name} has stored entry {len(node.log)} itself.")

    def _commit(self, name: str, cause: str) -> None:
        node = self.nodes[name]
        index = node.commit_index
        try:
            index = self._rules.new_commit_index(node.term, node.log, node.stored, index)
            self._change(name, commit_index=index)
        finally:
            verb = "rises to" if index > node.commit_index else "stays"
            self._audience.tell(f"{cause} With stored = {list(node.stored)}, its commit index {verb} {index}.")
        self._committed += [(name, term) for term in node.log[len(self._committed) : index]]
        for at, (first, term) in enumerate(self._committed, start=1):
            holders = sum(other.log[at - 1 : at] == (term,) for other in self.nodes.values())
            if 2 * holders <= len(self.nodes):
                what = f"{first} has committed entry {at}, which is on only {holders} of {len(self.nodes)} nodes"
                raise Broken("durable commit", what)

    def _check_leader(self, name: str) -> None:
        node = self.nodes[name]
        if (first := self._leaders.setdefault(node.term, name)) != name:
            raise Broken("election safety", f"{first} and {name} both lead term {node.term}")
        for at, (first, term) in enumerate(self._committed, start=1):
            if node.log[at - 1 : at] != (term,):
                what = f"{name} leads term {node.term} without entry {at} of term {term}, which {first} committed"
                raise Broken("leader completeness", what)


def _listed(names: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))
