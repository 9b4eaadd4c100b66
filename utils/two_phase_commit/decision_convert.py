"""Converts decisions, commands and epochs to the messages of utils/pb/decision_log.proto, and back.

Every `..._from_proto` except `epoch_from_proto` raises InvalidArgument for a missing or out-of-range value.
"""

from utils.clocks.history import DATABASE, PAYMENT
from utils.domain.order import REASONS_MAX
from utils.pb import decision_log_pb2 as pb
from utils.rpc.errors import InvalidArgument
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.convert import (
    attempt_from_proto,
    attempt_to_proto,
    watermark_from_proto,
    watermark_to_proto,
)
from utils.two_phase_commit.decision_log import Command, PublishFinished, RecordDecision, RecordFinished
from utils.two_phase_commit.fenced_log import Epoch
from utils.two_phase_commit.watermark import Watermark
from utils.wire.convert import order_id_from_proto, packed_history_from_proto, reason_from_proto, reason_to_proto

NAME_LENGTH_MAX = 64


def epoch_to_proto(epoch: Epoch) -> pb.Epoch:
    return pb.Epoch(number=epoch.number, node_id=epoch.node_id, incarnation=epoch.incarnation)


def epoch_from_proto(message: pb.Epoch) -> Epoch:
    """Converts an epoch without validating its node id and incarnation, because both are empty in NO_EPOCH."""
    return Epoch(message.number, message.node_id, message.incarnation)


def check_holder(message: pb.Epoch | pb.RaiseEpochRequest) -> None:
    """Raises InvalidArgument unless the message has a valid node id and incarnation."""
    if not all(1 <= len(name) <= NAME_LENGTH_MAX for name in (message.node_id, message.incarnation)):
        raise InvalidArgument(f"node_id and incarnation must have 1 to {NAME_LENGTH_MAX} characters")


def order_decision_to_proto(decision: OrderDecision) -> pb.OrderDecision:
    return pb.OrderDecision(
        attempt=attempt_to_proto(decision.attempt),
        position=decision.position,
        commit=decision.commit,
        reasons=[reason_to_proto(reason) for reason in decision.reasons],
        story=decision.history,
        participants=decision.participants,
    )


def order_decision_from_proto(message: pb.OrderDecision) -> OrderDecision:
    if message.commit == bool(message.reasons) or len(message.reasons) > REASONS_MAX:
        raise InvalidArgument(f"a rejection must have 1 to {REASONS_MAX} reasons, and a commit none")
    return OrderDecision(
        attempt_from_proto(message.attempt),
        message.position,
        message.commit,
        tuple(reason_from_proto(reason) for reason in message.reasons),
        packed_history_from_proto(message.story),
        tuple(message.participants) or (DATABASE, PAYMENT),
    )


def command_to_proto(command: Command) -> pb.DecisionCommand:
    match command:
        case RecordDecision(decision):
            return pb.DecisionCommand(decision=order_decision_to_proto(decision))
        case RecordFinished(order_id):
            return pb.DecisionCommand(finished_order_id=order_id)
        case PublishFinished(ended):
            if isinstance(ended, Watermark):
                return pb.DecisionCommand(ended=watermark_to_proto(ended))
            return pb.DecisionCommand(ended_below=ended)


def command_from_proto(message: pb.DecisionCommand) -> Command:
    match message.WhichOneof("kind"):
        case "decision":
            return RecordDecision(order_decision_from_proto(message.decision))
        case "finished_order_id":
            return RecordFinished(order_id_from_proto(message.finished_order_id))
        case "ended_below":
            return PublishFinished(message.ended_below)
        case "ended":
            return PublishFinished(watermark_from_proto(message.ended))
        case _:
            raise InvalidArgument("a command must set decision, finished_order_id, ended_below or ended")
