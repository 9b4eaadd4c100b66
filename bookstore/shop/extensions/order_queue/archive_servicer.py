"""Adds the ledger's state to the queue's ArchiveService (order_queue/backup/archive_servicer.py)."""

from bookstore.shop.extensions.order_queue.machine import ShopMachine
from order_queue.backup.archive_servicer import ArchiveServicer
from utils.pb import archive_pb2 as pb
from utils.rpc.dispatch import CallContext


class ShopArchiveServicer(ArchiveServicer):
    _machine: ShopMachine

    async def CheckArchive(self, request: pb.CheckArchiveRequest, context: CallContext) -> pb.CheckArchiveResponse:
        response = await super().CheckArchive(request, context)
        response.closed_before_ms = self._machine.ledger.closed_before_ms
        return response
