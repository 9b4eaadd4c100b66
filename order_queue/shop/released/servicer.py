"""The released constructor of the queue's servicer, which takes the arguments of `Replica`."""

from collections.abc import Callable
from typing import Required, TypedDict, Unpack

from order_queue.claims import Claims
from order_queue.queue_commands import Bounds
from order_queue.servicer import QueueServicer
from order_queue.shop.machine import ShopMachine
from order_queue.shop.records.archive_keeper import ArchiveKeeper
from order_queue.shop.records.record_store import RecordStore
from order_queue.shop.replica import Replica
from order_queue.shop.texts import TextCipher
from order_queue.wakeups import Wakeups
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceServicer
from utils.raft.consensus import Consensus


class _Options(TypedDict, total=False):
    archive: Required[RecordStore | None]
    keeper: ArchiveKeeper | None
    awaits_postgres: Callable[[], bool]
    texts: TextCipher | None


class OrderQueueServicer(QueueServicer, OrderQueueServiceServicer):
    def __init__(
        self,
        *shared: *tuple[Consensus, ShopMachine, Claims, Wakeups, Bounds],
        check_bill: Callable[[str], None] = lambda _: None,
        **options: Unpack[_Options],
    ) -> None:
        super().__init__(Replica(*shared, **options), check_bill)
