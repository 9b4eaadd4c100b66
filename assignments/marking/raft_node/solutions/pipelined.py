"""A design like that of production libraries.

It has one timer that ticks, an object for each role, pre-votes, a leader that resigns without a quorum, a no-op entry,
small pipelined batches, and backtracking by whole terms. It stores its state and its commit index at the end of a call.
"""

import random
from dataclasses import dataclass, field
from typing import Any, NamedTuple

TICK_MS = 60
ELECTION_TICKS = 5
BATCH_MAX = 2


class Entry(NamedTuple):
    term: int
    command: str | None


class RequestVote(NamedTuple):
    term: int
    last_log_index: int
    last_log_term: int
    # A pre-vote asks about the term after `term`, and binds nobody.
    is_pre_vote: bool


class RequestVoteResponse(NamedTuple):
    term: int
    vote_granted: bool
    is_pre_vote: bool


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
    retry_index: int = 0


@dataclass
class Follower:
    leader: str | None = None


@dataclass
class Candidate:
    is_pre_vote: bool
    votes: set[str] = field(default_factory=set)


@dataclass
class Leader:
    next_index: dict[str, int]
    match_index: dict[str, int]
    heard: set[str] = field(default_factory=set)


class Node:
    def __init__(self, name: str, peers: tuple[str, ...], stored: dict[str, Any], host: Any) -> None:
        self.name, self.peers, self.host = name, peers, host
        self.saved = stored.get("state", (0, None, (Entry(0, None),), 0))
        self.current_term: int
        self.voted_for: str | None
        # The entry at index 0 is a sentinel.
        self.entries: tuple[Entry, ...]
        self.current_term, self.voted_for, self.entries, self.commit_index = self.saved
        self.last_applied = 0
        self.state: Follower | Candidate | Leader
        self.become(Follower())
        self.finish()
        # Ticks that fall together on all nodes would cause many split votes.
        host.set_timer("tick", random.uniform(10, TICK_MS))

    @property
    def role(self) -> str:
        return type(self.state).__name__.lower()

    @property
    def log(self) -> tuple[Entry, ...]:
        return self.entries[1:]

    def on_timer(self, name: str) -> None:
        self.host.set_timer(name, TICK_MS)
        self.ticks_left -= 1
        if isinstance(self.state, Leader):
            self.lead(self.state)
        elif self.ticks_left <= 0:
            self.campaign(is_pre_vote=True)
        self.finish()

    def receive(self, sender: str, message: Any) -> None:
        if message.term > self.current_term:
            self.current_term, self.voted_for, self.state = message.term, None, Follower()
        is_current = message.term == self.current_term
        match message, self.state:
            case RequestVote(), _:
                is_granted = is_current and self.vote(sender, message)
                self.host.send(sender, RequestVoteResponse(self.current_term, is_granted, message.is_pre_vote))
            case AppendEntries(), _ if is_current:
                self.become(Follower(sender))
                self.host.send(sender, self.append(message))
            case AppendEntries(), _:
                self.host.send(sender, AppendEntriesResponse(self.current_term, False, 0, len(self.entries)))
            case RequestVoteResponse(vote_granted=True), Candidate() as candidate if is_current:
                if message.is_pre_vote == candidate.is_pre_vote:
                    self.count(candidate, sender)
            case AppendEntriesResponse(), Leader() as leader if is_current:
                self.track(leader, sender, message)
        self.finish()

    def propose(self, command: str | None) -> None:
        assert isinstance(self.state, Leader)
        self.entries += (Entry(self.current_term, command),)
        for peer in self.peers:
            self.send_batch(self.state, peer)
        self.advance(self.state)
        self.finish()

    def become(self, state: Follower | Candidate | Leader) -> None:
        self.state = state
        self.ticks_left = random.randint(ELECTION_TICKS, 2 * ELECTION_TICKS)

    def finish(self) -> None:
        state = (self.current_term, self.voted_for, self.entries, self.commit_index)
        if state != self.saved:
            self.saved = state
            self.host.store(state=state)
        for index in range(self.last_applied + 1, self.commit_index + 1):
            self.host.apply(index, self.entries[index])
        self.last_applied = self.commit_index

    def is_quorum(self, count: int) -> bool:
        return 2 * count > len(self.peers) + 1

    def campaign(self, *, is_pre_vote: bool) -> None:
        if not is_pre_vote:
            self.current_term, self.voted_for = self.current_term + 1, self.name
        self.become(candidate := Candidate(is_pre_vote))
        request = RequestVote(self.current_term, len(self.entries) - 1, self.entries[-1].term, is_pre_vote)
        for peer in self.peers:
            self.host.send(peer, request)
        self.count(candidate, self.name)

    def vote(self, candidate: str, request: RequestVote) -> bool:
        if (request.last_log_term, request.last_log_index) < (self.entries[-1].term, len(self.entries) - 1):
            return False
        if request.is_pre_vote:
            return isinstance(self.state, Candidate) or self.state == Follower(leader=None)
        if self.voted_for is None:
            self.voted_for = candidate
            self.become(Follower())
        return self.voted_for == candidate

    def count(self, candidate: Candidate, voter: str) -> None:
        candidate.votes.add(voter)
        if not self.is_quorum(len(candidate.votes)):
            return
        if candidate.is_pre_vote:
            self.campaign(is_pre_vote=False)
        else:
            self.become(Leader(dict.fromkeys(self.peers, len(self.entries)), dict.fromkeys(self.peers, 0)))
            self.propose(None)

    def lead(self, leader: Leader) -> None:
        if self.ticks_left <= 0:
            has_quorum = self.is_quorum(len(leader.heard) + 1)
            leader.heard.clear()
            self.become(leader if has_quorum else Follower())
        if self.state is leader:
            for peer in self.peers:
                self.send_batch(leader, peer)

    def send_batch(self, leader: Leader, peer: str) -> None:
        """Assumes that the batch arrives. If it does not, the follower rejects the next one."""
        first = leader.next_index[peer]
        batch = self.entries[first : first + BATCH_MAX]
        leader.next_index[peer] += len(batch)
        previous_term = self.entries[first - 1].term
        self.host.send(peer, AppendEntries(self.current_term, first - 1, previous_term, batch, self.commit_index))

    def append(self, request: AppendEntries) -> AppendEntriesResponse:
        index = request.prev_log_index
        if index >= len(self.entries):
            return AppendEntriesResponse(self.current_term, False, 0, len(self.entries))
        if (term := self.entries[index].term) != request.prev_log_term:
            return AppendEntriesResponse(self.current_term, False, 0, [it.term for it in self.entries].index(term))
        end = index + 1 + len(request.entries)
        if self.entries[index + 1 : end] != request.entries:
            self.entries = self.entries[: index + 1] + request.entries
        self.commit_index = max(self.commit_index, min(request.leader_commit, end - 1))
        return AppendEntriesResponse(self.current_term, True, end - 1)

    def track(self, leader: Leader, peer: str, response: AppendEntriesResponse) -> None:
        leader.heard.add(peer)
        if response.success:
            leader.match_index[peer] = max(leader.match_index[peer], response.match_index)
            self.advance(leader)
        else:
            retry_index = min(response.retry_index, leader.next_index[peer])
            leader.next_index[peer] = max(retry_index, leader.match_index[peer] + 1)
        if leader.next_index[peer] < len(self.entries):
            self.send_batch(leader, peer)

    def advance(self, leader: Leader) -> None:
        for index in range(self.commit_index + 1, len(self.entries)):
            copies = 1 + sum(match >= index for match in leader.match_index.values())
            if self.is_quorum(copies) and self.entries[index].term == self.current_term:
                self.commit_index = index
