"""BackupService: captures the state of a service, and lets a backup download it in pieces.

Capturing is quick, because the queue is paused meanwhile. Encoding and downloading happen after the pause.
"""

import asyncio
import io
import secrets
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import IO, Final

from utils.pb import backup_pb2 as pb, backup_pb2_grpc
from utils.pb.servicers import add_servicers
from utils.raft.consensus import Consensus
from utils.raft.io.service_errors import raft_errors
from utils.raft.state_machine import StateMachine, capture
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import NotFound, Unavailable, Unimplemented
from utils.rpc.server import RpcServer

# Pieces are small, so that the other calls on the node's event loop are not delayed.
PIECE_BYTES: Final = 1024 * 1024
# The capture of a backup that died is dropped after this time. A backup that is only slow renews it.
KEPT_S: Final = 600.0
BARRIER_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True)
class Capture:
    """`content` runs in another thread, so it may be slow. backup.proto describes the other fields."""

    content: Callable[[], IO[bytes]]
    index: int = 0
    term: int = 0
    file_name: str = ""
    # Called when the capture is dropped.
    release: Callable[[], None] = lambda: None


async def capture_machine(node: Consensus, machine: StateMachine) -> Capture:
    """Captures a replicated state machine on its leader. Raises NotLeader or Unavailable."""
    with raft_errors():
        await node.read_barrier(timeout_s=BARRIER_TIMEOUT_S)
    encode, status = capture(machine), node.status
    return Capture(lambda: io.BytesIO(encode()), status.last_applied, status.term)


class BackupServicer(backup_pb2_grpc.BackupServiceServicer):
    """Keeps only the latest capture, which bounds the memory and the disk space that backups use."""

    def __init__(self, take: Callable[[], Awaitable[Capture]]) -> None:
        self._take = take
        self._taking = asyncio.Lock()
        self._node_id = ""
        # The id of the latest capture, even if that was dropped. It begins with the node's id.
        self._capture_id = ""
        self._capture: Capture | None = None
        self._content: asyncio.Future[IO[bytes]] | None = None
        # The capture id and the offset of the read that reached the end, and so dropped the capture. It may be resent.
        self._final_read: tuple[str, int] | None = None
        self._expiry: asyncio.TimerHandle | None = None

    def add_to(self, server: RpcServer) -> None:
        self._node_id = server.node_id
        add_servicers(server, self)

    async def CaptureState(self, request: pb.CaptureStateRequest, context: CallContext) -> pb.CaptureStateResponse:
        # Taking a capture may change the content of the previous one, so that one is dropped first.
        async with self._taking:
            self._drop()
            self._capture_id = f"{self._node_id}/{secrets.token_hex(16)}"
            taken = self._capture = await self._take()
        self._keep()
        return pb.CaptureStateResponse(
            capture_id=self._capture_id, index=taken.index, term=taken.term, file_name=taken.file_name
        )

    async def ReadCapture(self, request: pb.ReadCaptureRequest, context: CallContext) -> pb.ReadCaptureResponse:
        if (request.capture_id, request.offset) == self._final_read:
            return pb.ReadCaptureResponse()
        taken = self._current(request)
        self._keep()
        if request.only_renews:
            return pb.ReadCaptureResponse()
        if self._content is None:
            self._content = asyncio.get_running_loop().run_in_executor(None, taken.content)
        content = await asyncio.shield(self._content)
        # Another backup may have replaced the capture meanwhile.
        self._current(request)
        size_bytes = content.seek(0, io.SEEK_END)
        content.seek(request.offset)
        data = content.read(PIECE_BYTES)
        if not data:
            self._final_read = request.capture_id, request.offset
            self._drop()
        return pb.ReadCaptureResponse(data=data, size_bytes=size_bytes)

    async def ResumeWork(self, request: pb.ResumeWorkRequest, context: CallContext) -> pb.ResumeWorkResponse:
        raise Unimplemented("only the queue pauses for a backup")

    def _current(self, request: pb.ReadCaptureRequest) -> Capture:
        owner = request.capture_id.rpartition("/")[0]
        if owner != self._node_id:
            # After a broken connection, a ClusterChannel tries the nodes in turn. This error keeps it going.
            raise Unavailable(f"the connection to {owner or 'the node'}, which has the capture, was lost")
        if not self._capture_id:
            raise NotFound("the node that had the capture has restarted")
        if request.capture_id != self._capture_id:
            raise NotFound("another backup has replaced the capture")
        if self._capture is None:
            raise NotFound(f"the capture was dropped, because it was complete or was not read for {KEPT_S:g} s")
        return self._capture

    def _keep(self) -> None:
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = asyncio.get_running_loop().call_later(KEPT_S, self._drop)

    def _drop(self) -> None:
        if self._capture is not None:
            self._capture.release()
        self._capture, self._content = None, None
