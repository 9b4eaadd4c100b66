"""Checks the safety properties after every call. They depend only on the nodes' states, and not on their design."""

from collections.abc import Sequence
from typing import NamedTuple

from assignments.marking.raft_node.host import Effects, Log, State
from assignments.marking.raft_node.words import entry_text, log_text
from assignments.marking.submission import Broken


class _Commit(NamedTuple):
    """The first node whose commit index covered an entry, and that node's term."""

    node: str
    term: int


class Safety:
    """`states` has each node's latest state, and `committed` the entries that any node has ever committed."""

    def __init__(self, nodes: Sequence[str]) -> None:
        self.states = dict.fromkeys(nodes, State())
        self.committed: Log = ()
        self.last_applied = dict.fromkeys(nodes, 0)
        self.proposed: list[str] = []
        self._commits: list[_Commit] = []
        self._leaders: dict[int, str] = {}
        # For each index and term, the first node with such an entry, and its log up to there.
        self._prefixes: dict[tuple[int, int], tuple[str, Log]] = {}
        # Each node's state at its latest response, without the entries that it has deleted since.
        self._promised = dict(self.states)

    def check(self, name: str, state: State, effects: Effects, *, has_restarted: bool) -> None:
        """Raises Broken."""
        before, self.states[name] = self.states[name], state
        if has_restarted:
            self.last_applied[name] = 0
            self._check_persistence(name, state)
        if state != before:
            self._check_change(name, State(log=before.log) if has_restarted else before, state)
        for index, entry in effects.applied:
            self._check_applied(name, index, entry)
        if any(type(message).__name__.endswith("Response") for _, message in effects.sent):
            self._promised[name] = state

    def _check_change(self, name: str, before: State, state: State) -> None:
        term = state.current_term
        if state.role == "leader" and (first := self._leaders.setdefault(term, name)) != name:
            raise Broken("election safety", f"{first} and {name} both lead term {term}")
        kept = _common_length(before.log, state.log)
        if kept < len(before.log):
            if before.role == state.role == "leader" and before.current_term == term:
                lost = f"entry {kept + 1} ({entry_text(before.log[kept])})"
                raise Broken("leader append-only", f"{name} deletes its {lost} while it leads term {term}")
            self._promised[name] = self._promised[name]._replace(log=self._promised[name].log[:kept])
        for index in range(kept + 1, len(state.log) + 1):
            self._check_matching(name, state.log[:index])
        known = len(self.committed)
        self._check_commit_index(name, state)
        if kept < len(before.log) or known < len(self.committed):
            self._check_majority()
        for other, its in self.states.items():
            if its.role == "leader":
                self._check_completeness(other, its)

    def _check_matching(self, name: str, prefix: Log) -> None:
        index, (term, _) = len(prefix), prefix[-1]
        first, other = self._prefixes.setdefault((index, term), (name, prefix))
        if other != prefix:
            logs = f"{name} has {log_text(prefix)}, and {first} had {log_text(other)}"
            raise Broken("log matching", f"up to entry {index} of term {term}, {logs}")

    def _check_commit_index(self, name: str, state: State) -> None:
        if state.commit_index > len(state.log):
            what = f"{name} has commit_index {state.commit_index}, but its log {log_text(state.log)} is shorter"
            raise Broken("state machine safety", what)
        own = state.log[: state.commit_index]
        if (same := _common_length(own, self.committed)) < min(len(own), len(self.committed)):
            what = f"{name} has {entry_text(own[same])} as entry {same + 1}, and commit_index {state.commit_index}"
            other = f"{self._commits[same].node} committed {entry_text(self.committed[same])} there"
            raise Broken("state machine safety", f"{what}, but {other}")
        for entry in own[same:]:
            if (command := entry[1]) is not None and command not in self.proposed:
                raise Broken("validity", f"{name} commits the command {command!r}, which no client has proposed")
            if command is not None and any(command == earlier for _, earlier in self.committed):
                raise Broken("validity", f"{name} commits the command {command!r} at a second index")
            self.committed += (entry,)
            self._commits.append(_Commit(name, state.current_term))

    def _check_majority(self) -> None:
        lengths = sorted(_common_length(state.log, self.committed) for state in self.states.values())
        if (safe := lengths[(len(lengths) - 1) // 2]) < len(self.committed):
            holders = f"{sum(length > safe for length in lengths)} of {len(lengths)} logs"
            raise Broken("durable commit", f"{self._commit_text(safe)}, is in only {holders}")

    def _check_completeness(self, name: str, state: State) -> None:
        same = _common_length(state.log, self.committed)
        if same < len(self.committed) and self._commits[same].term < state.current_term:
            what = f"{name} leads term {state.current_term} without {self._commit_text(same)}"
            raise Broken("leader completeness", what)

    def _check_applied(self, name: str, index: int, entry: tuple[int, str | None]) -> None:
        state, expected = self.states[name], self.last_applied[name] + 1
        if index != expected:
            problem = f"its state machine expects entry {expected}"
        elif index > state.commit_index:
            problem = f"its commit_index is {state.commit_index}"
        elif entry != state.log[index - 1]:
            problem = f"its log has {entry_text(state.log[index - 1])} there"
        else:
            self.last_applied[name] = index
            return
        raise Broken("state machine safety", f"{name} applies {entry_text(entry)} as entry {index}, but {problem}")

    def _check_persistence(self, name: str, state: State) -> None:
        promised = self._promised[name]
        if state.current_term < promised.current_term:
            now, then = f"current_term {state.current_term}", str(promised.current_term)
        elif state.current_term == promised.current_term and promised.voted_for not in (None, state.voted_for):
            now, then = f"voted_for {state.voted_for}", str(promised.voted_for)
        elif state.log[: len(promised.log)] != promised.log:
            now, then = f"the log {log_text(state.log)}", log_text(promised.log)
        else:
            return
        raise Broken("persistence", f"{name} restarts with {now}, but had {then} when it last sent a response")

    def _commit_text(self, place: int) -> str:
        node, term = self._commits[place]
        return f"entry {place + 1} ({entry_text(self.committed[place])}), which {node} committed in term {term}"


def _common_length(one: Log, other: Log) -> int:
    length = min(len(one), len(other))
    if one[:length] == other[:length]:
        return length
    return next(place for place in range(length) if one[place] != other[place])
