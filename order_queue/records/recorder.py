"""Writes completed orders to PostgreSQL, and evicts old ones from the queue.

The recorder runs only on the queue's leader.

The recorder follows the outbox pattern. The state machine keeps each result until a MarkRecorded command confirms that
it was written, and the recorder proposes that command only after the write to PostgreSQL has succeeded. If the leader
crashes in between, the next leader writes the same rows again, which is idempotent.

An order is evicted once it has been in PostgreSQL for `keys_remembered_s`, or earlier if the queue holds more than
`remembered_max` completed orders or needs their memory (memory.py). Age is measured by PostgreSQL's clock, because that
clock stays the same when the leader changes. A wrong clock only makes eviction happen earlier or later than intended. A
live shop evicts by age only what a backup has, and no order is evicted before the keeper has seen it in PostgreSQL
(archive_keeper.py).
"""

from dataclasses import dataclass
from typing import Final

import psycopg

from order_queue.log_format import encode
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Evict, Evicted, MarkRecorded
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.wakeups import UNRECORDED, Wakeups, loop_time
from utils.observe.logging import get_logger
from utils.raft.consensus import Consensus
from utils.raft.errors import RaftError
from utils.runtime.retries import Backoff, repeat
from utils.storage.postgres import Outage

log = get_logger()

# Decoding a batch blocks the event loop.
BATCH_MAX: Final = 250
EVICT_BATCH_MAX: Final = 250
PROPOSE_TIMEOUT_S: Final = 5.0
# The minimum interval between two searches for orders that are old enough to evict.
_EVICT_INTERVAL_S: Final = 60.0


@dataclass
class OrderRecorder:
    """Collects completed orders for `interval_s`, then writes them in one transaction and marks them in one log entry.

    If PostgreSQL fails, the recorder retries with exponential backoff from `interval_s` up to `backoff_s_max`.
    """

    node: Consensus
    machine: QueueMachine
    wakeups: Wakeups
    store: RecordStore
    interval_s: float
    backoff_s_max: float
    keys_remembered_s: float
    remembered_max: int
    keeper: ArchiveKeeper | None = None

    def __post_init__(self) -> None:
        self._evict_again_at = 0.0
        self._outage = Outage()
        self._backoff = Backoff(first_s=self.interval_s, longest_s=self.backoff_s_max, jitter=0)
        self._failures = 0
        # It halves after a timeout, because a slow link may never carry a full batch of large orders in time.
        self._batch_size = BATCH_MAX
        # The SQLSTATE with which PostgreSQL has rejected the data of the latest batch. Its message may quote a row.
        self._rejection: str | None = None

    def problem(self) -> str:
        """See `RpcServer.report_problem`. Unlike an outage, no other check notices a rejected order."""
        if not self._rejection or not self.node.status.ready:
            return ""
        return (
            f"cannot record orders, because PostgreSQL rejects one with SQLSTATE {self._rejection}. "
            "Check the database's encoding (docs/operate/postgresql.md)."
        )

    async def run(self) -> None:
        try:
            await repeat("record orders", self._step, every_s=self.interval_s)
        finally:
            await self.store.close()

    async def _step(self) -> float:
        """Returns the pause before the next step."""
        while not self.node.status.ready or self.wakeups.is_paused:
            # Becoming the leader wakes all waiting tasks, and so does the end of a backup's pause.
            await self.wakeups.wait(UNRECORDED)
        if not self.machine.unrecorded_count:
            return await self._idle()
        if not await self._record():
            self._failures += 1
            return self._backoff.delay_s(self._failures)
        self._failures = 0
        await self._evict()
        # Let a batch build up. Otherwise a busy queue would write its orders one by one.
        return self.interval_s if self.machine.unrecorded_count < BATCH_MAX else 0

    async def _idle(self) -> float:
        """Waits for orders to record. It also evicts a surplus, because a full queue gets no order to trigger that."""
        if self._surplus() and await self._evict():
            return 0
        if not self.machine.unrecorded_count:
            await self.wakeups.wait(UNRECORDED, self.backoff_s_max if self._surplus() else None)
        return self.interval_s

    def _surplus(self) -> int:
        """Returns the number of orders to evict next, whatever their age."""
        kept = 0 if self.machine.memory.should_evict else self.remembered_max
        return min(max(0, self.machine.remembered_count - kept), EVICT_BATCH_MAX)

    def _recorded_up_to(self) -> int:
        unrecorded = self.machine.first_unrecorded_index
        return unrecorded - 1 if unrecorded else self.node.status.last_applied + self.machine.skipped

    async def _record(self) -> bool:
        """Writes one batch to PostgreSQL and marks it as recorded. Returns whether both steps succeeded."""
        records = self.machine.first_unrecorded(self._batch_size)
        try:
            await self.store.write(records)
            self._batch_size = min(2 * self._batch_size, BATCH_MAX)
            self._outage.end()
            self._rejection = None
            if self.keeper is not None:
                self.keeper.note_write(self.store.server)
            up_to_index = records[-1].changed_index
            await self.node.propose(encode(MarkRecorded(up_to_index)), timeout_s=PROPOSE_TIMEOUT_S)
        except STORE_ERRORS as error:
            if isinstance(error, TimeoutError):
                self._batch_size = max(1, len(records) // 2)
            self._rejection = error.sqlstate if isinstance(error, psycopg.DataError) else None
            if self._outage.should_log():
                unrecorded = self.machine.unrecorded_count
                log.warning("order records were not written to PostgreSQL", error=str(error), unrecorded=unrecorded)
            return False
        except RaftError as error:
            log.info("order records were written but not marked", error=str(error))
            return False
        log.info("orders recorded", count=len(records), up_to_index=up_to_index)
        return True

    async def _evict(self) -> int:
        """Evicts a batch of old orders, if any are due. Returns their number, which is 0 after a failure."""
        now = loop_time()
        surplus = self._surplus()
        if now < self._evict_again_at and not surplus:
            return 0
        evicted = Evicted(0)
        orders_max = surplus or EVICT_BATCH_MAX
        try:
            if surplus:
                up_to_index = self._recorded_up_to()
            else:
                up_to_index = await self.store.recorded_before(self.keys_remembered_s)
            if up_to_index and self.keeper is not None:
                up_to_index = await self.keeper.clear_for_eviction(up_to_index, orders_max, is_forced=surplus > 0)
            if up_to_index:
                command = encode(Evict(up_to_index, orders_max))
                evicted = await self.node.propose(command, timeout_s=PROPOSE_TIMEOUT_S)
        except (*STORE_ERRORS, RaftError) as error:
            log.info("could not evict old orders", error=str(error))
        if evicted.orders:
            log.info("orders evicted", count=evicted.orders, up_to_index=up_to_index)
        if evicted.orders < EVICT_BATCH_MAX and not surplus:
            self._evict_again_at = now + min(_EVICT_INTERVAL_S, self.keys_remembered_s)
        return evicted.orders
