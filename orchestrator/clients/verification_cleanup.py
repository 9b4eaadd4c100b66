"""Ends a run at the verification services: Stop after a failure, Forget, and RetractOrder after a late refusal."""

import asyncio
import math
import time
from collections import deque
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from orchestrator.clients.runtime_tasks import RuntimeTasks
from orchestrator.clients.verification import VerificationRun, VerificationService
from utils.clocks.vector_clock import VectorClock
from utils.identity.permissions import ORCHESTRATOR
from utils.observe import tracing
from utils.observe.logging import get_logger
from utils.pb.fraud_detection_pb2 import RetractOrderRequest
from utils.pb.fraud_detection_pb2_grpc import FraudDetectionServiceStub
from utils.pb.verification_pb2 import ForgetRequest, RunId, StopRequest
from utils.pb.verification_pb2_grpc import VerificationPeerStub
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.channel import Channel
from utils.rpc.containment import isolated
from utils.rpc.errors import ServiceError
from utils.verification.wire import OVER_MAX
from utils.wire import convert

log = get_logger()

# A service that misses both RPCs lets the run expire.
_TIMEOUT_S: Final = 2.0
# Forget requests are piggybacked on the next order. If none arrives within this time, they are sent as separate RPCs.
FORGET_AFTER_S: Final = 0.5


class _Unsent(NamedTuple):
    channel: Channel
    request: ForgetRequest
    due_at: float


class RunCleanup:
    """Request threads call `stop`, `retract`, `forget` and `close`. The rest runs on the clients' event loop."""

    def __init__(self, runtime: BlockingRuntime) -> None:
        self._runtime = runtime
        self._tasks = RuntimeTasks(runtime)
        # The Forget requests that have not been sent yet, by service. Any thread appends, and only the loop pops.
        self._unsent: dict[VerificationService, deque[_Unsent]] = {service: deque() for service in VerificationService}
        self._is_flush_scheduled = False

    def stop(self, run: VerificationRun, cause: str) -> None:
        self._tasks.start(_stop_all(run, cause))

    def retract(self, order_id: str, fraud_detection: Channel | None) -> None:
        if fraud_detection is not None:
            self._tasks.start(_retract(fraud_detection, order_id))

    def forget(
        self, run: VerificationRun, final_clock: VectorClock, responded: Collection[VerificationService]
    ) -> None:
        clock = convert.clock_to_proto(final_clock.entries)
        for service in VerificationService:
            if (channel := run.replicas.get(service)) is not None:
                # The final clock may lack the events of a service that has not responded.
                request = ForgetRequest(run_id=run.run_id, final_clock=clock if service in responded else None)
                self._unsent[service].append(_Unsent(channel, request, time.monotonic() + FORGET_AFTER_S))
        if not self._is_flush_scheduled:
            self._is_flush_scheduled = True
            self._tasks.start(self._flush_later())

    def close(self) -> None:
        self._runtime.run(self._flush())
        self._tasks.close()

    def take_unsent(self, service: VerificationService, channel: Channel) -> list[ForgetRequest]:
        """Removes and returns the oldest requests for piggybacking, as long as they are for this replica."""
        unsent = self._unsent[service]
        taken: list[ForgetRequest] = []
        while unsent and unsent[0].channel is channel and len(taken) < OVER_MAX:
            taken.append(unsent.popleft().request)
        return taken

    def settle(
        self,
        service: VerificationService,
        channel: Channel,
        taken: Sequence[ForgetRequest],
        within_final: Sequence[bool],
    ) -> None:
        """Logs the responses to piggybacked requests, and sends the requests without a response again."""
        for request, is_within in zip(taken, within_final, strict=False):
            with isolated(ORCHESTRATOR, request.run_id.order_id):
                _log_comparison(service, request, within_final=is_within)
        # The call has failed. Forget is idempotent, so it can be sent again.
        for request in taken[len(within_final) :]:
            self._tasks.start(_forget(service, channel, request))

    async def _flush_later(self) -> None:
        # While orders keep arriving, they take each request before it is due.
        while (wait_s := self._first_due_at() - time.monotonic()) > 0:  # noqa: ASYNC110 it waits for a time
            await asyncio.sleep(wait_s)
        self._is_flush_scheduled = False
        await self._flush()

    def _first_due_at(self) -> float:
        return min((unsent[0].due_at for unsent in self._unsent.values() if unsent), default=-math.inf)

    async def _flush(self) -> None:
        """Sends the Forget requests that were not piggybacked on an order. Each is tried once, so none pile up."""
        rest = [(service, unsent.popleft()) for service, unsent in self._unsent.items() for _ in range(len(unsent))]
        await asyncio.gather(*(_forget(service, one.channel, one.request) for service, one in rest))


async def _stop_all(run: VerificationRun, cause: str) -> None:
    async def stop(service: VerificationService, channel: Channel) -> None:
        try:
            await VerificationPeerStub(channel).Stop(StopRequest(run_id=run.run_id, cause=cause), timeout=_TIMEOUT_S)
        except ServiceError as error:
            _log_failure(service, run.run_id, error)

    await asyncio.gather(*(stop(service, channel) for service, channel in run.replicas.items() if channel is not None))


async def _retract(channel: Channel, order_id: str) -> None:
    """Tries once. If that fails, the order keeps counting at its address for a few minutes."""
    request = RetractOrderRequest(order_id=order_id)
    try:
        await FraudDetectionServiceStub(channel).RetractOrder(request, timeout=_TIMEOUT_S)
    except ServiceError as error:
        log.warning("fraud detection still counts a refused order", order_id=order_id, error=error.message)


async def _forget(service: VerificationService, channel: Channel, request: ForgetRequest) -> None:
    try:
        response = await VerificationPeerStub(channel).Forget(request, timeout=_TIMEOUT_S)
    except ServiceError as error:
        _log_failure(service, request.run_id, error)
    else:
        _log_comparison(service, request, within_final=response.within_final)


def _log_failure(service: VerificationService, run_id: RunId, error: ServiceError) -> None:
    log.warning("a Stop or Forget call failed", order_id=run_id.order_id, peer=service, error=error.message)


def _log_comparison(service: VerificationService, request: ForgetRequest, *, within_final: bool) -> None:
    """Logs how a service's clock compares with the final clock, if the request had one."""
    if not request.HasField("final_clock"):
        return
    fields = {"order_id": request.run_id.order_id, "run": request.run_id.run, "peer": service}
    # The current trace belongs to a later order.
    with tracing.apart():
        if within_final:
            log.info("a service confirmed the final clock", **fields)
        else:
            final_clock = VectorClock(convert.clock_from_proto(request.final_clock)).counts
            log.error("a service's clock exceeds the final clock", **fields, final_clock=final_clock)
