"""Converts the messages of two-phase commit to those of utils/pb/two_phase_commit.proto, and back.

Every `..._from_proto` raises InvalidArgument for a value that is missing or out of range.
"""

from collections.abc import Sequence
from typing import Any

from utils.domain.money import AMOUNT_CENTS_MAX
from utils.domain.order import ITEMS_MAX, ORDER_ID, QUANTITY_MAX, TITLE_LENGTH_MAX, PricedItem
from utils.pb import order_pb2, two_phase_commit_pb2 as pb
from utils.rpc.errors import InvalidArgument
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensation,
    Decision,
    Resolution,
    ResolutionKind,
    Transaction,
    Vote,
    VoteKind,
)
from utils.two_phase_commit.watermark import Watermark
from utils.wire import convert

# SQLite and msgpack keep these numbers as signed 64-bit integers.
NUMBER_MAX = 2**63 - 1

_VOTES_TO_PROTO = {kind: pb.Vote.Kind.Value(f"KIND_{kind.name}") for kind in VoteKind}
_VOTES_FROM_PROTO = {number: kind for kind, number in _VOTES_TO_PROTO.items()}
_RESOLUTIONS_TO_PROTO = {kind: pb.Resolution.Kind.Value(f"KIND_{kind.name}") for kind in ResolutionKind}
_RESOLUTIONS_FROM_PROTO = {number: kind for kind, number in _RESOLUTIONS_TO_PROTO.items()}


def attempt_to_proto(attempt: Attempt) -> pb.Attempt:
    return pb.Attempt(order_id=attempt.order_id, epoch=attempt.epoch, number=attempt.number)


def attempt_from_proto(message: pb.Attempt) -> Attempt:
    if not ORDER_ID.fullmatch(message.order_id):
        raise InvalidArgument("attempt.order_id is not 32 lower-case hexadecimal digits")
    if not (1 <= message.epoch <= NUMBER_MAX and 1 <= message.number <= NUMBER_MAX):
        raise InvalidArgument(f"attempt.epoch and attempt.number must be from 1 to {NUMBER_MAX}")
    return Attempt(message.order_id, message.epoch, message.number)


def position_from_proto(position: int) -> int:
    """Validates an index of the queue's log. 0 means that the sender did not supply one."""
    if position > NUMBER_MAX:
        raise InvalidArgument(f"a position must be at most {NUMBER_MAX}")
    return position


def watermark_to_proto(watermark: Watermark) -> order_pb2.Watermark:
    return order_pb2.Watermark(below=watermark.below, exceptions=watermark.exceptions)


def watermark_from_proto(message: order_pb2.Watermark, below: int = 0) -> Watermark:
    """`below` is the field beside `message` that has the watermark up to its first exception."""
    with_exceptions = Watermark(position_from_proto(message.below)).without(message.exceptions)
    return with_exceptions.merge(Watermark(position_from_proto(below)))


def finished_fields(finished: Watermark) -> dict[str, Any]:
    """Returns the two fields that carry the watermark. A participant that reads only the first evicts less."""
    with_exceptions = watermark_to_proto(finished) if finished.exceptions else None
    return {"finished_below": finished.first_uncovered, "finished": with_exceptions}


def transaction_to_proto(transaction: Transaction) -> pb.Transaction:
    return pb.Transaction(
        attempt=attempt_to_proto(transaction.attempt),
        position=transaction.position,
        items=[convert.priced_item_to_proto(item) for item in transaction.items],
        amount_cents=transaction.amount_cents,
        instrument=convert.instrument_to_proto(transaction.instrument),
        clock=convert.packed_clock_to_proto(transaction.clock),
        customer_hash=transaction.customer_hash,
    )


def transaction_from_proto(message: pb.Transaction) -> Transaction:
    return Transaction(
        attempt_from_proto(message.attempt),
        position_from_proto(message.position),
        _items_from_proto(message.items),
        _amount_cents_from_proto(message.amount_cents),
        convert.instrument_from_proto(message.instrument),
        convert.packed_clock_from_proto(message.clock),
        message.customer_hash,
    )


