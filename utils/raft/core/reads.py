"""Linearizable reads without log entries: ReadIndex (dissertation, section 6.4).

The leader records its commit index when a read arrives. The leader then confirms its leadership: a majority must
respond to requests that carry the read's id. The read may be served once the state machine has also applied the
recorded index.
"""

from collections import deque
from collections.abc import Collection

from utils.raft.core.configuration import majority_of


class Reads:
    """A leader's pending reads. Read ids increase, so acknowledging a read also acknowledges all earlier reads."""

    def __init__(self, node_id: str, first_own_index: int) -> None:
        """`first_own_index` is the index of the leader's no-op entry.

        Until that entry is committed, the leader's commit index may be stale.
        """
        self._node_id = node_id
        self._first_own_index = first_own_index
        self._acknowledged: dict[str, int] = {}
        self._waiting: deque[tuple[int, int]] = deque()
        self.newest_id = 0

    def request(self, read_id: int, commit_index: int) -> None:
        """`read_id` must be greater than all earlier ids."""
        self._waiting.append((read_id, self.read_index(commit_index)))
        self.newest_id = read_id

    def read_index(self, commit_index: int) -> int:
        """Returns the index that a read which arrives now must wait for."""
        return max(commit_index, self._first_own_index)

    def acknowledged(self, peer: str, read_id: int) -> None:
        """Records that `peer` responded, in this leader's term, to a request that carried `read_id`."""
        self._acknowledged[peer] = max(self._acknowledged.get(peer, 0), read_id)

    def take_confirmed(self, applied_index: int, voters: Collection[str]) -> tuple[int, ...]:
        """Removes the reads that may now be served, and returns their ids."""
        if not self._waiting:
            return ()
        read_ids = [self.newest_id if voter == self._node_id else self._acknowledged.get(voter, 0) for voter in voters]
        acknowledged = sorted(read_ids, reverse=True)[majority_of(voters) - 1]
        confirmed = []
        while self._waiting and self._waiting[0][0] <= acknowledged and self._waiting[0][1] <= applied_index:
            confirmed.append(self._waiting.popleft()[0])
        return tuple(confirmed)
