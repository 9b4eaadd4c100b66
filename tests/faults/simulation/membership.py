"""Tracks a run's membership, so that faults and commands stay within what the cluster promises to survive."""

from collections import Counter
from collections.abc import Collection, Iterable

from utils.raft.core.configuration import Configuration, configuration_of
from utils.raft.core.messages import LogEntry, LogEntryKind


class Membership:
    def __init__(self, initial_voters: Iterable[str]) -> None:
        # Every committed configuration, oldest first.
        self.history = [Configuration(dict.fromkeys(initial_voters, ""))]
        # The configurations that some log has had, and that may still be committed, each with its index.
        self._uncommitted: list[tuple[int, Configuration]] = []
        # The number of unfinished commands that remove each node.
        self.removals: Counter[str] = Counter()

    @property
    def committed(self) -> Configuration:
        return self.history[-1]

    @property
    def possible(self) -> list[Configuration]:
        """The configurations by which a leader may be elected."""
        return [self.committed, *(configuration for _, configuration in self._uncommitted)]

    def appended(self, entry: LogEntry) -> None:
        if entry.kind is LogEntryKind.CONFIGURATION:
            self._uncommitted.append((entry.index, configuration_of(entry.data)))

    def entry_committed(self, entry: LogEntry) -> None:
        self._uncommitted = [(index, it) for index, it in self._uncommitted if index > entry.index]
        if entry.kind is LogEntryKind.CONFIGURATION:
            self.history.append(configuration_of(entry.data))

    def may_be_member(self, node_id: str) -> bool:
        return any(node_id in configuration.members for configuration in self.possible)

    def survives(self, faulty: Collection[str], *, removed: Collection[str] = ()) -> bool:
        """Returns True if the faulty nodes stay a minority, however the unfinished changes and `removed` end.

        In the worst case, only healthy nodes are removed, and only faulty learners are promoted.
        """
        leaving = {*+self.removals, *removed}
        for configuration in self.possible:
            faulty_members = configuration.members.keys() & faulty
            healthy_voters = configuration.voters.keys() - faulty - leaving
            if faulty_members and len(healthy_voters) <= len(faulty_members):
                return False
        return True
