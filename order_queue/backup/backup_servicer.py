"""The queue's BackupService, which pauses the queue while a backup captures the other services.

A paused queue accepts orders and results. It hands out no orders, refunds or steps of bills, and it writes nothing to
PostgreSQL. So no other service learns of anything that is newer than the queue's capture.

The pause is a lease, so a backup that dies delays orders by at most PAUSE_S_MAX. The pause is not replicated: a new
leader hands out work immediately, and ResumeWork then tells the backup to start again.
"""

import asyncio
from functools import partial
from typing import Final

from order_queue.machine import QueueMachine
from order_queue.wakeups import Wakeups
from utils.cluster.backup_service import BARRIER_TIMEOUT_S, BackupServicer, capture_machine
from utils.observe.logging import get_logger
from utils.pb import backup_pb2 as pb
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import FailedPrecondition

log = get_logger()

PAUSE_S_MAX: Final = 5.0


class QueueBackupServicer(BackupServicer):
    def __init__(self, node: Consensus, machine: QueueMachine, wakeups: Wakeups) -> None:
        super().__init__(partial(capture_machine, node, machine))
        self._node = node
        self._wakeups = wakeups
        # The capture that the queue is paused for, and the end of its lease.
        self._pause: tuple[pb.CaptureStateResponse, asyncio.TimerHandle] | None = None

    async def CaptureState(self, request: pb.CaptureStateRequest, context: CallContext) -> pb.CaptureStateResponse:
        # No other task runs between the capture and the start of the pause.
        captured = await super().CaptureState(request, context)
        if self._pause is not None:
            self._pause[1].cancel()
        self._pause = captured, asyncio.get_running_loop().call_later(PAUSE_S_MAX, self._resume, "expired")
        self._wakeups.is_paused_for_backup = True
        log.info("paused for a backup", index=captured.index)
        return captured

    async def ResumeWork(self, request: pb.ResumeWorkRequest, context: CallContext) -> pb.ResumeWorkResponse:
        if self._pause is None or self._pause[0].capture_id != request.capture_id:
            raise FailedPrecondition("the queue's pause was interrupted: it took too long, or the leader has changed")
        term = self._pause[0].term
        self._resume("captured")
        # If this node still leads in the same term, no other node can have handed out newer work during the pause.
        with raft_errors():
            await self._node.read_barrier(timeout_s=BARRIER_TIMEOUT_S)
        if self._node.status.term != term:
            raise FailedPrecondition("the queue's leader has changed during the pause")
        return pb.ResumeWorkResponse()

    def _resume(self, why: str) -> None:
        assert self._pause is not None
        self._pause[1].cancel()
        self._pause = None
        self._wakeups.is_paused_for_backup = False
        self._wakeups.wake_all()
        log.info("resumed after a backup", why=why)
