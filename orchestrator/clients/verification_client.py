"""Lets a thread make one of the three RPCs in verification.py. Each step of `_call` has a file of its own."""

from collections.abc import Callable, Collection, Mapping
from concurrent.futures import CancelledError, Future
from functools import partial

from msgspec.structs import replace

from orchestrator.clients.groups import OrderGroups
from orchestrator.clients.verification import RPC_OF, Finding, VerificationRun, VerificationService
from orchestrator.clients.verification_cleanup import RunCleanup
from orchestrator.clients.verification_replicas import VerificationReplicas
from orchestrator.model.stages import PricedCheckout
from utils.clocks.vector_clock import VectorClock
from utils.pb.verification_pb2 import RunStart
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.errors import DeadlineExceeded
from utils.verification.wire import DEADLINE_SHARE
from utils.wire.convert import clock_to_proto


class VerificationClient:
    def __init__(
        self, runtime: BlockingRuntime, addresses: Mapping[VerificationService, str], groups: OrderGroups | None = None
    ) -> None:
        self._runtime = runtime
        self._groups = groups or OrderGroups()
        self._replicas = VerificationReplicas(runtime, addresses)
        self._cleanup = RunCleanup(runtime)

    def call(self, service: VerificationService, order: PricedCheckout, run: VerificationRun) -> Finding:
        """Blocks until the service responds, or the run times out or is cancelled. Raises ServiceError.

        The three calls of a run must be concurrent, because the services wait for each other's events.
        """
        response = self._send(service, order, run)
        run.ended.add_done_callback(lambda _: response.cancel())
        try:
            return response.result()
        except CancelledError:
            raise DeadlineExceeded(f"{service} took too long") from None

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

    def _send(self, service: VerificationService, order: PricedCheckout, run: VerificationRun) -> Future[Finding]:
        return self._runtime.submit(self._call(service, order, run))

    async def _call(self, service: VerificationService, order: PricedCheckout, run: VerificationRun) -> Finding:
        run = replace(run, timeout_s=run.timeout_s - await self._groups.wait(run.order_id, "verification"))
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
