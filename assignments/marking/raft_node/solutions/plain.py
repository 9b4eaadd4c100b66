"""Follows figure 2 of the paper word for word: no no-op, all missing entries in one message, and one step back."""

import random
from typing import Any, NamedTuple

HEARTBEAT_MS = 50


class Entry(NamedTuple):
    term: int
    command: str | None


class RequestVote(NamedTuple):
    term: int
    last_log_index: int
    last_log_term: int


class RequestVoteResponse(NamedTuple):
    term: int
    vote_granted: bool


class AppendEntries(NamedTuple):
    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple[Entry, ...]
    leader_commit: int


class AppendEntriesResponse(NamedTuple):
    term: int
    success: bool
    match_index: int


Message = RequestVote | RequestVoteResponse | AppendEntries | AppendEntriesResponse


class Node:
    def __init__(self, name: str, peers: tuple[str, ...], stored: dict[str, Any], host: Any) -> None:
        self.name, self.peers, self.host = name, peers, host
        self.majority = (len(peers) + 1) // 2 + 1
        self.role = "follower"
        self.current_term: int = stored.get("current_term", 0)
        self.voted_for: str | None = stored.get("voted_for")
        self.log: list[Entry] = stored.get("log", [])
        self.commit_index = self.last_applied = 0
        self.votes: set[str] = set()
        self.next_index: dict[str, int] = {}
        self.match_index: dict[str, int] = {}
        self.reset_election_timer()

    def on_timer(self, name: str) -> None:
        if name == "election":
            self.start_election()
        elif self.role == "leader":
            self.send_heartbeats()

    def receive(self, sender: str, message: Message) -> None:
        if message.term > self.current_term:
            self.step_down(message.term)
        if isinstance(message, RequestVote):
            self.on_request_vote(sender, message)
        elif isinstance(message, AppendEntries):
            self.on_append_entries(sender, message)
        elif isinstance(message, RequestVoteResponse):
            self.on_vote(sender, message)
        else:
            self.on_append_response(sender, message)

    def propose(self, command: str) -> None:
        self.log.append(Entry(self.current_term, command))
        self.host.store(log=self.log)
        self.advance_commit_index()
        for peer in self.peers:
            self.replicate(peer)

    def term_at(self, index: int) -> int:
        return self.log[index - 1].term if index else 0

    def reset_election_timer(self) -> None:
        self.host.set_timer("election", random.randint(150, 300))

    def step_down(self, term: int) -> None:
        if self.role == "leader":
            self.reset_election_timer()
        self.role, self.current_term, self.voted_for = "follower", term, None
        self.host.store(current_term=term, voted_for=None)

    def start_election(self) -> None:
        self.role, self.voted_for = "candidate", self.name
        self.current_term += 1
        self.host.store(current_term=self.current_term, voted_for=self.name)
        self.votes = {self.name}
        self.reset_election_timer()
        for peer in self.peers:
            self.host.send(peer, RequestVote(self.current_term, len(self.log), self.term_at(len(self.log))))
        self.count_votes()

    def on_request_vote(self, candidate: str, request: RequestVote) -> None:
        own_term, own_index = self.term_at(len(self.log)), len(self.log)
        is_up_to_date = (request.last_log_term, request.last_log_index) >= (own_term, own_index)
        grants = request.term == self.current_term and self.voted_for in (None, candidate) and is_up_to_date
        if grants:
            self.voted_for = candidate
            self.host.store(voted_for=candidate)
            self.reset_election_timer()
        self.host.send(candidate, RequestVoteResponse(self.current_term, grants))

    def on_vote(self, voter: str, response: RequestVoteResponse) -> None:
        if self.role == "candidate" and response.term == self.current_term and response.vote_granted:
            self.votes.add(voter)
            self.count_votes()

    def count_votes(self) -> None:
        if len(self.votes) >= self.majority:
            self.role = "leader"
            self.next_index = dict.fromkeys(self.peers, len(self.log) + 1)
            self.match_index = dict.fromkeys(self.peers, 0)
            self.host.cancel_timer("election")
            self.send_heartbeats()

    def send_heartbeats(self) -> None:
        for peer in self.peers:
            self.replicate(peer)
        self.host.set_timer("heartbeat", HEARTBEAT_MS)

    def replicate(self, peer: str) -> None:
        previous = self.next_index[peer] - 1
        entries = tuple(self.log[previous:])
        request = AppendEntries(self.current_term, previous, self.term_at(previous), entries, self.commit_index)
        self.host.send(peer, request)

    def on_append_entries(self, leader: str, request: AppendEntries) -> None:
        rejection = AppendEntriesResponse(self.current_term, False, 0)
        if request.term < self.current_term:
            self.host.send(leader, rejection)
            return
        self.role = "follower"
        self.reset_election_timer()
        previous = request.prev_log_index
        if previous > len(self.log) or self.term_at(previous) != request.prev_log_term:
            self.host.send(leader, rejection)
            return
        for index, entry in enumerate(request.entries, start=previous + 1):
            # A late request must not delete entries that agree with it.
            if index > len(self.log) or self.term_at(index) != entry.term:
                self.log[index - 1 :] = [entry]
                self.host.store(log=self.log)
        last_new = previous + len(request.entries)
        self.commit(min(request.leader_commit, last_new))
        self.host.send(leader, AppendEntriesResponse(self.current_term, True, last_new))

    def on_append_response(self, peer: str, response: AppendEntriesResponse) -> None:
        if self.role != "leader" or response.term != self.current_term:
            return
        if response.success:
            self.match_index[peer] = max(self.match_index[peer], response.match_index)
            self.next_index[peer] = self.match_index[peer] + 1
            self.advance_commit_index()
        elif self.next_index[peer] > self.match_index[peer] + 1:
            self.next_index[peer] -= 1
            self.replicate(peer)

    def advance_commit_index(self) -> None:
        index = sorted([len(self.log), *self.match_index.values()], reverse=True)[self.majority - 1]
        # An entry of an older term can still be replaced, even if a majority has it (figure 8).
        if self.term_at(index) == self.current_term:
            self.commit(index)

    def commit(self, index: int) -> None:
        self.commit_index = max(self.commit_index, index)
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            self.host.apply(self.last_applied, self.log[self.last_applied - 1])
