"""Shows the queue this process's key, and follows the verdict of the witnesses (docs/operate/runbook.md)."""

import contextlib
from collections.abc import Sequence
from typing import Final

from orchestrator.clients.runtime_tasks import RuntimeTasks
from orchestrator.model import problems
from orchestrator.model.readiness import Component
from utils.cluster.witnesses import ABSTAINS, VERDICT_TIMEOUT_S, fingerprint
from utils.identity.permissions import ORCHESTRATOR
from utils.pb import witness_pb2 as pb, witness_pb2_grpc
from utils.rpc.blocking import BlockingRuntime
from utils.rpc.cluster import ClusterChannel
from utils.rpc.detours import Origin
from utils.rpc.errors import ServiceError
from utils.runtime.retries import keep_running, repeat

_INTERVAL_S: Final = 5.0
_STOPPED_INTERVAL_S: Final = 0.5


class CrossCheckClient:
    """Only a finding withdraws the confirmation. The queue itself refuses orders while it waits for a witness."""

    def __init__(self, runtime: BlockingRuntime, addresses: Sequence[str], key: str) -> None:
        self._runtime = runtime
        queue = runtime.open(ClusterChannel, addresses, origin=Origin(ORCHESTRATOR))
        self._stub = witness_pb2_grpc.CrossCheckServiceStub(queue)
        self._request = pb.CrossCheckRequest(key=fingerprint(key), takes_orders=True)
        self._is_confirmed = self._is_stopped = False
        self._tasks = RuntimeTasks(runtime)
        self._tasks.start(keep_running(repeat, "following the witnesses", self._follow, every_s=_INTERVAL_S))

    def require(self) -> None:
        """Raises ComponentUnavailable unless the shop may take orders with this key."""
        if not self._is_confirmed and not self._runtime.run(self._ask()):
            raise problems.ComponentUnavailable("Ordering is temporarily unavailable. Please try again.")

    def components(self) -> dict[str, Component]:
        """The response is public, so it leaves the cause to `bookstore audit`."""
        detail = "the shop has lost data, or waits for a witness"
        return {"witnesses": Component(ready=False, detail=detail)} if self._is_stopped else {}

    def close(self) -> None:
        self._tasks.close()

    async def _follow(self) -> float:
        is_confirmed = await self._ask()
        return _INTERVAL_S if is_confirmed else _STOPPED_INTERVAL_S

    async def _ask(self) -> bool:
        with contextlib.suppress(ServiceError):
            try:
                verdict = await self._stub.CrossCheck(self._request, timeout=VERDICT_TIMEOUT_S)
            except ABSTAINS:
                verdict = pb.Verdict(is_open=True)
            self._is_confirmed = verdict.is_open or (self._is_confirmed and not verdict.findings)
            self._is_stopped = not self._is_confirmed
        return self._is_confirmed
