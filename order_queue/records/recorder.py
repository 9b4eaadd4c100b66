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

An order whose row meets a bug, or is rejected by PostgreSQL, stays unrecorded and is retried. Both commands list it as
an exception (watermark.py), so that the other orders are still marked and evicted.
"""

import itertools
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from order_queue.log_format import EXCEPTIONS_SINCE, encode
from order_queue.machine import QueueMachine
from order_queue.queue_commands import Evict, Evicted, MarkRecorded
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.failing_rows import write_all_possible
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.records.watermark import passing, recorded_up_to
from order_queue.wakeups import UNRECORDED, Wakeups, loop_time
from utils.domain.order_record import OrderRecord
from utils.observe.logging import get_logger
from utils.raft.consensus import Consensus
from utils.raft.errors import RaftError
from utils.rpc.skipped_orders import SkippedOrder
from utils.runtime.retries import Backoff, keep_running, repeat
from utils.storage.format_levels import FINISH_COMMAND
from utils.storage.postgres import Outage

log = get_logger()

# Decoding a batch blocks the event loop.
BATCH_MAX: Final = 250
EVICT_BATCH_MAX: Final = 250
PROPOSE_TIMEOUT_S: Final = 5.0
# The minimum interval between two searches for orders that are old enough to evict.
_EVICT_INTERVAL_S: Final = 60.0
# Failing orders take turns, this many at a time, because each failure costs a new connection.
_RETRIED_MAX: Final = 10


@dataclass
class OrderRecorder:
    """Collects completed orders for `interval_s`, then writes them in one transaction and marks them in one log entry.

    If PostgreSQL fails, the recorder retries with exponential backoff from `interval_s` up to `backoff_s_max`. That
    is also the pause between the retries of failing orders.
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
        # The orders whose latest write has failed, in the sequence of their retries.
        self._failing: dict[str, SkippedOrder] = {}
        self._retry_at = 0.0
        # While orders fail, every other change up to this index has been written, although it may not be marked.
        self._written_up_to = 0
        self._term = 0

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if not self._failing or not self.node.status.ready or self._term != self.node.status.term:
            return ""
        first = min(self._failing.values(), key=lambda order: order.position)
        others = " and other orders" if len(self._failing) > 1 else ""
        problem = f"cannot record order {first.number}{others} in PostgreSQL, because {first.cause}."
        if self.machine.active_level < EXCEPTIONS_SINCE:
            problem += f" All later orders stay in the queue's memory until you run `{FINISH_COMMAND}`."
        return problem

    async def run(self) -> None:
        try:
            await keep_running(repeat, "record orders", self._step, every_s=self.interval_s)
        finally:
            await self.store.close()

    async def _step(self) -> float:
        """Returns the pause before the next step."""
        while not self.node.status.ready or self.wakeups.is_paused:
            # Becoming the leader wakes all waiting tasks, and so does the end of a backup's pause.
            await self.wakeups.wait(UNRECORDED)
        if self._term != self.node.status.term:
            self._term = self.node.status.term
            self._set_failing({}, written_up_to=0)
        records = self.machine.first_unrecorded(self._batch_size, self._written_up_to)
        is_retry_due = bool(self._failing) and loop_time() >= self._retry_at
        if not records and not is_retry_due:
            return await self._idle()
        retried_ids = list(itertools.islice(self._failing, _RETRIED_MAX)) if is_retry_due else []
        if not await self._record(records, retried_ids):
            self._failures += 1
            return self._backoff.delay_s(self._failures)
        self._failures = 0
        await self._evict()
        # Let a batch build up. Otherwise a busy queue would write its orders one by one.
        return self.interval_s if self._waiting_count() < BATCH_MAX else 0

    def _waiting_count(self) -> int:
        """Returns the number of changes that the recorder has not tried to write yet."""
        return self.machine.unrecorded_count - self.machine.unrecorded_count_up_to(self._written_up_to)

    async def _idle(self) -> float:
        """Waits for orders to record. It also evicts a surplus, because a full queue gets no order to trigger that."""
        if self._surplus() and await self._evict():
            return 0
        if not self._waiting_count():
            await self.wakeups.wait(UNRECORDED, self.backoff_s_max if self._surplus() or self._failing else None)
        return self.interval_s

    def _surplus(self) -> int:
        """Returns the number of orders to evict next, whatever their age."""
        kept = 0 if self.machine.memory.should_evict else self.remembered_max
        return min(max(0, self.machine.remembered_count - kept), EVICT_BATCH_MAX)

    async def _record(self, records: list[OrderRecord], retried_ids: list[str]) -> bool:
        """Writes a batch and some failing orders, and marks what was written. Returns False after an outage."""
        retried = self.machine.unrecorded_among(retried_ids)
        up_to_index = records[-1].changed_index if records else self._written_up_to
        tried_ids = {*retried_ids, *(record.order_id for record in records)}
        failing = {order_id: order for order_id, order in self._failing.items() if order_id not in tried_ids}
        try:
            # In one batch with the failing orders, the others would be halved at every retry.
            failing |= await self._write(records)
            failing |= await self._write(retried)
            await self._mark(up_to_index, failing)
        except STORE_ERRORS as error:
            if isinstance(error, TimeoutError):
                self._batch_size = max(1, len(records) // 2)
            if self._outage.should_log():
                unrecorded = self.machine.unrecorded_count
                log.warning("order records were not written to PostgreSQL", error=str(error), unrecorded=unrecorded)
            return False
        except RaftError as error:
            log.info("order records were written but not marked", error=str(error))
            return False
        if not self._failing or failing.keys() & retried_ids:
            self._retry_at = loop_time() + self.backoff_s_max
        self._set_failing(failing, up_to_index)
        if written := len(tried_ids - failing.keys()):
            log.info("orders recorded", count=written, up_to_index=up_to_index)
        return True

    async def _write(self, records: list[OrderRecord]) -> dict[str, SkippedOrder]:
        """Returns the orders that have failed. Raises one of STORE_ERRORS."""
        if not records:
            return {}
        failed = await write_all_possible(self.store, records, self._note_write)
        self._batch_size = min(2 * self._batch_size, BATCH_MAX)
        self._outage.end()
        return failed

    def _note_write(self) -> None:
        if self.keeper is not None:
            self.keeper.note_write(self.store.server)

    async def _mark(self, up_to_index: int, failing_ids: Iterable[str]) -> None:
        """Proposes no command that would change nothing. Raises RaftError."""
        mark = passing(self.machine, up_to_index, failing_ids)
        first = self.machine.first_unrecorded_index(excluding=frozenset(mark.except_ids))
        if first is not None and first <= mark.up_to_index:
            command = MarkRecorded(mark.up_to_index, mark.except_ids)
            await self.node.propose(encode(command), timeout_s=PROPOSE_TIMEOUT_S)

    def _set_failing(self, failing: dict[str, SkippedOrder], written_up_to: int) -> None:
        self._failing = failing
        self._written_up_to = written_up_to if failing else 0
        if self.keeper is not None:
            self.keeper.failing_ids = frozenset(failing)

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
                last_applied = self.node.status.last_applied + self.machine.skipped
                up_to_index = recorded_up_to(self.machine, last_applied, self._failing)
            else:
                up_to_index = await self.store.recorded_before(self.keys_remembered_s)
            if up_to_index and self.keeper is not None:
                cleared = await self.keeper.clear_for_eviction(up_to_index, orders_max, is_forced=surplus > 0)
            else:
                cleared = passing(self.machine, up_to_index, self._failing)
            if cleared.up_to_index:
                command = encode(Evict(cleared.up_to_index, orders_max, cleared.except_ids))
                evicted = await self.node.propose(command, timeout_s=PROPOSE_TIMEOUT_S)
        except (*STORE_ERRORS, RaftError) as error:
            log.info("could not evict old orders", error=str(error))
        if evicted.orders:
            log.info("orders evicted", count=evicted.orders, up_to_index=cleared.up_to_index)
        if evicted.orders < EVICT_BATCH_MAX and not surplus:
            self._evict_again_at = now + min(_EVICT_INTERVAL_S, self.keys_remembered_s)
        return evicted.orders
