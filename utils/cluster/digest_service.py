"""DigestService: hashes a node's state as of a given log index, while the node keeps applying commands.

A snapshot's bytes would not do. They depend on the node's history, such as its page boundaries and the release that
encoded a record. So a state machine lists its `contents` as decoded values, which are hashed in one canonical encoding.
"""

import asyncio
import hashlib
import time
from collections.abc import Callable, Iterable
from typing import Any, Final, Protocol

import msgspec

from utils.pb import digest_pb2 as pb, digest_pb2_grpc
from utils.raft.consensus import Consensus
from utils.raft.state_machine import Checked, StateMachine, capture
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import ResourceExhausted
from utils.runtime.version import VERSION

# Hashing works and pauses for this long in turn. A thread would instead compete for the GIL at each of the loop's I/Os.
_SLICE_S: Final = 0.002
# Each call holds a copy of the state.
CALLS_MAX: Final = 3
_DIGEST_BYTES: Final = 16
_encode: Final = msgspec.msgpack.Encoder(order="deterministic").encode


class Comparable(Checked, Protocol):
    """What every state machine of the bookstore must offer. So none can lack its dry run."""

    def contents(self) -> Iterable[object]:
        """Makes a quick copy of the replicated state, and lists it lazily as small values that msgspec can encode.

        Their order is ignored. Nodes that have applied the same log must list the same values, even if one has
        restored the snapshot of an earlier release.
        """


async def digest_of(contents: Iterable[object]) -> bytes:
    """Adds up the hashes of the values, which spares sorting them. That detects accidents, but not forgery."""
    total = 0
    pause_at = time.perf_counter() + _SLICE_S
    for value in contents:
        total += int.from_bytes(hashlib.blake2b(_encode(value), digest_size=_DIGEST_BYTES).digest())
        if time.perf_counter() > pause_at:
            await asyncio.sleep(_SLICE_S)
            pause_at = time.perf_counter() + _SLICE_S
    return (total % (1 << 8 * _DIGEST_BYTES)).to_bytes(_DIGEST_BYTES)


class ObservedMachine:
    """A wrapper of a state machine that can copy its contents at an exact index, even within a batch of entries."""

    def __init__(self, machine: StateMachine, state: Comparable) -> None:
        """`state` is `machine`, or the one that `machine` wraps."""
        self._machine = machine
        self.contents = state.contents
        self.dry_run = state.dry_run
        self.check_snapshot = state.check_snapshot
        # The index that each caller waits for.
        self._waiting: dict[asyncio.Future[Iterable[object] | None], int] = {}

    def apply(self, index: int, command: bytes) -> Any:
        if not self._waiting:
            return self._machine.apply(index, command)
        # The awaited entry may have been one of Raft's own, which a state machine does not see.
        self._reached(index - 1)
        result = self._machine.apply(index, command)
        self._reached(index)
        return result

    def snapshot(self) -> bytes:
        return self._machine.snapshot()

    def capture(self) -> Callable[[], bytes]:
        return capture(self._machine)

    def restore(self, snapshot: bytes) -> None:
        self._machine.restore(snapshot)
        while self._waiting:
            copied, _ = self._waiting.popitem()
            copied.set_result(None)

    async def contents_at(self, index: int, wait_s: float) -> Iterable[object] | None:
        """`index` must not be applied yet. Returns None after `wait_s`, or if a snapshot may have skipped the index."""
        copied: asyncio.Future[Iterable[object] | None] = asyncio.get_running_loop().create_future()
        self._waiting[copied] = index
        try:
            await asyncio.wait([copied], timeout=wait_s)
        finally:
            self._waiting.pop(copied, None)
        return copied.result() if copied.done() else None

    def _reached(self, index: int) -> None:
        for copied, awaited in list(self._waiting.items()):
            if awaited <= index:
                del self._waiting[copied]
                copied.set_result(self.contents())


class DigestServicer(digest_pb2_grpc.DigestServiceServicer):
    def __init__(self, node: Consensus, machine: ObservedMachine, format_version: int) -> None:
        """`format_version` is the newest that the code knows. It tells builds apart that have one package version."""
        self._node = node
        self._machine = machine
        self._version = f"{VERSION}, format {format_version}"
        self._calls = asyncio.Semaphore(CALLS_MAX)

    async def GetDigest(self, request: pb.GetDigestRequest, context: CallContext) -> pb.GetDigestResponse:
        if self._calls.locked():
            raise ResourceExhausted("other audits are running")
        async with self._calls:
            index, contents = await self._copy(request)
            digest = b"" if contents is None else await digest_of(contents)
        return pb.GetDigestResponse(index=index, digest=digest, version=self._version)

    async def _copy(self, request: pb.GetDigestRequest) -> tuple[int, Iterable[object] | None]:
        if self._node.status.last_applied < request.index:
            contents = await self._machine.contents_at(request.index, request.wait_ms / 1_000)
            if contents is not None:
                return request.index, contents
        index = self._node.status.last_applied
        return index, self._machine.contents() if request.index_min <= index <= request.index else None
