"""ArchiveService: the state of the order records in PostgreSQL, for backups and for recovery."""

from typing import Final

from bookstore.shop.extensions.order_queue.change_servicer import ShopServicer
from bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer import list_orders
from utils.pb import archive_pb2 as pb, archive_pb2_grpc, fulfilment_pb2
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument

# A text has room for the longest path, twice.
_TEXT_CHARS_MAX: Final = 10_000


def _check_text(name: str, text: str) -> None:
    if len(text) > _TEXT_CHARS_MAX or "\0" in text:
        raise InvalidArgument(f"{name} must have at most {_TEXT_CHARS_MAX} characters, and no NUL")


class ArchiveServicer(ShopServicer, archive_pb2_grpc.ArchiveServiceServicer):
    """Without PostgreSQL there is no keeper. Nothing is evicted then, so nothing can be missing."""

    async def CheckArchive(self, request: pb.CheckArchiveRequest, context: CallContext) -> pb.CheckArchiveResponse:
        await self._replica.confirm_leadership(context)
        response = pb.CheckArchiveResponse(
            is_live=self._machine.is_live, evicted_ids=filter(self._machine.is_evicted, request.order_ids)
        )
        response.closed_before_ms = self._machine.ledger.closed_before_ms
        if self._replica.keeper is not None:
            unrecorded = self._machine.first_unrecorded_index
            response.recorded_up_to = unrecorded - 1 if unrecorded else self._replica.last_applied
            with self._replica.keeper_errors():
                await self._replica.keeper.check(thorough=request.thorough)
                last = await self._replica.keeper.last_backup()
            response.missing = self._replica.keeper.missing
            response.has_accepted_loss = last.accepted_loss > 0 or self._replica.keeper.has_accepted_changes
            response.outdated_ids.extend(self._replica.keeper.outdated_ids)
            response.unprotected, response.last_backup_ms = last.unprotected, last.finished_at_ms
            response.backup_location, response.backup_problem = last.location, last.problem
        return response

    async def RecordBackup(self, request: pb.RecordBackupRequest, context: CallContext) -> pb.RecordBackupResponse:
        await self._replica.confirm_leadership(context)
        if request.recorded_up_to > self._replica.last_applied:
            raise InvalidArgument(f"the queue's log has not reached index {request.recorded_up_to}")
        _check_text("location", request.location)
        if self._replica.keeper is not None:
            with self._replica.keeper_errors():
                await self._replica.keeper.record_backup(request.recorded_up_to, request.location)
        return pb.RecordBackupResponse()

    async def SetBackupProblem(
        self, request: pb.SetBackupProblemRequest, context: CallContext
    ) -> pb.SetBackupProblemResponse:
        await self._replica.confirm_leadership(context)
        _check_text("problem", request.problem)
        if self._replica.keeper is not None:
            with self._replica.keeper_errors():
                await self._replica.keeper.set_backup_problem(request.problem)
        return pb.SetBackupProblemResponse()

    async def AcceptLoss(self, request: pb.AcceptLossRequest, context: CallContext) -> pb.AcceptLossResponse:
        await self._replica.confirm_leadership(context)
        if self._replica.keeper is not None:
            with self._replica.keeper_errors():
                await self._replica.keeper.accept_loss(request.orders)
        return pb.AcceptLossResponse()

    async def ListOutcomes(
        self, request: fulfilment_pb2.ListOrdersRequest, context: CallContext
    ) -> pb.ListOutcomesResponse:
        await self._replica.confirm_leadership(context)
        is_partial = False
        if self._replica.keeper is not None and self._machine.completed_count:
            # A PostgreSQL that has just lost its disk would otherwise pass for a shop without orders.
            with self._replica.keeper_errors():
                await self._replica.keeper.check()
            is_partial = self._replica.keeper.missing > 0
        page = await list_orders(self._replica, fulfilment_pb2.ListOrdersRequest(after=request.after), context)
        for record in page.orders:
            record.ClearField("delivery")
        return pb.ListOutcomesResponse(orders=page.orders, next=page.next, is_partial=is_partial)
