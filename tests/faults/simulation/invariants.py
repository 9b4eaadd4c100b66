"""The invariants that must hold after every step, under any faults.

They cover Raft's safety properties (paper, figure 3), durability, and the correctness of the outcomes that callers get.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping

from tests.faults.simulation.chain import EMPTY, HashChain
from tests.faults.simulation.machines import Applied, SimulatedMachine, decode
from tests.faults.simulation.membership import Membership
from utils.raft.core.core import RaftCore
from utils.raft.core.messages import (
    AppendEntriesRequest,
    LogEntry,
    LogEntryKind,
    RaftMessage,
    RequestVoteRequest,
    RequestVoteResponse,
)
from utils.raft.core.ready import HardState, RaftRole

# The number of entries between full comparisons of the state machines. Digests are compared after every entry.
_STATE_EVERY = 64


class InvariantViolated(AssertionError):
    """A safety property does not hold."""


def require(holds: bool, invariant: str, detail: object) -> None:
    if not holds:
        raise InvariantViolated(f"{invariant}: {detail}")


class Invariants:
    """Observes all nodes and records their history, because the nodes lose theirs when they crash or compact a log."""

    def __init__(
        self, initial_voters: Iterable[str], durable_logs: Callable[[], Mapping[str, Iterable[HashChain]]]
    ) -> None:
        """`durable_logs()` returns the durable logs of each node, by node id."""
        self.membership = Membership(initial_voters)
        self._durable_logs = durable_logs
        self._leaders: dict[int, str] = {}
        # `_votes` maps (voter, term) to the candidate. Votes that a node cast before losing its disk are kept in a
        # separate set, because the messages with those votes may still be in flight.
        self._votes: dict[tuple[str, int], str] = {}
        self._votes_of_lost_disks: set[tuple[str, int, str]] = set()
        self._prefixes: dict[tuple[int, int], int] = {}
        # One pair per committed log index: (hash of the log up to that index, term in which it was first seen
        # committed).
        self._committed: list[tuple[int, int]] = [(EMPTY, 0)]
        self._index_of_command: dict[int, int] = {}
        self._never: set[int] = set()
        self._digests: dict[int, bytes] = {0: bytes(8)}
        self._states: dict[int, bytes] = {}
        self.outcomes: Counter[str] = Counter()

    @property
    def committed_index(self) -> int:
        return len(self._committed) - 1

    @property
    def commands_committed(self) -> int:
        return len(self._index_of_command)

    @property
    def elections(self) -> int:
        return len(self._leaders)

    def prefix(self, index: int) -> int:
        """Returns the hash of the committed log up to `index`."""
        require(index <= self.committed_index, "state machine safety", f"{index} is covered, but not committed")
        return self._committed[index][0]

    # Log invariants

    def entries_taken(self, log: HashChain, entries: Iterable[LogEntry]) -> None:
        """Checks Log Matching: entries with the same index and term are preceded by the same entries."""
        for entry in entries:
            prefix = log.at(entry.index)
            assert prefix is not None
            if (entry.index, entry.term) not in self._prefixes and entry.index > self.committed_index:
                self.membership.appended(entry)
            known = self._prefixes.setdefault((entry.index, entry.term), prefix)
            require(known == prefix, "log matching", f"two logs differ at or before {entry.index} of term {entry.term}")

    def elected(self, node_id: str, term: int, log: HashChain, voters: Collection[str]) -> None:
        """Checks Election Safety, Leader Completeness, and that a majority voted for the leader in its term."""
        leader = self._leaders.setdefault(term, node_id)
        require(leader == node_id, "election safety", f"{leader} and {node_id} both lead in term {term}")
        votes = sum(voter == node_id or self._has_voted(voter, term, node_id) for voter in voters)
        require(votes > len(voters) // 2, "election by majority", f"{node_id} has {votes} votes in term {term}")
        for index in range(self.committed_index, 0, -1):
            prefix, committed_in_term = self._committed[index]
            if committed_in_term < term:
                detail = f"{node_id} leads in term {term} without entry {index}, committed in term {committed_in_term}"
                require(log.holds(index, prefix), "leader completeness", detail)
                return

    def _has_voted(self, voter: str, term: int, candidate: str) -> bool:
        return self._votes.get((voter, term)) == candidate or (voter, term, candidate) in self._votes_of_lost_disks

    def committed(self, log: HashChain, previous_index: int, voters_before: Collection[str], core: RaftCore) -> None:
        """Checks the commit index and the committed entries.

        The index must never decrease. Each committed entry must be the same on all nodes, and stored on a majority.

        `voters_before` is the set of voters at the previous check. It is needed because, between two checks, a node may
        commit an entry under that configuration and then append a new configuration.
        """
        index = core.commit_index
        require(index >= previous_index, "commit never regresses", f"{previous_index} to {index}")
        if core.role is RaftRole.LEADER and index > self.committed_index:
            term = core._state.log.term_at(index)
            detail = f"{index} is of term {term}, not {core.current_term}"
            require(term == core.current_term, "only entries of the current term commit by counting", detail)
        # Entries that are covered by a snapshot were already checked when the node installed the snapshot.
        for position in range(max(previous_index + 1, log.base_index), index + 1):
            prefix = log.at(position)
            assert prefix is not None
            if position <= self.committed_index:
                same = self._committed[position][0] == prefix
                require(same, "state machine safety", f"two entries committed at {position}")
                continue
            holding = {
                voter
                for voter, logs in self._durable_logs().items()
                if any(log.holds(position, prefix) for log in logs)
            }
            is_held = any(
                len(holding & set(voters)) > len(voters) // 2 for voters in (core.configuration.voters, voters_before)
            )
            require(is_held, "durable commit", f"{position} is on the disks of {sorted(holding)} only")
            self._committed.append((prefix, core.current_term))
            [entry] = core._state.log.entries_between(position, position)
            self._note_commit(entry)

    def message_sent(self, message: RaftMessage, durable: HardState) -> None:
        """Checks that a node votes once per term, and that its vote or leadership is durable before it is sent."""
        match message.body:
            case AppendEntriesRequest(term=term):
                detail = f"{message.sender} says it leads in {term}, its disk: {durable}"
                require(durable.current_term >= term, "durable leadership", detail)
                return
            case RequestVoteRequest(term=term):
                candidate = message.sender
            case RequestVoteResponse(term=term, granted=True):
                candidate = message.recipient
            case _:
                return
        voted = self._votes.setdefault((message.sender, term), candidate)
        detail = f"{message.sender} voted for {voted} and {candidate} in {term}"
        require(voted == candidate, "one vote per term", detail)
        is_durable = durable.current_term > term or (durable.current_term == term and durable.voted_for == candidate)
        require(is_durable, "durable vote", f"{message.sender} says it voted in {term}, its disk: {durable}")

    def disk_lost(self, node_id: str) -> None:
        """Lets the replacement for `node_id` vote in terms in which the old node has already voted.

        The old votes remain valid. If they helped to elect a second leader, `elected` would report it.
        """
        for term in [term for voter, term in self._votes if voter == node_id]:
            self._votes_of_lost_disks.add((node_id, term, self._votes.pop((node_id, term))))

    def term_forgotten(self, term: int) -> None:
        """Lets a term be used again, because its leader was a lone voter that crashed before it had stored it."""
        self._leaders.pop(term, None)
        self._prefixes = {key: prefix for key, prefix in self._prefixes.items() if key[1] != term}

    def terms_forgotten(self, *, after: int) -> None:
        """Lets a cluster use the terms above `after` again, because the operator has accepted their loss."""
        self._leaders = {term: leader for term, leader in self._leaders.items() if term <= after}
        self._prefixes = {(index, term): prefix for (index, term), prefix in self._prefixes.items() if term <= after}

    # State machine invariants

    def applied(self, node_id: str, index: int, machine: SimulatedMachine) -> None:
        """Checks State Machine Safety. Compares digests of the applied commands, and sometimes the full states."""
        if index == 0:
            known = machine.digest in self._digests.values()
            require(known, "state machine safety", f"{node_id} got a snapshot of a state that no node has had")
            return
        require(index <= self.committed_index, "state machine safety", f"{index} applied uncommitted")
        known_digest = self._digests.setdefault(index, machine.digest)
        require(known_digest == machine.digest, "state machine safety", f"{node_id} differs at {index}")
        if index % _STATE_EVERY == 0:
            self.compare_state(node_id, index, machine)

    def compare_state(self, node_id: str, index: int, machine: SimulatedMachine) -> None:
        state = machine.state
        require(self._states.setdefault(index, state) == state, "state machine safety", f"{node_id}'s state at {index}")

    # Invariants of the results returned to callers

    def check_result(self, number: int, result: Applied, committed_before: int) -> None:
        """Checks that the command was committed at the reported index.

        That index must follow every entry that was already committed when the command was proposed.
        """
        index = self._index_of_command.get(number)
        detail = f"command {number} is at {index}, its caller was told {result.index}"
        require(index == result.index, "correct result", detail)
        require(self._digests[result.index] == result.digest, "correct result", f"of command {number}")
        require(result.index > committed_before, "linearizable write", f"command {number}")
        self.outcomes["result"] += 1

    def check_never_applied(self, number: int, outcome: str) -> None:
        """Checks that a command reported as refused or dropped is never committed."""
        detail = f"command {number} was {outcome}, and is committed"
        require(number not in self._index_of_command, "dropped means never applied", detail)
        self._never.add(number)
        self.outcomes[outcome] += 1

    def read_done(self, node_id: str, last_applied: int, committed_before: int, *, leads: bool) -> None:
        """Checks linearizability: a read sees every entry that was committed on any node before the read began."""
        detail = f"{node_id} reads at {last_applied}; {committed_before} was committed before"
        require(last_applied >= committed_before, "linearizable read", detail)
        self.outcomes["read" if leads else "follower read"] += 1

    def _note_commit(self, entry: LogEntry) -> None:
        self.membership.entry_committed(entry)
        if entry.kind is not LogEntryKind.COMMAND:
            return
        number = decode(entry.data).number
        require(number not in self._never, "dropped means never applied", f"command {number} is committed")
        again = f"command {number} at {self._index_of_command.get(number)} and {entry.index}"
        require(number not in self._index_of_command, "committed once", again)
        self._index_of_command[number] = entry.index
