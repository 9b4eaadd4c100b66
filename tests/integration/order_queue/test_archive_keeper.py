"""The queue notices that a real PostgreSQL has lost orders, and evicts nothing that would then exist nowhere."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from unittest import mock

import pytest
from structlog.testing import capture_logs

from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.archive_store import ArchiveStore
from order_queue.records.recorder import OrderRecorder
from tests.integration.order_queue.archiving_queue import Queue
from tests.support.order_queue import words
from tests.support.order_queue.harness import started
from tests.support.postgres import PostgresServer
from tests.support.waiting import eventually_async
from utils.rpc.errors import FailedPrecondition, InvalidArgument, Unavailable


@pytest.fixture
async def queue(postgres: PostgresServer) -> AsyncIterator[Queue]:
    made = Queue(postgres)
    yield made
    await made.store.close()


async def test_after_a_lost_disk_the_queue_writes_what_it_has_and_counts_the_rest(queue: Queue) -> None:
    await queue.sell(1, 2)
    await queue.evict_all()
    await queue.sell(3, 4)
    queue.sql("CREATE SCHEMA saved; CREATE TABLE saved.records AS TABLE order_records")
    queue.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    with pytest.raises(Unavailable):
        await queue.status()
    with capture_logs() as logs:
        assert (await queue.status()).missing == 2
        # New orders do not hide the loss.
        await queue.sell(5, 6)
        assert (await queue.status()).missing == 2
    assert queue.stored() == [3, 4, 5, 6]
    assert [entry["orders"] for entry in logs if entry["event"].startswith("alarm")] == [2]
    queue.sql("INSERT INTO order_records TABLE saved.records ON CONFLICT DO NOTHING; DROP SCHEMA saved CASCADE")
    assert (await queue.status()).missing == 0


async def test_a_loss_during_a_check_raises_no_alarm_if_the_queue_still_has_the_orders(queue: Queue) -> None:
    await queue.sell(1, 2)
    count_completed = queue.store.count_completed

    async def count_after_a_loss(*arguments) -> int:
        queue.sql("TRUNCATE order_records")
        return await count_completed(*arguments)

    with capture_logs() as logs:
        with mock.patch.object(queue.store, "count_completed", count_after_a_loss), pytest.raises(Unavailable):
            await queue.status()
        assert (await queue.status()).missing == 0
    assert queue.stored() == [1, 2]
    assert [entry for entry in logs if entry["event"].startswith("alarm")] == []


async def test_concurrent_callers_share_a_check_that_began_after_their_calls(queue: Queue) -> None:
    with mock.patch.object(queue.store, "incarnation", wraps=queue.store.incarnation) as incarnation:
        await asyncio.gather(*(queue.keeper.check() for _ in range(10)))
    # The first check was already running when the other nine callers arrived.
    assert incarnation.call_count == 2


async def test_an_accepted_loss_stays_accepted_and_hides_no_later_loss(queue: Queue) -> None:
    await queue.sell(1, 2, 3)
    saved = [queue.machine.record(order_id) for order_id in queue.machine.completed_ids()]
    await queue.evict_all()
    queue.sql(f"DELETE FROM order_records WHERE order_id <> '{words.order_id(3)}'")
    with pytest.raises(FailedPrecondition, match="is 2, not 1"):
        await queue.accept_loss(1)
    # The response to the first request may be lost.
    for _ in range(2):
        await queue.accept_loss(2)
    status = await queue.status()
    assert (status.missing, status.unprotected, status.last_backup_ms) == (0, 1, 0)
    assert status.has_accepted_loss
    await queue.back_up(status.recorded_up_to)
    next_leader = ArchiveKeeper(queue.consensus, queue.machine, queue.wakeups, queue.store)
    await next_leader.check()
    assert next_leader.missing == 0
    queue.sql("DELETE FROM order_records")
    assert (await queue.status(thorough=True)).missing == 1
    # A backup turns up after all. A second loss of the same orders is a new loss.
    await queue.store.write(saved)
    status = await queue.status()
    assert (status.missing, status.has_accepted_loss) == (0, False)
    queue.sql("DELETE FROM order_records")
    assert (await queue.status(thorough=True)).missing == 3


async def test_a_row_from_an_old_copy_is_brought_up_to_date_but_not_during_a_backup(queue: Queue) -> None:
    await queue.sell(1)
    queue.commit(words.request_refund(1))
    queue.commit(words.mark_recorded(queue.consensus.status.last_applied))
    queue.wakeups.is_paused_for_backup = True
    checking = await started(queue.status(thorough=True))
    await eventually_async(lambda: "unrecorded" in queue.wakeups._waiting, "the keeper waits")
    assert queue.sql("SELECT refund->>'operator' FROM order_records") == [None]
    queue.wakeups.is_paused_for_backup = False
    queue.wakeups.wake_all()
    await checking
    assert queue.sql("SELECT refund->>'operator' FROM order_records") == ["ada"]


async def test_the_recorder_evicts_no_order_that_postgresql_lacks(queue: Queue) -> None:
    await queue.sell(1, 2)
    await queue.status()
    queue.sql("DELETE FROM order_records")
    options = {"interval_s": 0.001, "backoff_s_max": 0.01, "keys_remembered_s": 3_600, "remembered_max": 1}
    store = ArchiveStore(queue.postgres.dsn, SHOP_ROWS)
    recorder = OrderRecorder(queue.consensus, queue.machine, queue.wakeups, store, **options, keeper=queue.keeper)
    queue.commit(words.rejection(3))
    recording = asyncio.create_task(recorder.run())
    await eventually_async(lambda: queue.in_memory() == [3], "the old orders are evicted")
    recording.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await recording
    assert queue.stored() == [1, 2, 3]


async def test_a_live_shop_keeps_what_no_backup_has_and_reports_what_it_could_not_keep(queue: Queue) -> None:
    queue.commit(SetLive(live=True))
    await queue.sell(1)
    await queue.evict_all()
    assert queue.in_memory() == [1]
    queue.commit(words.rejection(2))
    # Order 2 is not in PostgreSQL yet, so this backup's copy of PostgreSQL may lack it.
    status = await queue.status()
    assert (status.last_backup_ms, status.is_live) == (0, True)
    await queue.record()
    await queue.back_up(status.recorded_up_to)
    await queue.evict_all()
    status = await queue.status()
    assert (queue.in_memory(), status.unprotected, status.last_backup_ms > 0) == ([2], 0, True)
    await queue.evict_all(is_forced=True)
    status = await queue.status()
    assert (queue.in_memory(), status.unprotected) == ([], 1)
    await queue.back_up(status.recorded_up_to)
    assert (await queue.status()).unprotected == 0
    with pytest.raises(InvalidArgument):
        await queue.back_up(1_000)


async def test_a_failed_backup_is_no_backup_and_the_next_leader_reports_it_until_one_succeeds(queue: Queue) -> None:
    # This is the table as earlier versions created it.
    queue.sql("""
        CREATE TABLE IF NOT EXISTS last_backup (
            is_only_row    boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
            finished_at_ms bigint NOT NULL,
            up_to_index    bigint NOT NULL,
            unprotected    bigint NOT NULL,
            accepted_loss  bigint NOT NULL DEFAULT 0
        )
    """)
    await queue.fail_backup("The disk is full.")
    status = await queue.status()
    assert (status.last_backup_ms, status.backup_location, status.backup_problem) == (0, "", "The disk is full.")
    await queue.back_up(status.recorded_up_to, "/mnt/shop.backup")
    assert (await queue.status()).backup_problem == ""
    await queue.fail_backup("The folder is missing.")
    with pytest.raises(InvalidArgument, match="no NUL"):
        await queue.fail_backup("\0")
    keeper = ArchiveKeeper(queue.consensus, queue.machine, queue.wakeups, queue.store)
    queue.service = ShopArchiveServicer(ShopReplica(*queue.shared, archive=queue.store, keeper=keeper))
    status = await queue.status()
    assert (status.backup_location, status.backup_problem) == ("/mnt/shop.backup", "The folder is missing.")


async def test_without_a_backup_every_evicted_order_is_reported(queue: Queue) -> None:
    await queue.sell(1, 2)
    await queue.evict_all()
    await queue.sell(3)
    assert (await queue.status()).unprotected == 2


async def test_a_long_backlog_is_left_to_the_recorder(queue: Queue, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("order_queue.records.archive_keeper.BACKLOG_MAX", 1)
    queue.commit(words.rejection(1), words.rejection(2))
    with pytest.raises(Unavailable, match="2 orders are not yet in PostgreSQL"):
        await queue.status()
    assert queue.stored() == []
    await queue.record()
    assert (await queue.status()).missing == 0
