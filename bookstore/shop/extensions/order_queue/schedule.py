"""Decides when the queue's leader hands out each job, such as a bill's step or a message.

The schedule is not replicated. A new leader may hand out every job immediately, which is safe because a job may be done
twice. The leases and pauses only avoid needless repeats.
"""

import heapq
import math
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from typing import Final, Generic, TypeVar

from order_queue.wakeups import Wakeups, loop_time
from utils.runtime.retries import Backoff

_Job = TypeVar("_Job", bound=Hashable)

_FIRST_BACKOFF_S: Final = 0.5
# An entry that has been due for this long belongs to a job that no longer exists.
_STALE_S: Final = 600.0


@dataclass
class _Entry:
    due_at: float = 0.0
    failures: int = 0
    is_leased: bool = False


class JobSchedule(Generic[_Job]):
    """The time at which each job is next due: after its lease, its pause or its backoff."""

    def __init__(self, wakeups: Wakeups, topic: str, *, lease_s: float, backoff_s_max: float) -> None:
        """`topic` is woken whenever there may be a new job."""
        self._wakeups = wakeups
        self._topic = topic
        self._lease_s = lease_s
        self._backoff = Backoff(first_s=_FIRST_BACKOFF_S, longest_s=backoff_s_max, jitter=0)
        self._entries: dict[_Job, _Entry] = {}

    async def take(self, jobs: Callable[[], Iterable[_Job]], count: int, deadline: float) -> list[_Job]:
        """Leases up to `count` due jobs. If there are none, waits until `deadline` on the event loop's clock.

        New jobs come first, and then those that have been due the longest, so slow jobs cannot starve the others.
        """
        while True:
            now = loop_time()
            self._entries = {job: entry for job, entry in self._entries.items() if entry.due_at > now - _STALE_S}
            first = heapq.nsmallest(count, jobs(), key=self._due_at)
            if (taken := [job for job in first if self._due_at(job) <= now]) or now >= deadline:
                for job in taken:
                    self._lease(job)
                return taken
            wake_at = min([deadline, *(entry.due_at for entry in self._entries.values() if entry.due_at > now)])
            await self._wakeups.wait(self._topic, wake_at - now)

    def renew(self, job: _Job) -> None:
        """Extends a lease, which may be an earlier leader's. A renewal after the job has failed is ignored."""
        if job not in self._entries or self._entries[job].is_leased:
            self._lease(job)

    def reserve(self, job: _Job, reserve_s: float) -> None:
        """Holds back a job that an earlier leader may have leased, so that its holder has time to `renew`."""
        due_at = max(self._due_at(job), loop_time() + reserve_s)
        self._entries[job] = _Entry(due_at=due_at, is_leased=True)

    def pause(self, job: _Job, pause_s: float) -> None:
        """Schedules a job that must be repeated, although nothing went wrong."""
        self._entries[job] = _Entry(loop_time() + pause_s)
        self._wakeups.wake(self._topic)

    def back_off(self, job: _Job) -> None:
        entry = self._entries.setdefault(job, _Entry())
        entry.failures += 1
        entry.is_leased = False
        entry.due_at = loop_time() + self._backoff.delay_s(entry.failures)
        self._wakeups.wake(self._topic)

    def finish(self, job: _Job) -> None:
        self._entries.pop(job, None)

    def clear(self) -> None:
        self._entries.clear()
        self._wakeups.wake(self._topic)

    def _lease(self, job: _Job) -> None:
        entry = self._entries.setdefault(job, _Entry())
        entry.due_at, entry.is_leased = loop_time() + self._lease_s, True

    def _due_at(self, job: _Job) -> float:
        return entry.due_at if (entry := self._entries.get(job)) else -math.inf
