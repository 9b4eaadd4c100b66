"""Puts committed orders into a journal that lacks them. payment/rebuild.py finds those orders."""

import msgspec
from msgspec.structs import replace

from payment.payments import CardPayment, CardPaymentState, Charge, Payments
from payment.simulated_gateway import SimulatedGateway
from utils.two_phase_commit.io.journal import StoredRecords
from utils.two_phase_commit.messages import Attempt
from utils.two_phase_commit.participant import Phase, Record
from utils.two_phase_commit.watermark import StoredWatermark, Watermark


class Commit(msgspec.Struct, frozen=True):
    """A committed order. The epoch and number of `attempt` are 0 if the decision log has evicted the order."""

    attempt: Attempt
    position: int
    charge: Charge
    # Empty until the queue has the order's result.
    confirmation_code: str = ""
    refund_code: str = ""


class Commits(msgspec.Struct, frozen=True):
    """A page of committed orders, and the decision log's watermark at the time."""

    orders: tuple[Commit, ...]
    finished: StoredWatermark = msgspec.field(name="finished_below")


def restore(commits: Commits, records: StoredRecords[Charge], payments: Payments, gateway: SimulatedGateway) -> int:
    """Returns the number of orders of which the journal lacked anything. Idempotent."""
    records.finish(Watermark.of(commits.finished))
    return sum(_restore(order, records, payments, gateway) for order in commits.orders)


def restore_acknowledgements(commits: Commits, records: StoredRecords[Charge]) -> None:
    """Ends the votes whose commit the journal has acknowledged and then lost, so that `restore` does not skip them.

    The queue has a confirmation code only from such an acknowledgement. This is not part of `restore`, because that is
    a command of a cluster's log, whose meaning must not change.
    """
    in_doubt = set(records.in_doubt())
    for order in commits.orders:
        if order.confirmation_code and order.attempt in in_doubt:
            code = order.confirmation_code
            records.put(Record(order.attempt, Phase.COMMITTED, order.position, confirmation_code=code))


def _restore(order: Commit, records: StoredRecords[Charge], payments: Payments, gateway: SimulatedGateway) -> bool:
    attempt = order.attempt
    code = order.confirmation_code or gateway.confirmation_code(attempt)
    record = records.get(attempt.order_id)
    lacked_record = False
    is_finished = records.is_finished(order.position)
    if attempt.epoch and not is_finished:
        if record is not None and (record.attempt, record.phase) == (attempt, Phase.PREPARED):
            # This journal has the vote, and the decision is on its way.
            return False
        lacked_record = record is None or record.phase is not Phase.COMMITTED
        if lacked_record:
            records.put(Record(attempt, Phase.COMMITTED, order.position, confirmation_code=code))
    elif record is not None and record.phase is Phase.PREPARED:
        # A fully acknowledged order needs no record. This hold is from a late Prepare that reached the empty journal,
        # and releasing it later would void the restored capture.
        records.put(Record(record.attempt, Phase.ABORTED, record.position))
    # Payments that are later than a stuck order may be evicted, but its own is not.
    is_evicted = is_finished and payments.is_evicted(attempt.order_id, order.position)
    lacked_payment = not is_evicted and _restore_payment(order, code, payments)
    return lacked_record or lacked_payment


def _restore_payment(order: Commit, confirmation_code: str, payments: Payments) -> bool:
    order_id = order.attempt.order_id
    if not order.charge.instrument.method.is_simulated:
        return False
    payment = before = payments.get(order_id)
    if payment is None or not payment.was_captured:
        payment = CardPayment(order.attempt, CardPaymentState.CAPTURED, order.charge, confirmation_code)
    if order.refund_code:
        payment = replace(payment, state=CardPaymentState.REFUNDED, refund_code=order.refund_code)
    if payment != before:
        payments.put(payment)
    return payment != before
