"""A real standby is promoted without the primary's last commits."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest
from structlog.testing import capture_logs

from bookstore.shop.extensions.order_queue.change_servicer import OrderChanger
from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.extensions.order_queue.fulfilment.eraser import Eraser
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.changes.personal_data import Erase
from order_queue.queue_commands import Enqueue
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.recorder import OrderRecorder
from order_queue.replica import RecordLost
from tests.integration.order_queue.archiving_queue import Queue
from tests.support.order_queue import words
from tests.support.order_queue.words import BOUNDS, order_id
from tests.support.postgres import Standby, running_postgres, running_standby
from tests.support.waiting import eventually_async


@pytest.fixture
async def replicated() -> AsyncIterator[tuple[Queue, Standby]]:
    with running_postgres() as primary, running_standby(primary) as standby:
        queue = Queue(primary, standby.both_dsn)
        yield queue, standby
        await queue.store.close()


def ship(number: int) -> ChangeOrder:
    return words.change(order_id(number), Ship("monday"), 1_000, "ada")


async def sell_with_address(queue: Queue, *numbers: int) -> None:
    for number in numbers:
        enqueue = Enqueue(words.order(number), words.fingerprint(1), BOUNDS, delivery=b"sealed")
        queue.commit(enqueue, words.complete(words.approved(number)))
    await queue.record()


def fail_over(queue: Queue, standby: Standby) -> None:
    queue.postgres.kill()
    standby.promote()
    queue.postgres = standby


async def test_the_queue_writes_again_the_orders_and_changes_that_it_has(replicated: tuple[Queue, Standby]) -> None:
    queue, standby = replicated
    await sell_with_address(queue, 1, 2, 3)
    await queue.status()
    standby.partition()
    queue.commit(ship(1), words.request_refund(2), words.change(order_id(2), FinishRefund("R-2")))
    queue.commit(ship(3), words.change(order_id(3), Erase()))
    await queue.sell(4)
    await queue.back_up((await queue.status()).recorded_up_to)
    rows = "SELECT to_jsonb(order_records) - 'recorded_at' FROM order_records ORDER BY order_id"
    before = queue.sql(rows)
    assert not any(row in before for row in standby.sql(rows))
    fail_over(queue, standby)
    status = await queue.status()
    assert queue.sql(rows) == before
    # The backup's mark is lost, which only makes the queue keep its orders until the next backup.
    assert (status.missing, status.last_backup_ms) == (0, 0)


async def test_lost_changes_of_evicted_orders_are_reported_until_restored_or_accepted(
    replicated: tuple[Queue, Standby],
) -> None:
    queue, standby = replicated
    changer = OrderChanger(ShopReplica(*queue.shared, archive=queue.store))
    await sell_with_address(queue, 1, 2, 3)
    queue.commit(ship(3), words.request_refund(1), words.change(order_id(1), FinishRefund("R-1")))
    await queue.record()
    standby.partition()
    queue.commit(words.change(order_id(1), Erase()), ship(2))
    await queue.sell(4)
    in_backup = queue.machine.record(order_id(2))
    await queue.evict_all()
    fail_over(queue, standby)
    with capture_logs() as logs:
        status = await queue.status()
    assert (status.missing, status.outdated_ids) == (3, [order_id(1), order_id(2)])
    assert [entry["outdated_ids"] for entry in logs if entry["event"].startswith("alarm")] == [status.outdated_ids]

    # A node that has restarted since the eviction learns of the loss from PostgreSQL.
    queue.machine.evicted_changes.indexes.clear()
    next_leader = ArchiveKeeper(queue.consensus, queue.machine, queue.wakeups, queue.store)
    with pytest.raises(RecordLost):
        await OrderChanger(ShopReplica(*queue.shared, archive=queue.store, keeper=next_leader)).change(
            order_id(1), Erase()
        )
    assert next_leader.missing == 3
    searches = ShopRecordStore(queue.postgres.dsn)
    await Eraser(ShopReplica(*queue.shared, archive=searches)).erase_old(after_days=0)
    await searches.close()
    assert queue.in_memory() == [3]

    await queue.store.write([in_backup])
    assert (await queue.status()).outdated_ids == [order_id(1)]
    await queue.accept_loss(2)
    status = await queue.status(thorough=True)
    assert (status.missing, status.has_accepted_loss, queue.keeper.has_accepted_changes) == (0, True, True)
    assert (await changer.change(order_id(1), Erase())).record.erased_index


async def test_a_write_that_still_reaches_the_old_primary_is_repeated(replicated: tuple[Queue, Standby]) -> None:
    queue, standby = replicated
    await queue.sell(1)
    standby.partition()
    standby.promote()
    on_new_primary = Queue(standby).store
    keeper = ArchiveKeeper(queue.consensus, queue.machine, queue.wakeups, on_new_primary)
    await keeper.check()
    options = {"interval_s": 0.001, "backoff_s_max": 0.01, "keys_remembered_s": 3_600, "remembered_max": 100}
    on_old_primary = ShopRecordStore(queue.postgres.dsn)
    recorder = OrderRecorder(queue.consensus, queue.machine, queue.wakeups, on_old_primary, **options, keeper=keeper)
    queue.commit(words.rejection(2))
    recording = asyncio.create_task(recorder.run())
    await eventually_async(lambda: not queue.machine.unrecorded_count, "the order is recorded")
    recording.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await recording
    await keeper.check()
    await on_new_primary.close()
    assert standby.sql("SELECT count(*) FROM order_records") == [2]
