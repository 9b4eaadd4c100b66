"""The termination protocol: a participant that is in doubt asks the coordinator for the decision."""

import asyncio
import itertools
from collections.abc import Sequence

from utils.observe import metrics
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb import two_phase_commit_pb2, two_phase_commit_pb2_grpc
from utils.rpc.cluster import ClusterChannel
from utils.rpc.containment import contained, is_service_error
from utils.rpc.errors import Internal, ServiceError
from utils.runtime.delays import grown_s
from utils.runtime.retries import repeat
from utils.two_phase_commit.convert import attempt_to_proto, resolution_from_proto
from utils.two_phase_commit.io.in_doubt import Ages
from utils.two_phase_commit.io.participant_service import LocalParticipant, carry_out
from utils.two_phase_commit.io.recorder import record_received, record_resolved, record_sent
from utils.two_phase_commit.messages import Attempt, Decision, ResolutionKind

log = get_logger()

RESOLVE_TIMEOUT_S = 5.0
ATTEMPTS_MAX = 256


class InDoubtInquiry:
    """Asks the coordinator about each in-doubt attempt every `in_doubt_s` seconds.

    A timeout never decides an attempt.
    """

    def __init__(
        self, executors: ClusterChannel, participant: LocalParticipant, *, in_doubt_s: float, name: str = ""
    ) -> None:
        """`name` identifies the participant in the lab's recording."""
        self._name = name
        self._stub = two_phase_commit_pb2_grpc.CoordinatorServiceStub(executors)
        self._participant = participant
        self._in_doubt_s = in_doubt_s
        # When the coordinator was last asked about each in-doubt attempt. Initially, when the attempt was first seen.
        self._since: dict[Attempt, float] = {}
        self.ages = Ages()
        metrics.watch("bookstore.orders.held", lambda: len(self._since))

    async def run(self) -> None:
        """Runs until it is cancelled. After a failure the attempts stay prepared, so the next round asks again."""
        try:
            await repeat("resolving attempts", self._resolve, every_s=self._in_doubt_s / 5, survives=ServiceError)
        finally:
            # A former leader must not count its attempts in the metric.
            self._since = {}
            self.ages.reset()

    async def _resolve(self) -> None:
        with contained(self._name, passes=is_service_error):
            await self._ask_about_due()

    async def _ask_about_due(self) -> None:
        now = asyncio.get_running_loop().time()
        self._since = {attempt: self._since.get(attempt, now) for attempt in await self._participant.in_doubt()}
        self.ages.observe(self._since, now)
        due = [attempt for attempt, since in self._since.items() if now - since >= self._in_doubt_s]
        due = sorted(due, key=self._since.__getitem__)[:ATTEMPTS_MAX]
        if not due:
            return
        count("participant.inquiries")
        request = two_phase_commit_pb2.ResolveRequest(attempts=map(attempt_to_proto, due), participant=self._name)
        record_sent(self._name, due)
        response = await self._stub.Resolve(request, timeout=grown_s(RESOLVE_TIMEOUT_S))
        resolutions = [resolution_from_proto(message) for message in response.resolutions]
        record_received(self._name, resolutions)
        self._since.update(dict.fromkeys(due, asyncio.get_running_loop().time()))
        # A commit may have arrived meanwhile. Once the coordinator has garbage-collected it, it presumes an abort.
        still_in_doubt = set(await self._participant.in_doubt())
        decisions = [
            Decision(resolution.attempt, resolution.kind is ResolutionKind.COMMITTED, clock=resolution.clock)
            for resolution in resolutions
            if resolution.kind is not ResolutionKind.UNDECIDED and resolution.attempt in still_in_doubt
        ]
        log.info("asked about attempts in doubt", attempts=len(due), resolved=len(decisions))
        if decisions:
            await self._carry_out(decisions)

    async def _carry_out(self, decisions: Sequence[Decision]) -> None:
        try:
            with contained(self._name, passes=is_service_error):
                results = await carry_out(self._participant, decisions)
                record_resolved(self._name, itertools.compress(decisions, (result.done for result in results)))
        except Internal:
            # The code has raised an exception for one order, and has reported it. The others must not stay in doubt.
            if len(decisions) > 1:
                for decision in decisions:
                    await self._carry_out([decision])
