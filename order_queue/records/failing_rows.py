"""Writes a batch of orders although some of their rows meet a bug, or are rejected by PostgreSQL."""

from collections.abc import Callable, Sequence
from typing import Final

import psycopg

from order_queue.records.record_store import STORE_ERRORS, RecordStore
from utils.domain.order_record import OrderRecord
from utils.identity.permissions import ORDER_QUEUE
from utils.rpc.containment import report_bug
from utils.rpc.skipped_orders import SkippedOrder

# The SQLSTATEs that a row's values can cause: invalid data, a violated constraint, a value that is too large, a
# malformed tsvector, and an exception of a trigger.
_REJECTIONS: Final = ("22", "23", "54", "42601", "P0")


async def write_all_possible(
    store: RecordStore, records: Sequence[OrderRecord], on_written: Callable[[], None] = lambda: None
) -> dict[str, SkippedOrder]:
    """Returns the orders that were not written, after reporting them. Raises one of STORE_ERRORS during an outage.

    A batch is one transaction, so one that fails is halved until each failing order is alone. `on_written` is called
    after each transaction, because the next one may reach another server.
    """
    failed = {}
    batches = [records]
    while batches:
        batch = batches.pop()
        try:
            await store.write(batch)
        except Exception as error:
            if _is_outage(error):
                raise
            if len(batch) > 1:
                middle = len(batch) // 2
                batches += [batch[middle:], batch[:middle]]
            else:
                failed[batch[0].order_id] = _reported(batch[0], error)
        else:
            on_written()
    return failed


def _reported(record: OrderRecord, error: Exception) -> SkippedOrder:
    if isinstance(error, psycopg.Error):
        cause = f"PostgreSQL rejects its row with SQLSTATE {error.sqlstate} (docs/operate/postgresql.md)"
        # The server's message may quote the row.
        report_bug(type(error)(cause).with_traceback(error.__traceback__), ORDER_QUEUE, record.order_id)
    else:
        cause = report_bug(error, ORDER_QUEUE, record.order_id).message
    return SkippedOrder(record.order_id, record.position, cause)


def _is_outage(error: Exception) -> bool:
    if isinstance(error, psycopg.Error) and (error.sqlstate or "").startswith(_REJECTIONS):
        return False
    return isinstance(error, STORE_ERRORS)
