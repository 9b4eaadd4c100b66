"""The gRPC client and server of ParticipantService, through which executors call a participant."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Protocol, TypeVar

from utils.clocks.history import EventHistory, last_clock, unpack_clock
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import story_pb2, story_pb2_grpc, two_phase_commit_pb2 as pb, two_phase_commit_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.rpc.cluster import ClusterChannel
from utils.rpc.containment import contained, is_service_error
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import Internal, InvalidArgument
from utils.rpc.server import RpcServer
from utils.runtime.delays import grown_s
from utils.two_phase_commit import convert
from utils.two_phase_commit.io.recorder import record_received, record_sent
from utils.two_phase_commit.io.spans import annotate_decision, annotate_vote
from utils.two_phase_commit.messages import (
    Acknowledgement,
    Attempt,
    Compensated,
    Compensation,
    Decision,
    Transaction,
    Vote,
)
from utils.two_phase_commit.participant import Record
from utils.two_phase_commit.watermark import Watermark
from utils.wire.convert import history_to_proto, order_id_from_proto, packed_history_from_proto

log = get_logger()

_Response = TypeVar("_Response", Vote, Acknowledgement)

# The maximum number of orders per batch. It is far more than executors send, but small enough for a batch to fit in one
# log entry.
ORDERS_MAX = 1_024


class Participant(Protocol):
    """A local or remote participant.

    Every method is idempotent and may raise ServiceError. A batch gets one response per request, in request order. A
    participant responds only after the state that it reports is durable.
    """

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        """The orders that `finished` covers are fully acknowledged and may be garbage-collected."""

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]: ...

    async def compensate(self, compensation: Compensation) -> Compensated:
        """Undoes the order's commit, idempotently. Raises FailedPrecondition, and changes nothing, if it cannot."""


class LocalParticipant(Participant, Protocol):
    async def in_doubt(self) -> Sequence[Attempt]:
        """Returns the prepared attempts that are waiting for a decision.

        The result is empty if this process cannot currently apply decisions.
        """

    async def prepared_records(self) -> Sequence[Record[Any]]:
        """Returns the records of the prepared attempts. Unlike `in_doubt`, it raises an error if it cannot know."""

    async def history(self, order_id: str) -> EventHistory:
        """Returns the part of the order's event history that this participant still stores."""


class StockParticipant(ABC):
    """A participant that keeps stock. Its log lines show the stock of each order's books after the order's batch."""

    @abstractmethod
    def reserved_book_keys(self, order_id: str) -> Sequence[str]: ...

    @abstractmethod
    def stock_of(self, book_keys: Iterable[str]) -> dict[str, int]:
        """Includes reserved copies. Leaves out unknown keys, which could be any text that a customer typed."""


