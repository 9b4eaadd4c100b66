"""Keeps PostgreSQL complete after it has lost its disk or its last commits. The keeper runs only on the queue's leader.

| PostgreSQL | the keeper |
|---|---|
| is slow or down | clears nothing for eviction, so the orders stay in the queue |
| has restarted, perhaps empty or from an old copy | compares every order in the queue, and writes those that differ |
| is far behind after an outage | lets the recorder catch up first, so that no order is written twice |
| is replaced by a standby | does the same, and again after every write that still reaches the old primary |
| lacks evicted orders, or their latest changes | counts them and raises an alarm, until they are restored or accepted |
| lacks an order that the recorder cannot write | does not count it, because that order is read from memory |
| has lost an order that cannot be written again | counts it too, keeps it in memory, and retries |

Writes are idempotent and never replace a newer row, so a deposed leader does no harm.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from order_queue.machine import QueueMachine
from order_queue.records.archive_store import ArchiveStore, LastBackup
from order_queue.records.failing_rows import write_all_possible
from order_queue.records.record_store import STORE_ERRORS
from order_queue.records.watermark import RecordWatermark, passing, recorded_up_to
from order_queue.wakeups import UNRECORDED, Wakeups
from utils.domain.order_record import OrderRecord
from utils.observe.logging import get_logger
from utils.raft.consensus import Consensus
from utils.rpc.errors import FailedPrecondition
from utils.runtime.retries import keep_running, repeat

log = get_logger()

CHECK_INTERVAL_S: Final = 5.0
# Decoding a batch blocks the event loop.
_BATCH: Final = 200
# With more unrecorded orders than this, a comparison waits for the recorder.
BACKLOG_MAX: Final = 5_000


class CatchingUpError(TimeoutError):
    """PostgreSQL cannot be checked yet. Callers retry, as after any of STORE_ERRORS."""


class ArchiveKeeper:
    """Compares PostgreSQL with the queue, and repairs it. Every method except `run` may raise one of STORE_ERRORS."""

    def __init__(self, node: Consensus, machine: QueueMachine, wakeups: Wakeups, store: ArchiveStore) -> None:
        self._node = node
        self._machine = machine
        self._wakeups = wakeups
        self._store = store
        self._lock = asyncio.Lock()
        # Checks are numbered from 1. `_last_passed` is the latest that ended without an error.
        self._checks_begun = self._last_passed = 0
        # The term and PostgreSQL's incarnation in which all orders were last compared.
        self._compared: tuple[int, str] | None = None
        # PostgreSQL must have `_expected` orders that were completed up to the log index `_expected_at`.
        self._expected = self._expected_at = 0
        # That number leaves out these orders, which the comparison could not write.
        self._unexpected_ids: list[str] = []
        # The recorded orders in memory that PostgreSQL has lost, and that cannot be written again.
        self._unrepaired_ids: set[str] = set()
        # The recorder sets this to the unrecorded orders that it cannot write.
        self.failing_ids: frozenset[str] = frozenset()
        # The servers that the recorder has written to since the last check.
        self._written_to: set[str] = set()
        # The number of recorded orders that PostgreSQL lacks or has in an old state, unless their loss is accepted.
        self.missing = 0
        # Those of them that PostgreSQL has in an old state.
        self.outdated_ids: list[str] = []
        # Whether PostgreSQL has other orders in an old state, which the owner has accepted.
        self.has_accepted_changes = False

    def note_write(self, server: str) -> None:
        self._written_to.add(server)

    async def run(self) -> None:
        async def step() -> None:
            if self._node.status.ready:
                await self.check()
            else:
                await self._node.changed()

        try:
            await keep_running(repeat, "check the order records", step, every_s=CHECK_INTERVAL_S, survives=STORE_ERRORS)
        finally:
            await self._store.close()

    async def check(self, *, thorough: bool = False) -> None:
        """Writes the orders that PostgreSQL may have lost, and updates `missing`."""
        begun_before = self._checks_begun
        async with self._lock:
            # Concurrent callers share a check, provided that it began after their calls.
            if thorough or self._last_passed <= begun_before:
                self._checks_begun += 1
                await self._check(thorough=thorough)
                self._last_passed = self._checks_begun

    async def check_once_per_term(self) -> None:
        """Makes sure that a new leader knows which changes are lost, and which of those losses are accepted."""
        if self._compared is None or self._compared[0] != self._node.status.term:
            await self.check()

    async def complete_incarnation(self) -> str | None:
        """Returns PostgreSQL's incarnation if it has every recorded change whose loss is not accepted, or else None."""
        await self.check()
        return self._compared[1] if self._compared and not self.missing else None

    async def accept_loss(self, orders: int) -> None:
        """Stops counting the missing orders, if there are any. Raises FailedPrecondition unless they are `orders`."""
        await self.check(thorough=True)
        async with self._lock:
            if not self.missing:
                return
            if orders != self.missing:
                raise FailedPrecondition(f"the number of lost orders is {self.missing}, not {orders}")
            absent = orders - len(self.outdated_ids)
            await self._store.set_accepted_loss((await self._store.last_backup()).accepted_loss + absent)
            await self._store.accept_lost_changes(self.outdated_ids)
            self.outdated_ids = await self._find_outdated()
            self.missing = len(self.outdated_ids)
        log.warning("the owner has accepted the loss of order records", orders=orders)

    async def clear_for_eviction(self, up_to_index: int, orders_max: int, *, is_forced: bool) -> RecordWatermark:
        """Returns up to where orders may be evicted, after making sure that PostgreSQL has them.

        `is_forced` means that the queue is out of memory. A live shop then evicts even what no backup has.
        """
        await self.check()
        backup = await self._store.last_backup()
        kept_ids = self.failing_ids | self._unrepaired_ids
        if self._machine.is_live and not is_forced:
            up_to_index = min(up_to_index, backup.up_to_index)
            kept_ids = kept_ids.union(backup.except_ids)
        cleared = passing(self._machine, up_to_index, kept_ids)
        evictable = self._machine.evictable(cleared.up_to_index, orders_max, cleared.except_ids)
        records, failed_ids = await self._repair(evictable)
        if failed_ids:
            # The next check counts these orders, and the next eviction passes them.
            self._compared = None
        if failed_ids or not records:
            return RecordWatermark(0)
        if unprotected := sum(not backup.has(record) for record in records):
            await self._store.add_unprotected(unprotected)
            if self._machine.is_live:
                log.warning("evicting orders that are in no backup", orders=unprotected)
        return cleared

    async def last_backup(self) -> LastBackup:
        last = await self._store.last_backup()
        evicted = self._machine.completed_count - self._machine.remembered_count
        if last.finished_at_ms:
            return last
        absent = self.missing - len(self.outdated_ids) + last.accepted_loss
        return LastBackup(unprotected=max(0, evicted - absent), accepted_loss=last.accepted_loss, problem=last.problem)

    def recorded(self) -> RecordWatermark:
        """Returns what PostgreSQL has, and so what a backup of its tables would cover."""
        last_applied = self._node.status.last_applied + self._machine.skipped
        up_to_index = recorded_up_to(self._machine, last_applied, self.failing_ids)
        return passing(self._machine, up_to_index, self.failing_ids | self._unrepaired_ids)

    async def record_backup(self, covered: RecordWatermark, location: str = "") -> None:
        await self.check()
        await self._store.record_backup(covered.up_to_index, location, covered.except_ids)

    async def set_backup_problem(self, problem: str) -> None:
        await self.check()
        await self._store.set_backup_problem(problem)

    async def _check(self, *, thorough: bool) -> None:
        now = (self._node.status.term, await self._store.incarnation())
        if self._written_to - {self._store.server}:
            self._compared = None
        self._written_to.clear()
        if thorough or now != self._compared:
            await self._store.prepare_last_backup()
            await self._compare_all()
        elif self._unrepaired_ids:
            await self._repair(sorted(self._unrepaired_ids))
        elif not self.missing:
            return
        lost = max(0, self._expected - await self._store.count_completed(self._expected_at, self._unexpected_ids))
        accepted = (await self._store.last_backup()).accepted_loss
        if lost < accepted:
            # Orders were restored after all. The surplus would hide a later loss.
            await self._store.set_accepted_loss(lost)
        outdated = await self._find_outdated()
        missing = max(0, lost - accepted) + len(outdated) + len(self._unrepaired_ids)
        if missing > self.missing or set(outdated) - set(self.outdated_ids):
            if await self._store.incarnation() != now[1]:
                raise CatchingUpError("PostgreSQL has restarted or was replaced during its comparison with the queue")
            alarm = "alarm: PostgreSQL has lost order records; restore them from a backup"
            log.error(alarm, orders=missing, outdated_ids=outdated)
        self._compared, self.missing, self.outdated_ids = now, missing, outdated

    async def _find_outdated(self) -> list[str]:
        """Returns the evicted orders whose latest change is lost. They cannot be changed until that is accepted."""
        known, outdated = self._machine.evicted_changes, []
        changes = await self._store.lost_changes(known.indexes)
        self.has_accepted_changes = any(change.is_accepted for change in changes)
        for change in changes:
            if change.is_accepted:
                known.discard(change.order_id, change.changed_index)
            else:
                known.add(change.order_id, change.changed_index)
                outdated.append(change.order_id)
        return outdated

    async def _compare_all(self) -> None:
        if self._machine.unrecorded_count > BACKLOG_MAX:
            raise CatchingUpError(f"{self._machine.unrecorded_count} orders are not yet in PostgreSQL")
        order_ids = self._machine.completed_ids()
        expected = self._machine.completed_count
        # The node's status may lag behind the state machine. The orders of those last entries are still in memory.
        index = self._node.status.last_applied + self._machine.skipped
        unexpected_ids: list[str] = []
        self._unrepaired_ids.intersection_update(order_ids)
        for start in range(0, len(order_ids), _BATCH):
            records, failed_ids = await self._repair(order_ids[start : start + _BATCH])
            index = max([index, *(record.ended_index for record in records)])
            unexpected_ids += failed_ids
        self._expected, self._expected_at = expected - len(unexpected_ids), index
        self._unexpected_ids = unexpected_ids

    async def _repair(self, order_ids: Sequence[str]) -> tuple[list[OrderRecord], set[str]]:
        """Writes those of the orders whose latest change PostgreSQL lacks.

        Returns the records of all of them, and the ids of those that cannot be written.
        """
        # A backup needs PostgreSQL to hold nothing that is newer than its capture of the queue.
        while self._wakeups.is_paused:
            await self._wakeups.wait(UNRECORDED)
        records = [record for record in map(self._machine.record, order_ids) if record is not None]
        unrecorded_ids = set(filter(self._machine.is_unrecorded, order_ids))
        stored = await self._store.changed_indexes(order_ids) if records else {}
        failed_ids: set[str] = set()
        if lacking := [record for record in records if stored.get(record.order_id, 0) < record.changed_index]:
            failed_ids = set(await write_all_possible(self._store, lacking))
            if written := len(lacking) - len(failed_ids):
                log.info("wrote order records that PostgreSQL lacked", orders=written)
        self._unrepaired_ids.difference_update(order_ids)
        self._unrepaired_ids.update(failed_ids - unrecorded_ids)
        return records, failed_ids
