"""A pysyncobj node that runs its own proposers.

The node's journal is enabled, but pysyncobj never fsyncs the journal. Commits therefore do not wait for the disk, and a
power cut can lose them.
"""

import asyncio
import json
import sys
from concurrent.futures import Future
from functools import partial

import uvloop
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, SyncObjConsumer, replicated

from benchmarks.raft.load import Load, key_of
from benchmarks.raft.worker import serve_requests

_POLL_S = 0.001
# These settings give the highest throughput. Election timeouts keep their defaults.
_TUNED = {
    "autoTickPeriod": 0.001,
    "appendEntriesPeriod": 0.001,
    "commandsWaitLeader": False,
    "connectionRetryTime": 0.1,
    "appendEntriesBatchSizeBytes": 2**19,
    "sendBufferSize": 2**20,
    "recvBufferSize": 2**20,
}


class NotCommittedError(Exception):
    """The argument is pysyncobj's FAIL_REASON code."""


class LatestCommands(SyncObjConsumer):  # type: ignore[misc]
    """A state machine that stores the most recent command for each key."""

    def __init__(self) -> None:
        super().__init__()
        # pysyncobj's snapshots contain only the attributes that are set after `super().__init__()`.
        self._latest: dict[bytes, bytes] = {}

    @replicated  # type: ignore[untyped-decorator]
    def put(self, command: bytes) -> None:
        self._latest[key_of(command)] = command


class PySyncObjNode:
    def __init__(self, replica: SyncObj, latest: LatestCommands) -> None:
        self._replica = replica
        self._latest = latest

    async def settle(self) -> None:
        while not (self._replica.isReady() and self._replica._getLeader() is not None):  # noqa: ASYNC110, SLF001
            await asyncio.sleep(_POLL_S)

    async def commit(self) -> None:
        while True:
            while not self._replica._isLeader():  # noqa: ASYNC110, SLF001
                await asyncio.sleep(_POLL_S)
            try:
                await self.load(1, Load(count=1))
            except NotCommittedError:
                continue
            return

    async def load(self, in_flight: int, load: Load) -> None:
        """Each command's callback proposes the next one. Callbacks run in pysyncobj's own thread."""
        done: Future[None] = Future()
        left = in_flight

        def propose() -> None:
            nonlocal left
            if (begun := load.begin()) is not None:
                command, began_at = begun
                self._latest.put(command, callback=partial(committed, began_at))
                return
            left -= 1
            if left == 0 and not done.done():
                done.set_result(None)

        def committed(began_at: float, _result: object, reason: int) -> None:
            if reason == FAIL_REASON.SUCCESS:
                load.end(began_at)
                propose()
            elif not done.done():
                done.set_exception(NotCommittedError(reason))

        for _ in range(in_flight):
            propose()
        await asyncio.wrap_future(done)


async def main() -> None:
    """The arguments are this node's address, its peers' addresses, a directory, and the settings as JSON."""
    own, others, directory, settings = sys.argv[1:]
    files = {"journalFile": f"{directory}/journal", "fullDumpFile": f"{directory}/dump"}
    latest = LatestCommands()
    replica = SyncObj(
        own, others.split(","), SyncObjConf(**_TUNED, **files, **json.loads(settings)), consumers=[latest]
    )
    await serve_requests(PySyncObjNode(replica, latest))
    replica.destroy_synchronous()


if __name__ == "__main__":
    uvloop.run(main())
