"""Counts all completed orders, for metrics that survive a change of leader.

A count that only the leader keeps is lost with the leader, back to its last report. So every node counts the commands
that it applies, and all nodes arrive at the same totals. Snapshots do not contain the totals: a node that has restored
one reads the earlier orders from PostgreSQL when it next becomes the leader.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from order_queue.machine import QueueMachine
from order_queue.queue_commands import Completed, Registered
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.wakeups import Wakeups, WakingMachine
from utils.domain.order_record import OrderRecord
from utils.identity.permissions import ORDER_QUEUE
from utils.raft.consensus import Consensus
from utils.rpc.skipped_orders import SkippedOrders
from utils.runtime.retries import Backoff, keep_running, repeat

# An order's state, and the code of its first reason or "".
Outcome = tuple[str, str]

# Decoding a longer backlog would stall the event loop, so a recount waits until the recorder has shortened it.
_UNRECORDED_MAX: Final = 500
_RETRY_S_FIRST: Final = 1.0
_RETRY_S_MAX: Final = 60.0


def outcome_of(record: OrderRecord) -> Outcome:
    return record.state.value, record.reasons[0].code if record.reasons else ""


def _outcomes_of(records: Sequence[OrderRecord]) -> list[Outcome]:
    """The counts are no part of the replicated state, so they may skip an order even while an entry is applied."""
    return SkippedOrders(ORDER_QUEUE).map(outcome_of, records, tuple)


class CountingMachine(WakingMachine):
    """Also counts the orders that the commands complete."""

    def __init__(
        self,
        machine: QueueMachine,
        wakeups: Wakeups,
        topics: Callable[[object], list[str]],
        is_leading: Callable[[], bool],
    ) -> None:
        super().__init__(machine, wakeups, topics)
        self._is_leading = is_leading
        self._counts: Counter[Outcome] = Counter()
        self._is_partial = False
        # The Unix time at which the shop completed its first order. Only the node that was leading then knows it,
        # because any other node may be replaying an old log.
        self.first_at: float | None = None

    def _observe(self, result: object) -> None:
        super()._observe(result)
        match result:
            case Registered(record, is_new=True) if record.ended_index:
                self._count((record,))
            case Completed(records) if records:
                self._count(records)

    def restore(self, snapshot: bytes) -> None:
        super().restore(snapshot)
        self._is_partial = True
        self._counts = Counter()

    def totals(self) -> dict[Outcome, int] | None:
        """Returns None while the orders in a snapshot are not counted. Any thread may call this method."""
        return None if self._is_partial else dict(self._counts)

    async def keep_complete(self, node: Consensus, store: RecordStore | None) -> None:
        """Recounts whenever this node leads with partial totals. Runs until it is cancelled."""

        async def step() -> None:
            if not (self._is_partial and node.status.ready):
                await node.changed()
            elif store is not None and self._machine.unrecorded_count > _UNRECORDED_MAX:
                await asyncio.sleep(_RETRY_S_FIRST)
            else:
                await self._recount(node.status.last_applied + self._machine.skipped, store)

        backoff = Backoff(first_s=_RETRY_S_FIRST, longest_s=_RETRY_S_MAX)
        await keep_running(repeat, "count the earlier orders", step, every_s=0, survives=STORE_ERRORS, backoff=backoff)

    async def _recount(self, last_applied: int, store: RecordStore | None) -> None:
        unrecorded = self._machine.first_unrecorded(self._machine.unrecorded_count)
        # Commands that are applied during the query add to these counts.
        counts = self._counts = Counter(_outcomes_of(unrecorded))
        if store is not None:
            try:
                counts.update(await store.outcomes(last_applied, [record.order_id for record in unrecorded]))
            finally:
                await store.close()
        # A snapshot that arrived during the query has replaced the counts.
        self._is_partial = counts is not self._counts

    def _count(self, records: Sequence[OrderRecord]) -> None:
        if not self._counts and not self._is_partial and self._is_leading():
            self.first_at = time.time()
        self._counts.update(_outcomes_of(records))
