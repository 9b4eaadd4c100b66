"""Extends order_queue/replica.py with the shop's commands and records."""

from typing import Any

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.record_store import ShopRecordStore
from bookstore.shop.rules.convert import order_record_to_proto
from bookstore.shop.rules.record.shop_record import ShopRecord, as_shop_record
from order_queue.replica import QueueReplica
from utils.domain.order_record import OrderRecord
from utils.pb import order_queue_pb2
from utils.rpc.dispatch import CallContext


class ShopReplica(QueueReplica):
    machine: ShopMachine
    configured_archive: ShopRecordStore | None

    @property
    def archive(self) -> ShopRecordStore | None:
        return None if self.awaits_postgres() else self.configured_archive

    async def propose(self, command: commands.Command, context: CallContext | None) -> Any:
        return await self.replicate(log_format.encode(command), context)

    async def read(self, order_id: str) -> ShopRecord | None:
        record = await super().read(order_id)
        return None if record is None else as_shop_record(record)

    async def read_archived(self, order_id: str) -> ShopRecord:
        return self.machine.marked(await super().read_archived(order_id))

    def _to_proto(self, record: OrderRecord, *, with_delivery: bool) -> order_queue_pb2.OrderRecord:
        return order_record_to_proto(self.texts.open_record(as_shop_record(record)), with_delivery=with_delivery)
