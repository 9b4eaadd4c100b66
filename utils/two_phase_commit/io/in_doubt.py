"""InDoubtService, through which a participant lists its attempts in doubt, like PostgreSQL's pg_prepared_xacts."""

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from utils.cluster.node_status import ask_each
from utils.domain.redaction import redacted
from utils.pb import in_doubt_pb2 as pb, in_doubt_pb2_grpc
from utils.rpc.channel import StubChannel
from utils.rpc.cluster import ClusterChannel
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import PermissionDenied, ServiceError, Unimplemented
from utils.two_phase_commit.convert import attempt_to_proto
from utils.two_phase_commit.messages import Attempt
from utils.two_phase_commit.participant import Record

# A release before 3.0 returns one of these. With mutual TLS, it denies a method that its permission table lacks.
UNKNOWN_METHOD: Final = (Unimplemented, PermissionDenied)
# An age is only a lower bound if the vote may be older by more than this time.
_PRECISION_S: Final = 2.0


class Age(NamedTuple):
    seconds: float
    is_lower_bound: bool


class _Sighting(NamedTuple):
    at: float
    # The last time at which the attempt was known not to be in doubt.
    absent_at: float


class Ages:
    """How long each attempt has been in doubt, as far as this process has observed it.

    Votes are stored without a time, because replicas must store the same bytes. The inquiry lists the attempts
    regularly anyway, so measuring their ages there adds no work to an order.
    """

    def __init__(self) -> None:
        self._first_seen: dict[Attempt, _Sighting] = {}
        self._observed_at = -math.inf

    def observe(self, in_doubt: Iterable[Attempt], now: float) -> None:
        new = _Sighting(now, absent_at=self._observed_at)
        self._first_seen = {attempt: self._first_seen.get(attempt, new) for attempt in in_doubt}
        self._observed_at = now

    def reset(self) -> None:
        """Call this when the observations end, as on a deposed leader."""
        self._first_seen = {}
        self._observed_at = -math.inf

    def of(self, attempt: Attempt, now: float) -> Age:
        seen = self._first_seen.get(attempt, _Sighting(now, absent_at=self._observed_at))
        return Age(now - seen.at, is_lower_bound=seen.at - seen.absent_at > _PRECISION_S)


class InDoubtServicer(in_doubt_pb2_grpc.InDoubtServiceServicer):
    def __init__(self, prepared_records: Callable[[], Awaitable[Sequence[Record[Any]]]], ages: Ages) -> None:
        self._prepared_records = prepared_records
        self._ages = ages

    async def ListInDoubt(self, request: pb.ListInDoubtRequest, context: CallContext) -> pb.ListInDoubtResponse:
        records = await self._prepared_records()
        now = asyncio.get_running_loop().time()
        return pb.ListInDoubtResponse(attempts=[_to_proto(it, self._ages.of(it.attempt, now)) for it in records])


def _to_proto(record: Record[Any], age: Age) -> pb.AttemptInDoubt:
    return pb.AttemptInDoubt(
        attempt=attempt_to_proto(record.attempt),
        position=record.position,
        age_ms=round(age.seconds * 1_000),
        is_age_lower_bound=age.is_lower_bound,
        holds=msgspec.json.encode(redacted(record.work)).decode(),
    )


async def list_in_doubt(addresses: Sequence[str], *, timeout_s: float) -> Sequence[pb.AttemptInDoubt]:
    """Asks a participant, which is one process or a cluster. Raises ServiceError."""

    async def ask(channel: StubChannel) -> Sequence[pb.AttemptInDoubt]:
        stub = in_doubt_pb2_grpc.InDoubtServiceStub(channel)
        return (await stub.ListInDoubt(pb.ListInDoubtRequest(), timeout=timeout_s)).attempts

    if len(addresses) > 1:
        # During a rolling upgrade, an old follower refuses the call instead of redirecting it to the leader.
        with contextlib.suppress(*UNKNOWN_METHOD):
            async with contextlib.aclosing(ClusterChannel(addresses, try_timeout_s=timeout_s / 2)) as leader:
                return await ask(leader)
    errors = []
    for result in await ask_each(addresses, ask):
        if not isinstance(result, ServiceError):
            return result
        errors.append(result)
    raise next((error for error in errors if isinstance(error, UNKNOWN_METHOD)), errors[0])
