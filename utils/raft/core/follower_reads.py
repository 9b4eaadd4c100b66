"""Linearizable reads on a follower (dissertation, section 6.4).

The follower asks the leader for a read index, which the leader confirms as it does for its own reads (reads.py). The
follower may serve the read once it has applied that index.
"""

from collections.abc import Callable
from dataclasses import dataclass

_REQUEST_ID_MAX = 2**63 - 1


@dataclass
class _Batch:
    """The reads that share one ReadIndex request. They all began before the request was sent."""

    read_ids: list[int]
    ticks_left: int
    read_index: int | None = None


class FollowerReads:
    """A follower's pending reads. A lost request is not resent: its reads expire after `timeout_ticks`."""

    def __init__(self, timeout_ticks: int, random_integer: Callable[[int, int], int]) -> None:
        self._timeout_ticks = timeout_ticks
        self._random_integer = random_integer
        self._new: list[int] = []
        # The batches, by request id.
        self._batches: dict[int, _Batch] = {}

    def request(self, read_id: int) -> None:
        self._new.append(read_id)

    def take_request_id(self) -> int | None:
        """Starts a batch with the new reads, and returns the id of its request. Returns None if there are none."""
        if not self._new:
            return None
        # A counter would start again after a restart. A late response to a request from before the restart could then
        # match a new request, and give its reads an outdated index.
        request_id = self._random_integer(1, _REQUEST_ID_MAX)
        self._batches[request_id] = _Batch(self._new, self._timeout_ticks)
        self._new = []
        return request_id

    def confirmed(self, request_id: int, read_index: int) -> None:
        """Records the leader's response. It stays valid if that leader is deposed later."""
        if (batch := self._batches.get(request_id)) is not None:
            batch.read_index = read_index

    def tick(self) -> None:
        for batch in self._batches.values():
            batch.ticks_left -= 1

    def take_confirmed(self, applied_index: int) -> tuple[int, ...]:
        """Removes the reads that may now be served, and returns their ids."""
        return self._take(lambda batch: batch.read_index is not None and batch.read_index <= applied_index)

    def take_expired(self) -> tuple[int, ...]:
        """Removes the reads that have timed out, and returns their ids."""
        return self._take(lambda batch: batch.ticks_left <= 0)

    def _take(self, is_due: Callable[[_Batch], bool]) -> tuple[int, ...]:
        if not self._batches:
            return ()
        due = [request_id for request_id, batch in self._batches.items() if is_due(batch)]
        return tuple(read_id for request_id in due for read_id in self._batches.pop(request_id).read_ids)
