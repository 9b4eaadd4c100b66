"""A queue that moves its completed orders to the archive."""

from collections.abc import Sequence
from typing import Any

from bookstore.shop.extensions.order_queue.archive_servicer import ShopArchiveServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.order_queue.rows import SHOP_ROWS
from order_queue.queue_commands import Evict
from order_queue.records.archive_keeper import ArchiveKeeper
from order_queue.records.archive_store import ArchiveStore
from tests.support.order_queue import words
from tests.support.order_queue.harness import Context, Harness
from tests.support.postgres import PostgresServer
from utils.pb.archive_pb2 import (
    AcceptLossRequest,
    CheckArchiveRequest,
    CheckArchiveResponse,
    RecordBackupRequest,
    SetBackupProblemRequest,
)


class Queue(Harness):
    def __init__(self, postgres: PostgresServer, database_url: str = "") -> None:
        super().__init__()
        self.postgres, self.store = postgres, ArchiveStore(database_url or postgres.dsn, SHOP_ROWS)
        self.keeper = ArchiveKeeper(self.consensus, self.machine, self.wakeups, self.store)
        self.service = ShopArchiveServicer(ShopReplica(*self.shared, archive=self.store, keeper=self.keeper))

    async def sell(self, *numbers: int) -> None:
        for number in numbers:
            self.commit(words.enqueue(number), words.complete(words.approved(number)))
        await self.record()

    async def record(self) -> None:
        await self.store.write(self.machine.first_unrecorded(100))
        self.commit(words.mark_recorded(self.consensus.status.last_applied))

    async def evict_all(self, *, is_forced: bool = False) -> None:
        cleared = await self.keeper.clear_for_eviction(self.consensus.status.last_applied, 100, is_forced=is_forced)
        self.commit(Evict(cleared.up_to_index, 100, cleared.except_ids))

    async def status(self, *, thorough: bool = False) -> CheckArchiveResponse:
        return await self.service.CheckArchive(CheckArchiveRequest(thorough=thorough), Context())

    async def back_up(self, recorded_up_to: int, location: str = "", except_ids: Sequence[str] = ()) -> None:
        request = RecordBackupRequest(recorded_up_to=recorded_up_to, location=location, except_ids=except_ids)
        await self.service.RecordBackup(request, Context())

    async def fail_backup(self, problem: str) -> None:
        await self.service.SetBackupProblem(SetBackupProblemRequest(problem=problem), Context())

    async def accept_loss(self, orders: int) -> None:
        await self.service.AcceptLoss(AcceptLossRequest(orders=orders), Context())

    def sql(self, statement: str) -> list[Any]:
        return self.postgres.sql(statement)

    def stored(self) -> list[int]:
        return sorted(map(words.number_of, self.sql("SELECT order_id FROM order_records")))

    def in_memory(self) -> list[int]:
        return sorted(map(words.number_of, self.machine.completed_ids()))
