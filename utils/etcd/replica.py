"""Applies the log in etcd to a node's state machine."""

import asyncio
import contextlib
from functools import lru_cache, partial
from typing import Any

from utils.etcd.chunks import for_each_chunk
from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdDeniedError
from utils.etcd.layout import LATER_VERSIONS, Layout, SnapshotPointer, View
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.pb.etcd_pb2 import TxnRequest, TxnResponse
from utils.raft.io.snapshot_taker import SnapshotTaker
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.state_machine import StateMachine

log = get_logger()

CALL_TIMEOUT_S = 5.0


class LogLostError(Exception):
    """etcd has fewer commands than this node has applied. etcd must have been replaced or restored from a backup."""


class _SnapshotReplacedError(Exception):
    """A newer snapshot has replaced the one that is being read."""


class EtcdReplica:
    """A node's state machine, and how far it has applied the log in etcd."""

    def __init__(self, client: EtcdClient, layout: Layout, machine: StateMachine, schedule: SnapshotSchedule) -> None:
        self._client = client
        self._layout = layout
        self.machine = machine
        self.schedule = schedule
        self.snapshots = SnapshotTaker(machine)
        self.last_applied = 0
        self._progress = asyncio.Event()
        # An idle follower polls with the same request, which is costly to build.
        self._follow_request = lru_cache(maxsize=1)(layout.follow)
        self._probe = layout.read_index()
        self._unchecked_versions = list(LATER_VERSIONS)
        # The snapshot that is being read, and its chunks so far. They are kept if a read fails.
        self._snapshot: SnapshotPointer | None = None
        self._chunks: dict[int, bytes] = {}

    async def look(self) -> View:
        """Reads the log linearizably and applies new commands. Call again if `last_applied` is still below `head`.

        Raises EtcdError, FormatTooNewError or LogLostError.
        """
        response = await self._read(self._follow_request(self.last_applied))
        # This comes second, so that a node that has no role yet does not skip the check.
        await self._check_later_versions()
        view = self._layout.view(response)
        if view.head < self.last_applied:
            raise LogLostError(
                f"this node has applied {self.last_applied} commands, and etcd's log has only {view.head}"
            )
        if view.head > self.last_applied and not view.entries:
            # The next command is no longer in the log because it was compacted, so restore the snapshot.
            await self._restore(view)
        else:
            for index, batch in view.entries:
                self.apply(index, batch.commands)
        return view

    def apply(self, first_index: int, commands: tuple[bytes, ...]) -> list[Any]:
        """Applies the commands, and returns the state machine's result for each."""
        assert first_index == self.last_applied + 1, f"{first_index} came after {self.last_applied}"
        results = [self.machine.apply(index, command) for index, command in enumerate(commands, first_index)]
        count("raft.entries_applied", len(commands))
        for command in commands:
            self.schedule.applied(len(command))
        self._advance(self.last_applied + len(commands))
        return results

    async def applied(self, index: int) -> None:
        while self.last_applied < index:
            self._progress.clear()
            await self._progress.wait()

    async def _check_later_versions(self) -> None:
        """Each version has its own transaction, because a role may permit only some of them."""
        while self._unchecked_versions:
            version = self._unchecked_versions[0]
            # A later release with the same role cannot have written a key that this node may not read.
            with contextlib.suppress(EtcdDeniedError):
                self._layout.require_unused(version, await self._read(self._layout.read_version(version)))
            self._unchecked_versions.remove(version)

    async def _restore(self, view: View) -> None:
        pointer = view.snapshot
        assert pointer is not None, f"the log continues after {self.last_applied}, and there is no snapshot"
        if pointer != self._snapshot:
            self._snapshot, self._chunks = pointer, {}
        missing = [number for number in range(pointer.chunks) if number not in self._chunks]
        try:
            await for_each_chunk(missing, partial(self._read_chunk, pointer))
        except _SnapshotReplacedError:
            # The next call of `look` will find the newer snapshot.
            return
        data = b"".join(self._chunks.pop(number) for number in range(pointer.chunks))
        self.machine.restore(data)
        log.info("snapshot restored from etcd", index=pointer.last_included_index, size_bytes=len(data))
        self.schedule.restored(len(data))
        self._advance(pointer.last_included_index)

    async def _read_chunk(self, pointer: SnapshotPointer, number: int) -> None:
        chunk = self._layout.chunk(await self._read(self._layout.read_chunk(pointer, number)))
        if chunk is None:
            raise _SnapshotReplacedError
        self._chunks[number] = chunk

    async def _read(self, request: TxnRequest) -> TxnResponse:
        return await self._client.transfer(request, probe=self._probe, timeout_s=CALL_TIMEOUT_S)

    def _advance(self, index: int) -> None:
        self.last_applied = index
        self._progress.set()
