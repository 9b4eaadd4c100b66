"""An order that cannot be written to a real PostgreSQL delays no other, raises no false alarm, and is not lost."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import msgspec
import pytest
from structlog.testing import capture_logs

from bookstore.shop.extensions.order_queue import record_search
from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.log_format import EXCEPTIONS_SINCE
from order_queue.records.record_store import RecordStore
from order_queue.records.recorder import OrderRecorder
from tests.integration.order_queue.archiving_queue import Queue
from tests.support.order_queue import words
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.runtime.tasks import background

STUCK = words.order_id(2)
REJECT = f"ALTER TABLE order_records ADD CONSTRAINT bug CHECK (order_id <> '{STUCK}')"
ACCEPT = "ALTER TABLE order_records DROP CONSTRAINT bug"


@pytest.fixture
async def queue(postgres: PostgresServer) -> AsyncIterator[Queue]:
    made = Queue(postgres)
    made.consensus.apply(made.machine.activation(EXCEPTIONS_SINCE))
    await made.status()
    yield made
    await made.store.close()


@contextlib.asynccontextmanager
async def recording(queue: Queue, *numbers: int) -> AsyncIterator[OrderRecorder]:
    """Sells the orders, and waits until only STUCK is unrecorded."""
    for number in numbers:
        queue.commit(words.enqueue(number), words.complete(words.approved(number)))
    store = RecordStore(queue.postgres.dsn, SHOP_ROWS)
    limits = {"interval_s": 0.01, "backoff_s_max": 0.05, "keys_remembered_s": 3_600, "remembered_max": 99}
    recorder = OrderRecorder(queue.consensus, queue.machine, queue.wakeups, store, keeper=queue.keeper, **limits)
    async with background(recorder.run()):
        await eventually_async(recorder.problem, "the failing order is reported")
        assert queue.machine.unrecorded_ids() == [STUCK]
        yield recorder


async def test_a_rejected_row_is_passed_by_eviction_and_backups_until_a_backup_has_it(queue: Queue) -> None:
    queue.commit(SetLive(live=True))
    queue.sql(REJECT)
    with capture_logs() as logs:
        async with recording(queue, 1, 2, 3) as recorder:
            assert "SQLSTATE 23514" in recorder.problem()
            before = await queue.status(thorough=True)
            assert (before.missing, before.except_ids) == (0, [STUCK])
            await queue.back_up(before.recorded_up_to, except_ids=before.except_ids)
            await queue.evict_all()
            assert (queue.stored(), queue.in_memory()) == ([1, 3], [2])
            await asyncio.to_thread(queue.sql, ACCEPT)
            await eventually_async(lambda: not recorder.problem(), "the order is written")
    assert not [entry for entry in logs if "Failing row" in str(entry)], "PostgreSQL's message quotes the row"
    await queue.evict_all()
    assert (queue.stored(), queue.in_memory()) == ([1, 2, 3], [2]), "`restore --records` could not bring it back"
    await queue.back_up((await queue.status()).recorded_up_to)
    await queue.evict_all()
    after = await queue.status(thorough=True)
    assert (queue.in_memory(), after.missing, after.unprotected) == ([], 0, 0)


async def test_a_failing_order_hides_no_loss(queue: Queue, monkeypatch: pytest.MonkeyPatch) -> None:
    columns = record_search.columns
    monkeypatch.setattr(record_search, "columns", lambda it: None if it.order_id == STUCK else columns(it))
    with capture_logs():
        async with recording(queue, 1, 2, 3):
            await queue.evict_all()
            queue.sql(f"DELETE FROM order_records WHERE order_id = '{words.order_id(1)}'")
            assert (await queue.status(thorough=True)).missing == 1
            monkeypatch.undo()
            await eventually_async(lambda: not queue.machine.unrecorded_count, "the order is written")
            assert (await queue.status()).missing == 1


async def test_a_lost_order_that_cannot_be_written_again_is_counted_and_kept(queue: Queue) -> None:
    await queue.sell(1, 2, 3)
    queue.sql(f"DELETE FROM order_records; {REJECT}")
    with capture_logs():
        for _ in range(2):
            await queue.evict_all()
    assert (queue.stored(), queue.in_memory(), (await queue.status()).missing) == ([1, 3], [2], 1)
    queue.sql(ACCEPT)
    assert (await queue.status()).missing == 0
    assert queue.stored() == [1, 2, 3]


@pytest.mark.parametrize("wrong", [{"reasons": "none"}, {"items": [7]}, {"amount_cents": None}], ids=str)
async def test_a_row_that_could_not_be_read_back_is_not_stored(
    queue: Queue, wrong: dict[str, object], monkeypatch: pytest.MonkeyPatch
) -> None:
    columns = record_search.columns
    monkeypatch.setattr(record_search, "columns", lambda record: columns(record) | wrong)
    with pytest.raises(msgspec.ValidationError, match=next(iter(wrong))):
        await queue.sell(1)
    assert queue.stored() == []
