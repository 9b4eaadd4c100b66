"""Checks Raft's invariants (Ongaro & Ousterhout 2014, figure 3) and Bully's on the frames of the lab's page.

A frame maps each node's name to its fields in lab/page/js/frames.js.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from itertools import combinations
from typing import Any

from utils.cluster.topology import CLUSTER_NODES, cluster_of

Node = Mapping[str, Any]
Event = Mapping[str, Any]
_MAJORITY = CLUSTER_NODES // 2 + 1


def check_frames(changes: Iterable[tuple[Event, Mapping[str, Node]]]) -> None:
    """`changes` has each event with the nodes that differ between its frame and the previous one."""
    clusters: defaultdict[str, _Cluster] = defaultdict(_Cluster)
    bully = _Bully()
    for event, nodes in changes:
        try:
            bully.note(event)
            clusters[cluster_of(event["node"])].note(event)
            for name, node in nodes.items():
                if node.get("engine") == "bully":
                    bully.check(name, node)
                elif node["role"]:
                    clusters[cluster_of(name)].check(name, node)
        except AssertionError as error:
            raise AssertionError(f"{error}, in the frame of {event}") from None


def term_at(node: Node, index: int) -> int | None:
    """Returns None if the log ends before `index`, and 0 if the entry is too old for its term to be recorded."""
    if index > node["last_index"]:
        return None
    return next((term for first, term in reversed(node["terms"]) if first <= index), 0)


class _Bully:
    """Two nodes may lead at once, but each epoch has one holder, and messages follow the ranks."""

    def __init__(self) -> None:
        self._holders: dict[int, str] = {}

    def note(self, event: Event) -> None:
        node, message = event["node"], event["kind"] == "sent" and event["message"]
        if event.get("what") == "epoch raised":
            assert event["fields"]["epoch"] not in self._holders, "an epoch is raised twice"
            self._holders[event["fields"]["epoch"]] = node
        elif message == "Prepare":
            assert self._holders.get(event["fields"]["epoch"], node) == node, f"{node} uses another node's epoch"
        elif message in ("Election", "Answer"):
            assert (event["peer"] > node) is (message == "Election"), f"{message} goes in the wrong direction"

    def check(self, name: str, node: Node) -> None:
        assert node["role"] != "follower" or node["leader"] > name, f"{name} follows a lower node"


class _Cluster:
    def __init__(self) -> None:
        self._nodes: dict[str, Node] = {}
        self._leaders: dict[int, str] = {}
        # The candidate for each (voter, term): as the frames show it, and as the voter really sent it.
        self._votes: dict[tuple[str, int], str] = {}
        self._cast: dict[tuple[str, int], str] = {}
        # For each committed index: the entry's term, and the term of the first node that knew it to be committed.
        self._committed: dict[int, tuple[int, int]] = {}

    def note(self, event: Event) -> None:
        if event["kind"] == "sent" and event["message"] == "RequestVoteResponse" and event["fields"]["granted"]:
            self._cast[event["node"], event["fields"]["term"]] = event["peer"]

    def check(self, name: str, node: Node) -> None:
        before, self._nodes[name] = self._nodes.get(name), node
        assert before is None or node["term"] >= before["term"], f"the term of {name} decreases"
        self._check_votes(name, node)
        if before is not None and before["voted_for"] and node["term"] == before["term"]:
            assert node["voted_for"], f"{name} forgets its vote"
        # Most events only restart a timer.
        if before is None or any(node[key] != before[key] for key in _LOG_FIELDS):
            self._check_committed(name, node)
            for (one, first), (other, second) in combinations(self._nodes.items(), 2):
                assert _logs_match(first, second), f"log matching: {one} and {other}"
            for each, state in self._nodes.items():
                if state["role"] == "leader":
                    self._check_leader(each, state)

    def _check_votes(self, name: str, node: Node) -> None:
        shown = [(name, node["term"], node["voted_for"])] if node["voted_for"] else []
        for election in node["elections"]:
            term, votes = election["term"], election["votes"]
            for voter in (voter for voter, vote in votes.items() if vote != "refused"):
                assert voter == name or self._cast.get((voter, term)) == name, f"{voter} never cast this vote"
                shown.append((voter, term, name))
            granted = list(votes.values()).count("granted")
            assert not election["isWon"] or granted >= _MAJORITY, f"{name} wins without a majority"
        for voter, term, candidate in shown:
            assert self._votes.setdefault((voter, term), candidate) == candidate, f"{voter} votes twice in term {term}"

    def _check_committed(self, name: str, node: Node) -> None:
        assert node["commit_index"] <= node["last_index"], f"{name} commits an entry that it lacks"
        for index in range(1, node["commit_index"] + 1):
            if term := term_at(node, index):
                known, _ = self._committed.setdefault(index, (term, node["term"]))
                assert term == known, f"committed entry {index} changes on {name}"
        # At the start of a recording, some nodes have not reported yet.
        unknown = CLUSTER_NODES - len(self._nodes)
        for index, (term, _) in self._committed.items():
            copies = sum(term_at(each, index) in (term, 0) for each in self._nodes.values())
            assert copies + unknown >= _MAJORITY, f"committed entry {index} is not on a majority"

    def _check_leader(self, name: str, leader: Node) -> None:
        term = leader["term"]
        assert self._leaders.setdefault(term, name) == name, f"election safety: two leaders in term {term}"
        for index, (entry_term, committed_in) in self._committed.items():
            has_it = term_at(leader, index) in (entry_term, 0)
            assert has_it or term < committed_in, f"leader completeness: {name} lacks entry {index}"
        for other, node in self._nodes.items():
            is_ahead = node["last_index"] > leader["last_index"] and term_at(node, node["last_index"]) == term
            assert not is_ahead, f"the leader {name} is behind {other}"


_LOG_FIELDS = ("role", "term", "terms", "last_index", "commit_index")


def _logs_match(first: Node, second: Node) -> bool:
    """Two logs that have the same term at an index must be identical up to it."""
    has_diverged = False
    for index in range(1, min(first["last_index"], second["last_index"]) + 1):
        one, other = term_at(first, index), term_at(second, index)
        if one and other:
            if one == other and has_diverged:
                return False
            has_diverged = one != other
    return True