def _items_from_proto(messages: Sequence[order_pb2.PricedItem]) -> tuple[PricedItem, ...]:
    if not 1 <= len(messages) <= ITEMS_MAX:
        raise InvalidArgument(f"an order must have 1 to {ITEMS_MAX} items")
    for item in messages:
        if not 1 <= len(item.title) <= TITLE_LENGTH_MAX or not 1 <= item.quantity <= QUANTITY_MAX:
            raise InvalidArgument(
                f"an item must have a title of 1 to {TITLE_LENGTH_MAX} characters and a quantity of 1 to {QUANTITY_MAX}"
            )
    return tuple(convert.priced_item_from_proto(item) for item in messages)


def _amount_cents_from_proto(amount_cents: int) -> int:
    if amount_cents > AMOUNT_CENTS_MAX:
        raise InvalidArgument(f"amount_cents must be at most {AMOUNT_CENTS_MAX}")
    return amount_cents


def vote_to_proto(vote: Vote) -> pb.Vote:
    return pb.Vote(
        attempt=attempt_to_proto(vote.attempt),
        kind=_VOTES_TO_PROTO[vote.kind],
        reasons=[convert.reason_to_proto(reason) for reason in vote.reasons],
        other_attempt=attempt_to_proto(vote.other_attempt) if vote.other_attempt else None,
        clock=convert.packed_clock_to_proto(vote.clock),
    )


def vote_from_proto(message: pb.Vote) -> Vote:
    kind = _VOTES_FROM_PROTO.get(message.kind)
    if kind is None:
        raise InvalidArgument(f"unknown vote kind {message.kind}")
    return Vote(
        attempt_from_proto(message.attempt),
        kind,
        tuple(convert.reason_from_proto(reason) for reason in message.reasons),
        attempt_from_proto(message.other_attempt) if message.HasField("other_attempt") else None,
        convert.packed_clock_from_proto(message.clock),
    )


def decision_to_proto(decision: Decision) -> pb.Decision:
    return pb.Decision(
        attempt=attempt_to_proto(decision.attempt),
        commit=decision.commit,
        position=decision.position,
        clock=convert.packed_clock_to_proto(decision.clock),
    )


def decision_from_proto(message: pb.Decision) -> Decision:
    return Decision(
        attempt_from_proto(message.attempt),
        message.commit,
        position_from_proto(message.position),
        convert.packed_clock_from_proto(message.clock),
    )


def acknowledgement_to_proto(acknowledgement: Acknowledgement) -> pb.Acknowledgement:
    return pb.Acknowledgement(
        attempt=attempt_to_proto(acknowledgement.attempt),
        done=acknowledgement.done,
        confirmation_code=acknowledgement.confirmation_code,
        finished=acknowledgement.finished,
        story=acknowledgement.history,
    )


def acknowledgement_from_proto(message: pb.Acknowledgement) -> Acknowledgement:
    return Acknowledgement(
        attempt_from_proto(message.attempt),
        message.done,
        message.confirmation_code,
        message.finished,
        convert.packed_history_from_proto(message.story),
    )


def compensation_to_proto(compensation: Compensation) -> pb.CompensateRequest:
    return pb.CompensateRequest(
        order_id=compensation.order_id,
        position=compensation.position,
        items=[convert.priced_item_to_proto(item) for item in compensation.items],
        amount_cents=compensation.amount_cents,
        clock=convert.packed_clock_to_proto(compensation.clock),
        refund_id=compensation.refund_id,
    )


def compensation_from_proto(message: pb.CompensateRequest) -> Compensation:
    return Compensation(
        convert.order_id_from_proto(message.order_id),
        position_from_proto(message.position),
        _items_from_proto(message.items),
        _amount_cents_from_proto(message.amount_cents),
        convert.packed_clock_from_proto(message.clock),
        message.refund_id and convert.order_id_from_proto(message.refund_id),
    )


def resolution_to_proto(resolution: Resolution) -> pb.Resolution:
    return pb.Resolution(
        attempt=attempt_to_proto(resolution.attempt),
        kind=_RESOLUTIONS_TO_PROTO[resolution.kind],
        clock=convert.packed_clock_to_proto(resolution.clock),
    )


def resolution_from_proto(message: pb.Resolution) -> Resolution:
    kind = _RESOLUTIONS_FROM_PROTO.get(message.kind)
    if kind is None:
        raise InvalidArgument(f"unknown resolution kind {message.kind}")
    return Resolution(attempt_from_proto(message.attempt), kind, convert.packed_clock_from_proto(message.clock))
