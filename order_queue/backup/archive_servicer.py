"""ArchiveService: the state of the order records in PostgreSQL, for backups and for recovery."""

from typing import Final

from order_queue import validation
from order_queue.records.watermark import RecordWatermark
from order_queue.replica import QueueReplica
from utils.domain.order_record import OrderRecord
from utils.identity.permissions import ORDER_QUEUE
from utils.pb import archive_pb2 as pb, archive_pb2_grpc, fulfilment_pb2
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import InvalidArgument
from utils.rpc.skipped_orders import SkippedOrders

# A text has room for the longest path, twice.
_TEXT_CHARS_MAX: Final = 10_000
# This keeps a response below the message size limit. See validation.ORDER_BYTES_MAX.
_PAGE: Final = 100


def _check_text(name: str, text: str) -> None:
    if len(text) > _TEXT_CHARS_MAX or "\0" in text:
        raise InvalidArgument(f"{name} must have at most {_TEXT_CHARS_MAX} characters, and no NUL")


class ArchiveServicer(archive_pb2_grpc.ArchiveServiceServicer):
    """Without PostgreSQL there is no keeper. Nothing is evicted then, so nothing can be missing."""

    def __init__(self, replica: QueueReplica) -> None:
        self._replica = replica
        self._machine = replica.machine

    async def CheckArchive(self, request: pb.CheckArchiveRequest, context: CallContext) -> pb.CheckArchiveResponse:
        await self._replica.confirm_leadership(context)
        response = pb.CheckArchiveResponse(
            is_live=self._machine.is_live, evicted_ids=filter(self._machine.is_evicted, request.order_ids)
        )
        if self._replica.keeper is not None:
            recorded = self._replica.keeper.recorded()
            response.recorded_up_to = recorded.up_to_index
            response.except_ids.extend(recorded.except_ids)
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
        covered = RecordWatermark(request.recorded_up_to, tuple(map(validation.order_id, request.except_ids)))
        if self._replica.keeper is not None:
            with self._replica.keeper_errors():
                await self._replica.keeper.record_backup(covered, request.location)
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
        records, next_after = await self._page(request.after)
        skipped = SkippedOrders(ORDER_QUEUE)
        orders = self._replica.messages_of(records, skipped)
        # Payment would rebuild its journal without that order's money.
        skipped.require_none()
        return pb.ListOutcomesResponse(orders=orders, next=next_after, is_partial=is_partial)

    async def _page(self, after: int) -> tuple[list[OrderRecord], int]:
        """Returns the next orders by position, and the position after which the next page begins, or 0."""
        # The queue is read first, so an order that is written to PostgreSQL in between is not missed.
        found = {record.order_id: record for record in self._machine.unarchived_after(after, _PAGE)}
        if (archive := self._replica.archive) is not None:
            message = "PostgreSQL cannot list the orders now: try again later"
            with self._replica.postgres_errors("cannot list orders from PostgreSQL", message):
                found = {record.order_id: record for record in await archive.page(after, _PAGE)} | found
        records = sorted(found.values(), key=lambda record: record.position)
        if len(records) < _PAGE:
            return records, 0
        last = records[_PAGE - 1].position
        return [record for record in records if record.position <= last], last
