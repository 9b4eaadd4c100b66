"""Remembers which keys recent log entries changed, so that readers need not read all keys again.

The history is not part of a snapshot. A restarted node rebuilds it while it replays its log.
"""

from bisect import bisect_right
from collections.abc import Collection
from typing import Final

# A reader that has missed this many key changes must read all keys again.
KEYS_KEPT: Final = 50_000


class ChangeHistory:
    def __init__(self, *, is_complete: bool) -> None:
        """`is_complete` is False after restoring a snapshot, because the changes before the snapshot are unknown."""
        # The history covers every change after this revision. Restoring a snapshot sets the field to None, and applying
        # the next log entry sets it again.
        self._start: int | None = 0 if is_complete else None
        self._revisions: list[int] = []
        self._keys: list[tuple[str, ...]] = []
        self._size = 0
        self.revision = 0

    def record(self, revision: int, keys: Collection[str]) -> None:
        if self._start is None:
            self._start = revision - 1
        self.revision = revision
        if not keys:
            return
        self._revisions.append(revision)
        self._keys.append(tuple(keys))
        self._size += len(keys)
        # Trimming in large steps keeps the amortized cost constant.
        if self._size > 2 * KEYS_KEPT:
            dropped = 0
            while self._size - len(self._keys[dropped]) >= KEYS_KEPT:
                self._size -= len(self._keys[dropped])
                self._start = self._revisions[dropped]
                dropped += 1
            del self._revisions[:dropped], self._keys[:dropped]

    def after(self, revision: int, applied: int, keys_max: int) -> tuple[list[str], int] | None:
        """Returns the keys that changed after `revision`, and the revision up to which that list is complete.

        `applied` is the node's last applied index. The list stops growing once it has `keys_max` keys, but the keys of
        one log entry are never split. Returns None if the history does not reach back to `revision`.
        """
        if revision < (applied if self._start is None else self._start):
            return None
        keys: dict[str, None] = {}
        for position in range(bisect_right(self._revisions, revision), len(self._revisions)):
            keys.update(dict.fromkeys(self._keys[position]))
            if len(keys) >= keys_max:
                return list(keys), self._revisions[position]
        return list(keys), applied
