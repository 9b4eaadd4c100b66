"""The in-memory Raft log, which tracks which entries are committed, applied, or handed to the disk writer."""

import bisect
from collections.abc import Iterable, Sequence

from utils.raft.core.configuration import Configuration, Configurations, configuration_of
from utils.raft.core.founding import founding_id_in
from utils.raft.core.messages import LogBase, LogEntry, RaftSnapshot
from utils.raft.core.ready import Compaction


class RaftLog:
    """Holds consecutive entries after `base`. Their terms never decrease, and committed entries never change."""

    def __init__(
        self, snapshot: RaftSnapshot, base: LogBase, entries: Iterable[LogEntry], bootstrap: Configuration
    ) -> None:
        """`snapshot` covers `base`, and may also cover some entries that are kept for lagging followers.

        The `bootstrap` configuration applies until an entry or a snapshot provides one.
        """
        self.base = base
        self.commit_index = snapshot.last_included_index
        self._entries = list(entries)
        self._check_consecutive(base.index, self._entries)
        assert self.term_at(self.commit_index) == snapshot.last_included_term, "the log does not match the snapshot"
        self._unwritten_index = self.last_index + 1
        # The index of the last entry that has been included in a Ready for the state machine to apply.
        self.applied_index = self.commit_index
        self._is_base_new = False
        # The id of the founding that began this log, or None while the log is empty.
        self.founding_id = snapshot.founding_id if snapshot.last_included_index else None
        self._note_founding(self._entries)
        self.bootstrap = bootstrap
        self._configurations = self._configurations_of(snapshot)
        self._configurations.appended(self.entries_between(self.commit_index + 1, self.last_index), self.commit_index)

    @property
    def configuration(self) -> Configuration:
        """The configuration in effect: the latest one in the log, committed or not."""
        return self._configurations.latest

    @property
    def configuration_index(self) -> int:
        return self._configurations.latest_index

    @property
    def last_index(self) -> int:
        return self.base.index + len(self._entries)

    @property
    def last_term(self) -> int:
        return self._entries[-1].term if self._entries else self.base.term

    @property
    def commit_term(self) -> int:
        term = self.term_at(self.commit_index)
        assert term is not None
        return term

    def term_at(self, index: int) -> int | None:
        """Returns None if `index` is before the log's base or after its last entry."""
        if index == self.base.index:
            return self.base.term
        if self.base.index < index <= self.last_index:
            return self._entries[index - self.base.index - 1].term
        return None

    def entries_between(self, first_index: int, last_index: int) -> list[LogEntry]:
        """Both bounds are inclusive. `first_index` must not have been compacted."""
        assert first_index > self.base.index
        return self._entries[first_index - self.base.index - 1 : max(0, last_index - self.base.index)]

    def is_candidate_up_to_date(self, last_log_index: int, last_log_term: int) -> bool:
        """Returns True if the candidate's log is at least as up to date as this one (paper, section 5.4.1)."""
        return (last_log_term, last_log_index) >= (self.last_term, self.last_index)

    def append(self, entries: Sequence[LogEntry]) -> None:
        self._check_consecutive(self.last_index, entries)
        self._entries.extend(entries)
        self._note_founding(entries)
        self._configurations.appended(entries, self.commit_index)

    def first_conflict(self, entries: Sequence[LogEntry]) -> int | None:
        """Returns the index of the first given entry that is missing from this log or has a different term here."""
        for entry in entries:
            if self.term_at(entry.index) != entry.term:
                return entry.index
        return None

    def truncate_from(self, index: int) -> None:
        """Removes the entry at `index` and all later ones."""
        assert index > self.commit_index, f"entry {index} conflicts, but {self.commit_index} is committed"
        del self._entries[index - self.base.index - 1 :]
        self._unwritten_index = min(self._unwritten_index, index)
        self._configurations.truncated_from(index)

    def commit_to(self, index: int) -> None:
        """Advances the commit index to `index`. A lower index is ignored."""
        if index > self.commit_index:
            assert index <= self.last_index, f"entry {index} is committed, but the log ends at {self.last_index}"
            self.commit_index = index

    def conflict_hint(self, prev_log_index: int) -> tuple[int, int]:
        """Returns (first index, term) for the term in which this log conflicts with the leader's.

        The leader can then skip the whole term (paper, end of section 5.3). If this log is too short to have a
        conflicting entry, returns its last index plus one, and term 0.
        """
        term = self.term_at(prev_log_index)
        if term is None:
            return self.last_index + 1, 0
        first_of_term = self.base.index + 1 + bisect.bisect_left(self._entries, term, key=_term)
        return max(first_of_term, self.commit_index + 1), term

    def last_index_of_term(self, term: int) -> int | None:
        """Returns the last index with this term, counting the log's base, or None if there is no such index."""
        end = bisect.bisect_right(self._entries, term, key=_term)
        return self.base.index + end if self.term_at(self.base.index + end) == term else None

    def term_starts(self, count: int) -> tuple[tuple[int, int], ...]:
        """Returns (first known index, term) for the last `count` terms, oldest first. The log's base is known."""
        starts: list[tuple[int, int]] = []
        index = self.last_index
        while len(starts) < count and (term := self.term_at(index)):
            first = self.base.index + (term != self.base.term) + bisect.bisect_left(self._entries, term, key=_term)
            starts.append((first, term))
            index = first - 1
        return tuple(reversed(starts))

    def compact(self, index: int) -> None:
        """Removes the entries up to `index`, which a durable snapshot covers."""
        if index <= self.base.index:
            return
        assert index <= min(self.applied_index, self._unwritten_index - 1), f"{index} is not applied and written yet"
        term = self.term_at(index)
        assert term is not None
        del self._entries[: index - self.base.index]
        self.base = LogBase(index, term)
        self._is_base_new = True

    def replace_by(self, snapshot: RaftSnapshot) -> None:
        """Replaces the whole log with the leader's snapshot, which counts as committed and applied."""
        assert snapshot.last_included_index > self.commit_index
        self.base = LogBase(snapshot.last_included_index, snapshot.last_included_term)
        self._entries.clear()
        self.founding_id = snapshot.founding_id
        self.commit_index = self.applied_index = self.base.index
        self._unwritten_index = self.base.index + 1
        self._is_base_new = True
        self._configurations = self._configurations_of(snapshot)

    # Each take_* method returns only what is new since its last call.

    def take_compaction(self) -> Compaction | None:
        if not self._is_base_new:
            return None
        self._is_base_new = False
        return Compaction(self.base, tuple(self.entries_between(self.base.index + 1, self._unwritten_index - 1)))

    def take_unwritten(self) -> tuple[LogEntry, ...]:
        entries = tuple(self.entries_between(self._unwritten_index, self.last_index))
        self._unwritten_index = self.last_index + 1
        return entries

    def take_committed(self, limit: int) -> tuple[LogEntry, ...]:
        first_index = self.applied_index + 1
        self.applied_index = min(self.commit_index, self.applied_index + limit)
        return tuple(self.entries_between(first_index, self.applied_index))

    @property
    def has_more_committed(self) -> bool:
        return self.commit_index > self.applied_index

    def _note_founding(self, entries: Sequence[LogEntry]) -> None:
        if entries and entries[0].index == 1:
            self.founding_id = founding_id_in(entries[0])

    def _configurations_of(self, snapshot: RaftSnapshot) -> Configurations:
        data = snapshot.configuration
        return Configurations(snapshot.last_included_index, configuration_of(data) if data else self.bootstrap)

    @staticmethod
    def _check_consecutive(last_index: int, entries: Sequence[LogEntry]) -> None:
        for offset, entry in enumerate(entries, start=1):
            assert entry.index == last_index + offset, f"entry {entry.index} does not follow {last_index + offset - 1}"


def continues_from(snapshot: RaftSnapshot, base: LogBase, entries: Sequence[LogEntry]) -> bool:
    """Returns True if the stored log is consistent with the stored snapshot. Otherwise the log must be discarded.

    A snapshot becomes durable before the old log is deleted, so a crash can leave both. The old log may conflict with a
    snapshot from the leader. The old log may also end before the snapshot, because a node can apply committed entries
    and take a snapshot before it has written those entries to disk.
    """
    index, term = snapshot.last_included_index, snapshot.last_included_term
    assert base.index <= index, f"a snapshot up to {base.index} is missing: the newest one ends at {index}"
    terms = (base.term, *(entry.term for entry in entries[: index - base.index]))
    return len(terms) > index - base.index and terms[-1] == term


def _term(entry: LogEntry) -> int:
    return entry.term