class ParticipantClient:
    """A remote Participant. If it does not respond, a call waits for the full `timeout_s` before it fails.

    That timeout grows on a starved machine, where late votes would otherwise abort every attempt.
    """

    def __init__(self, channel: ClusterChannel, *, timeout_s: float, name: str = "") -> None:
        """`name` identifies the participant in the lab's recording."""
        self._name = name
        self._stub = two_phase_commit_pb2_grpc.ParticipantServiceStub(channel)
        self._timeout_s = timeout_s

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        messages = [convert.transaction_to_proto(transaction) for transaction in transactions]
        request = pb.PrepareRequest(transactions=messages, **convert.finished_fields(finished))
        record_sent(self._name, transactions)
        response = await self._stub.Prepare(request, timeout=grown_s(self._timeout_s))
        votes = [convert.vote_from_proto(vote) for vote in response.votes]
        record_received(self._name, votes)
        return _in_order(transactions, votes)

    async def decide(self, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
        request = pb.DecideRequest(decisions=[convert.decision_to_proto(decision) for decision in decisions])
        record_sent(self._name, decisions)
        response = await self._stub.Decide(request, timeout=grown_s(self._timeout_s))
        acknowledgements = [convert.acknowledgement_from_proto(one) for one in response.acknowledgements]
        record_received(self._name, acknowledgements)
        return _in_order(decisions, acknowledgements)

    async def compensate(self, compensation: Compensation) -> Compensated:
        request = convert.compensation_to_proto(compensation)
        response = await self._stub.Compensate(request, timeout=grown_s(self._timeout_s))
        return Compensated(response.refund_code, packed_history_from_proto(response.story))


class ParticipantServicer(two_phase_commit_pb2_grpc.ParticipantServiceServicer, story_pb2_grpc.StoryServiceServicer):
    """Raises InvalidArgument for a malformed request, and propagates the errors of `participant`."""

    def __init__(self, participant: LocalParticipant, name: str = "", leads: Callable[[], bool] = lambda: True) -> None:
        """`name` identifies the participant in the lab's recording.

        A replica for which `leads` is False only redirects a request, so it does not record the request as received.
        """
        self._participant = participant
        self._name = name
        self._leads = leads

    def add_to(self, server: RpcServer) -> None:
        add_servicers(server, self)

    async def Prepare(self, request: pb.PrepareRequest, context: CallContext) -> pb.PrepareResponse:
        with contained(self._name, passes=is_service_error):
            return await self._prepare(request)

    async def Decide(self, request: pb.DecideRequest, context: CallContext) -> pb.DecideResponse:
        with contained(self._name, passes=is_service_error):
            return await self._decide(request)

    async def _prepare(self, request: pb.PrepareRequest) -> pb.PrepareResponse:
        _check_size(len(request.transactions))
        transactions = [convert.transaction_from_proto(message) for message in request.transactions]
        if self._leads():
            record_received(self._name, transactions)
        finished = convert.watermark_from_proto(request.finished, request.finished_below)
        votes = await self._participant.prepare(transactions, finished)
        for transaction, vote in zip(transactions, votes, strict=True):
            annotate_vote(vote, transaction.clock)
            count(f"participant.votes.{vote.kind}")
            reasons = [reason.code for reason in vote.reasons]
            stock = _stock_field(self._participant, (item.book_key for item in transaction.items))
            fields = {**vote.attempt.log_fields, "vote": str(vote.kind), "reasons": reasons, **stock}
            log.info("answered a prepare", **fields, clock=unpack_clock(vote.clock).counts)
        record_sent(self._name, votes)
        return pb.PrepareResponse(votes=[convert.vote_to_proto(vote) for vote in votes])

    async def _decide(self, request: pb.DecideRequest) -> pb.DecideResponse:
        _check_size(len(request.decisions))
        decisions = [convert.decision_from_proto(message) for message in request.decisions]
        if self._leads():
            record_received(self._name, decisions)
        acknowledgements = await carry_out(self._participant, decisions)
        record_sent(self._name, acknowledgements)
        return pb.DecideResponse(acknowledgements=[convert.acknowledgement_to_proto(one) for one in acknowledgements])

    async def Compensate(self, request: pb.CompensateRequest, context: CallContext) -> pb.CompensateResponse:
        compensation = convert.compensation_from_proto(request)
        compensated = await self._participant.compensate(compensation)
        stock = _stock_field(self._participant, (item.book_key for item in compensation.items))
        clock = last_clock(compensated.history).counts
        log.info("compensated", order_id=request.order_id, refund_code=compensated.refund_code, **stock, clock=clock)
        return pb.CompensateResponse(refund_code=compensated.refund_code, story=compensated.history)

    async def GetStory(self, request: story_pb2.GetStoryRequest, context: CallContext) -> story_pb2.GetStoryResponse:
        history = await self._participant.history(order_id_from_proto(request.order_id))
        return story_pb2.GetStoryResponse(events=history_to_proto(history))


async def carry_out(participant: Participant, decisions: Sequence[Decision]) -> Sequence[Acknowledgement]:
    """Applies the decisions and logs the results.

    Raises an alarm if a decision contradicts the participant's record.
    """
    # A decision names no books, and it ends the reservation that does.
    reserved = [_reserved_book_keys(participant, decision) for decision in decisions]
    acknowledgements = await participant.decide(decisions)
    for decision, acknowledgement, book_keys in zip(decisions, acknowledgements, reserved, strict=True):
        annotate_decision(decision.attempt, decision.clock, commit=decision.commit)
        fields = decision.attempt.log_fields | {"commit": decision.commit}
        if acknowledgement.done:
            clock = last_clock(acknowledgement.history).counts
            log.info("carried out a decision", **fields, **_stock_field(participant, book_keys), clock=clock)
        else:
            count("participant.alarms")
            log.error("alarm: a decision contradicts this participant's record", **fields)
    return acknowledgements


def _reserved_book_keys(participant: Participant, decision: Decision) -> Sequence[str]:
    return (
        participant.reserved_book_keys(decision.attempt.order_id) if isinstance(participant, StockParticipant) else ()
    )


def _stock_field(participant: Participant, book_keys: Iterable[str]) -> dict[str, dict[str, int]]:
    return {"stock": participant.stock_of(book_keys)} if isinstance(participant, StockParticipant) else {}


def _check_size(orders: int) -> None:
    if not 1 <= orders <= ORDERS_MAX:
        raise InvalidArgument(f"a request must have 1 to {ORDERS_MAX} orders, not {orders}")


def _in_order(requests: Sequence[Transaction] | Sequence[Decision], responses: list[_Response]) -> list[_Response]:
    """Raises Internal unless the responses match the requests in order. A mismatched vote would break atomicity."""
    if [response.attempt for response in responses] != [request.attempt for request in requests]:
        raise Internal("the participant's responses do not match the requests in order")
    return responses
