"""Lists the committed orders for a participant that has lost its disk (payment/rebuild.py).

The queue knows the amounts and the completed orders. The decision log knows the commits that are still being delivered.
"""

from order_executor.ports import Election
from order_executor.retry_policy import OPERATION_TIMEOUT_S
from utils.pb.archive_pb2_grpc import ArchiveServiceStub
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.order_queue_pb2 import OrderRecord
from utils.pb.two_phase_commit_pb2 import ListCommitsResponse
from utils.two_phase_commit.convert import attempt_to_proto, finished_fields
from utils.two_phase_commit.decision_log import PublishFinished
from utils.wire.convert import payment_method_from_proto


async def list_commits(archive: ArchiveServiceStub, election: Election, after: int) -> ListCommitsResponse:
    """`archive` is a stub of the queue's ArchiveService. Raises ServiceError."""
    page = await archive.ListOutcomes(ListOrdersRequest(after=after), timeout=OPERATION_TIMEOUT_S)
    if page.orders and page.orders[-1].position >= election.decisions.finished.first_uncovered:
        # A deposed leader could lack a decision that is not fully acknowledged. Only the leader can record this no-op.
        await election.record([PublishFinished(0)], epoch=election.status.epoch)
    response = ListCommitsResponse(
        next=page.next, is_partial=page.is_partial, **finished_fields(election.decisions.finished)
    )
    for record in page.orders:
        decision = election.decisions.decision(record.order_id)
        is_undecided = decision is None and record.state == OrderRecord.STATE_PENDING
        if is_undecided or _awaits_simulated_refund(record):
            response.unsettled.append(record.position)
        if decision.commit if decision is not None else record.state == OrderRecord.STATE_APPROVED:
            response.orders.add(
                order_id=record.order_id,
                position=record.position,
                amount_cents=record.order.amount_cents,
                instrument=record.order.instrument,
                attempt=None if decision is None else attempt_to_proto(decision.attempt),
                confirmation_code=record.confirmation_code,
                refund_code=record.refund.refund_code,
            )
    return response


def _awaits_simulated_refund(record: OrderRecord) -> bool:
    """`refund` also describes the full refund of a bill, which is in no journal and may stay unfinished forever."""
    if not record.HasField("refund") or record.refund.refund_code:
        return False
    return payment_method_from_proto(record.order.instrument.method).is_simulated
