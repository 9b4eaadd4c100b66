"""Lets threads make the three RPCs in verification.py. Each step of `_call` has a file of its own."""

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from queue import SimpleQueue

from msgspec.structs import replace

from orchestrator.clients.verification import RPC_OF, Finding, VerificationRun, VerificationService
from orchestrator.clients.verification_calls import OrderCalls, response_of
from orchestrator.clients.verification_cleanup import RunCleanup
from orchestrator.clients.verification_replicas import VerificationReplicas
from orchestrator.model.stages import PricedCheckout
from utils.clocks.vector_clock import VectorClock
from utils.identity.permissions import ORCHESTRATOR
from utils.pb.verification_pb2 import RunStart
from utils.rpc.blocking import BlockingRuntime, PreparedCall
from utils.rpc.containment import isolated
from utils.verification.wire import DEADLINE_SHARE
from utils.wire.convert import clock_to_proto


class VerificationClient:
    def __init__(self, runtime: BlockingRuntime, addresses: Mapping[VerificationService, str]) -> None:
        self._runtime = runtime
        self._replicas = VerificationReplicas(runtime, addresses)
        self._cleanup = RunCleanup(runtime)

    def prepare(self, order: PricedCheckout, run: VerificationRun) -> OrderCalls:
        """Returns the order's three calls, without sending them. The run's timeout starts now."""
        deadline = time.monotonic() + run.timeout_s
        rpcs = {service: PreparedCall(self._call(service, order, run, deadline)) for service in VerificationService}
        return OrderCalls(run, rpcs)

    def call(self, service: VerificationService, group: Sequence[OrderCalls]) -> None:
        """Sends a group's calls to one service, and delivers each response to its order as soon as it arrives.

        Blocks until every call has ended or is cancelled. The three services must be called concurrently, because they
        wait for each other's events.
        """
        waiting: dict[Future[Finding], OrderCalls] = {calls.rpcs[service]: calls for calls in group}
        ended: SimpleQueue[Future[Finding]] = SimpleQueue()
        for rpc in waiting:
            rpc.add_done_callback(ended.put)
        self._runtime.submit_all([calls.rpcs[service] for calls in group])
        while waiting:
            rpc = ended.get()
            calls = waiting.pop(rpc)
            with isolated(ORCHESTRATOR, calls.order_id):
                calls.deliver(service, response_of(service, rpc))

    def stop(self, run: VerificationRun, cause: str) -> None:
        """Tells all three services to stop the run after a failure. Returns immediately and never raises."""
        self._cleanup.stop(run, cause)

    def retraction(self, run: VerificationRun) -> Callable[[], None]:
        """Returns a function that tells fraud detection of a later refusal. It does not keep the run's data alive."""
        return partial(self._cleanup.retract, run.order_id, run.replicas.get(VerificationService.FRAUD_DETECTION))

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[VerificationService]) -> None:
        """Tells all three services to discard the run. `services` have responded. Returns immediately, like `stop`."""
        self._cleanup.forget(run, final_clock, services)
        self._replicas.leave_failed(run, services)

    def close(self) -> None:
        self._cleanup.close()

    async def _call(
        self, service: VerificationService, order: PricedCheckout, run: VerificationRun, deadline: float
    ) -> Finding:
        # The order may have waited for its group.
        run = replace(run, timeout_s=deadline - time.monotonic())
        channel = await self._replicas.channel(service, run)
        piggybacked = self._cleanup.take_unsent(service, channel)
        start = RunStart(
            run_id=run.run_id,
            clock=clock_to_proto(run.clock.entries),
            deadline_ms=max(1, int(run.timeout_s * 1_000 * DEADLINE_SHARE)),
            peers=self._replicas.addresses(run),
            over=piggybacked,
            without_model=run.without_model,
        )
        within_final: tuple[bool, ...] = ()
        try:
            finding = await RPC_OF[service](channel, start, order, run)
            within_final = finding.outcome.within_final
            return finding
        finally:
            self._cleanup.settle(service, channel, piggybacked, within_final)
