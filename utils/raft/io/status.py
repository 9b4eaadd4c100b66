"""A node's status, and notifications when it changes."""

import asyncio
import time
from collections import deque
from collections.abc import Coroutine
from typing import Any

import msgspec

from utils.observe.logging import get_logger
from utils.raft.core.messages import Doubt
from utils.raft.core.ready import RaftRole
from utils.storage.disk_watcher import SLOW_WRITE_S, DiskWatcher

log = get_logger()

CHANGES_KEPT = 64


class RaftStatus(msgspec.Struct, frozen=True):
    """`ready` means that the node is the leader, has applied an entry of its term, and is not stepping down."""

    node_id: str
    role: RaftRole
    term: int
    leader_id: str | None
    leader_address: str | None
    commit_index: int
    last_applied: int
    last_log_index: int
    ready: bool
    # The log index of the newest configuration, or 0 for the initial one.
    configuration_index: int = 0
    # The candidate that this node voted for in the current term.
    voted_for: str | None = None
    # A node in doubt counts in no majority until it has recovered (core/recovery.py).
    doubt: Doubt = Doubt.NONE
    last_log_term: int = 0
    # Nodes with different ids ignore each other (core/founding.py). It is None until the first entry is committed.
    founding_id: int | None = None
    # See `disk_problem_of`.
    disk_problem: str = ""


class MemberStatus(msgspec.Struct, frozen=True):
    """`match_index` and `is_active` are None unless this node is the leader."""

    node_id: str
    address: str
    is_voter: bool
    # The highest log index that the leader knows to be durable on this member.
    match_index: int | None = None
    # The member has responded to the leader recently.
    is_active: bool | None = None
    # The leader knows that the member is recovering its data.
    is_in_doubt: bool = False


class StatusChange(msgspec.Struct, frozen=True):
    """The status after a change. `number` counts the changes, and `at_ms` is Unix time."""

    number: int
    at_ms: int
    status: RaftStatus


class StatusWatch:
    """Notifies waiting tasks when the node's status changes, and keeps a history of recent changes.

    Appending, committing or applying entries does not count as a change.
    """

    def __init__(self) -> None:
        self._published: tuple[object, ...] = ()
        self._was_ready = False
        self._change = asyncio.Event()
        self._changes: deque[StatusChange] = deque(maxlen=CHANGES_KEPT)

    def changed(self) -> Coroutine[Any, Any, None]:
        """Returns a coroutine that waits for the next change.

        Any change after this call counts, even if the coroutine has not been awaited yet.
        """
        return _wait(self._change)

    def changes_after(self, number: int) -> list[StatusChange]:
        """Returns the stored changes whose numbers are greater than `number`.

        If `number` is ahead of the newest change, which happens after this node restarts, returns all stored changes.
        """
        newest = self._changes[-1].number if self._changes else 0
        return [change for change in self._changes if change.number > number or number > newest]

    def publish(self, status: RaftStatus, *more: object) -> None:
        """Wakes the waiting tasks if the status or any value in `more` has changed."""
        now = (
            status.role,
            status.term,
            status.leader_id,
            status.ready,
            status.voted_for,
            status.configuration_index,
            status.doubt,
            *more,
        )
        if now == self._published:
            return
        self._published = now
        number = self._changes[-1].number + 1 if self._changes else 1
        self._changes.append(StatusChange(number, time.time_ns() // 1_000_000, status))
        if status.ready and not self._was_ready:
            log.info("this node leads and is ready", term=status.term, last_applied=status.last_applied)
        self._was_ready = status.ready
        change, self._change = self._change, asyncio.Event()
        change.set()


def disk_problem_of(disk: DiskWatcher) -> str:
    """Completes the sentence "The disk ...", or is empty."""
    if disk.is_full:
        return "is full"
    if disk.is_hung:
        return f"hangs: a write has not completed in {disk.hung_after_s:g} s"
    if disk.is_slow:
        return f"is slow: each of its latest writes took at least {SLOW_WRITE_S:g} s"
    return ""


async def _wait(event: asyncio.Event) -> None:
    await event.wait()
