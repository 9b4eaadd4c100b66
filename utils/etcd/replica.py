"""Applies the log in etcd to a node's state machine."""

import asyncio
import io
from typing import Any

from utils.etcd.client import EtcdClient
from utils.etcd.layout import Layout, View
from utils.observe.counters import count
from utils.observe.logging import get_logger
from utils.raft.io.snapshots import SnapshotSchedule
from utils.raft.state_machine import StateMachine

log = get_logger()

CALL_TIMEOUT_S = 5.0


class LogLostError(Exception):
    """etcd has fewer commands than this node has applied. etcd must have been replaced or restored from a backup."""


class Replica:
    """A node's state machine, and how far it has applied the log in etcd."""

    def __init__(self, client: EtcdClient, layout: Layout, machine: StateMachine, schedule: SnapshotSchedule) -> None:
        self._client = client
        self._layout = layout
        self.machine = machine
        self.schedule = schedule
        self.last_applied = 0
        self._progress = asyncio.Event()

    async def look(self) -> View:
        """Reads the log linearizably and applies new commands. Call again if `last_applied` is still below `head`.

        Raises EtcdError or LogLostError.
        """
        response = await self._client.txn(self._layout.look(self.last_applied), timeout_s=CALL_TIMEOUT_S)
        view = self._layout.view(response)
        if view.head < self.last_applied:
            raise LogLostError(
                f"this node has applied {self.last_applied} commands, and etcd's log has only {view.head}"
            )
        has_next = bool(view.entries) and view.entries[0][0] == self.last_applied + 1
        if view.head > self.last_applied and not has_next:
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

    async def _restore(self, view: View) -> None:
        pointer = view.snapshot
        assert pointer is not None, f"the log continues after {self.last_applied}, and there is no snapshot"
        received = io.BytesIO()
        for number in range(pointer.chunks):
            response = await self._client.txn(self._layout.read_chunk(pointer, number), timeout_s=CALL_TIMEOUT_S)
            chunk = self._layout.chunk(response)
            if chunk is None:
                # A newer snapshot has replaced this one, and the next call of `look` will find the newer snapshot.
                return
            received.write(chunk)
        data = received.getvalue()
        self.machine.restore(data)
        log.info("snapshot restored from etcd", index=pointer.last_included_index, size_bytes=len(data))
        self.schedule.restored(len(data))
        self._advance(pointer.last_included_index)

    def _advance(self, index: int) -> None:
        self.last_applied = index
        self._progress.set()
