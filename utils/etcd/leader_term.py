"""One term of this node's leadership: appends commands to the log in etcd, and confirms reads.

Appends run one at a time, and each one batches the commands proposed since the previous append. If the response is
lost, the append is retried. The retry has three possible outcomes: the batch is already in the log, it is appended now,
or the term is over. Every append is conditional on this term's leader key, so a command that is not in the log when the
term ends can never be appended later.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdError
from utils.etcd.layout import Layout, SnapshotPointer
from utils.etcd.lease import Lease
from utils.etcd.replica import CALL_TIMEOUT_S, Replica
from utils.observe.logging import get_logger
from utils.pb.etcd_pb2 import TxnRequest, TxnResponse
from utils.raft.errors import NotLeaderError
from utils.raft.io.proposals import Proposal, Proposals
from utils.raft.state_machine import capture
from utils.retries import is_worth_logging, retry
from utils.tasks import Tasks, background

log = get_logger()

# The maximum size of a batch. A larger command is sent in a batch of its own. etcd accepts requests of up to 1.5 MiB.
APPEND_BYTES_MAX = 256 * 1024
CHUNK_BYTES = 512 * 1024


class TermOverError(Exception):
    """This node's term has ended: another node leads, or none does."""


class LeaderTerm:
    """A leadership term, which lasts as long as `lease` is held.

    Before you create a LeaderTerm, apply all entries from earlier terms.
    """

    def __init__(self, client: EtcdClient, layout: Layout, replica: Replica, lease: Lease, term: int) -> None:
        self._client = client
        self._layout = layout
        self._replica = replica
        self.lease = lease
        self.term = term
        self.is_resigning = False
        # Setting this event ends the term.
        self.resigned = asyncio.Event()
        self._proposals = Proposals()
        self._readers: list[asyncio.Future[None]] = []
        self._proposed = asyncio.Event()
        self._read_requested = asyncio.Event()
        self._idle = asyncio.Event()
        self._idle.set()
        self._saving = Tasks()

    def propose(self, command: bytes) -> asyncio.Future[Any]:
        """Returns a future for the state machine's result. Raises ProposalRefusedError."""
        proposal = self._proposals.add(command, self.term)
        self._idle.clear()
        self._proposed.set()
        return proposal.future

    def confirm_read(self) -> asyncio.Future[None]:
        """Returns a future that resolves when a linearizable read is safe.

        By then, etcd has confirmed that this node is still the leader, and the replica has applied all earlier appends.
        """
        reader: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._readers.append(reader)
        self._read_requested.set()
        return reader

    async def drained(self) -> None:
        """Waits until no proposal is in flight."""
        await self._idle.wait()

    async def run(self) -> None:
        """Returns when the term is over. The first part that learns of that returns."""
        work = (self.lease.keep_alive(), self._append(), self._confirm(), self.resigned.wait())
        try:
            async with background(*work) as parts:
                await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await self._saving.close()

    def close(self, error: NotLeaderError) -> None:
        """Fails all waiting proposals and reads. Call it after `run` has returned."""
        self._proposals.close(error)
        for reader in self._readers:
            if not reader.done():
                reader.set_exception(error)
        self._readers.clear()
        self._idle.set()

    async def _append(self) -> None:
        while True:
            await self._proposed.wait()
            if batch := self._proposals.take(APPEND_BYTES_MAX):
                try:
                    await self._write(self._replica.last_applied + 1, batch)
                except TermOverError:
                    return
                self._save_snapshot_if_due()
            if not self._proposals.waiting:
                self._proposed.clear()
                self._idle.set()

    async def _write(self, first_index: int, batch: list[Proposal]) -> None:
        """Appends the batch to the log, and applies it. Raises TermOverError."""
        for index, proposal in enumerate(batch, first_index):
            self._proposals.follow(index, self.term, proposal)
        commands = tuple(proposal.command for proposal in batch)
        response = await self._txn(self._layout.append(self.term, first_index, commands))
        if not response.succeeded:
            view = self._layout.view(response)
            found = dict(view.entries).get(first_index)
            # Only this node can append in this term. So if the entry has this term, an earlier attempt succeeded and
            # only its response was lost.
            if found is None or found.term != self.term:
                assert view.term != self.term, f"the log ends at {view.head}, but {first_index} was to be appended"
                if found is not None or view.head < first_index:
                    for index in range(first_index, first_index + len(batch)):
                        self._proposals.committed(index, view.term, None)
                raise TermOverError
        for index, result in enumerate(self._replica.apply(first_index, commands), first_index):
            self._proposals.committed(index, self.term, result)

    async def _confirm(self) -> None:
        """Confirms reads in batches. One request to etcd confirms all the reads that were waiting when it was sent."""
        while True:
            await self._read_requested.wait()
            self._read_requested.clear()
            readers = list(self._readers)
            head = self._layout.confirmed(await self._txn(self._layout.confirm(self.term)))
            if head is None:
                return
            # Wait for the replica, which lags behind the log while the response to an append is in flight.
            await self._replica.applied(head)
            del self._readers[: len(readers)]
            for reader in readers:
                if not reader.done():
                    reader.set_result(None)

    def _save_snapshot_if_due(self) -> None:
        replica = self._replica
        if replica.schedule.is_due and not self._saving:
            encode = capture(replica.machine)
            replica.schedule.started()
            keep_after = replica.last_applied - replica.schedule.kept_entries
            self._saving.start(self._save(replica.last_applied, encode, keep_after))

    async def _save(self, index: int, encode: Callable[[], bytes], keep_after: int) -> None:
        data = await asyncio.to_thread(encode)
        self._replica.schedule.encoded(len(data))
        starts = range(0, len(data), CHUNK_BYTES)
        for number, start in enumerate(starts):
            write = self._layout.write_chunk(self.term, index, number, data[start : start + CHUNK_BYTES])
            if not (await self._txn(write)).succeeded:
                return
        adopt = self._layout.adopt_snapshot(self.term, SnapshotPointer(index, len(starts)), keep_after)
        if not (await self._txn(adopt)).succeeded:
            return
        log.info("snapshot written to etcd", index=index, size_bytes=len(data), term=self.term)

    async def _txn(self, request: TxnRequest) -> TxnResponse:
        """Retries until etcd responds, or until the end of the term cancels the task."""
        call = partial(self._client.txn, request, timeout_s=CALL_TIMEOUT_S)
        return await retry(call, on=EtcdError, on_failure=self._log_failure)

    def _log_failure(self, error: EtcdError, failures: int) -> None:
        if is_worth_logging(failures):
            log.warning("a call to etcd failed, retrying", error=str(error), term=self.term, tries=failures)
