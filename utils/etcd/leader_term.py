"""One term of this node's leadership: appends commands to the log in etcd, and confirms reads.

Appends run one at a time, and each one batches the commands proposed since the previous append. If the response is
lost, the append is retried. The retry has three possible outcomes: the batch is already in the log, it is appended now,
or the term is over. Every append is conditional on this term's leader key, so a command that is not in the log when the
term ends can never be appended later.

If etcd refuses an append, only the command that causes it fails, and the term continues. A refusal of a retry proves
nothing, because the earlier try may still arrive at another member. That ends the term, which fences the earlier try.
A full etcd is different: writes wait until it has space.
"""

import asyncio
import math
from collections.abc import Callable, Coroutine
from typing import Any

from utils.etcd.chunks import for_each_chunk
from utils.etcd.client import EtcdClient
from utils.etcd.errors import EtcdError, EtcdFullError, EtcdRefusedError, EtcdUnavailableError
from utils.etcd.layout import Layout, SnapshotPointer
from utils.etcd.lease import Lease
from utils.etcd.problems import Problems
from utils.etcd.replica import CALL_TIMEOUT_S, EtcdReplica
from utils.observe.logging import get_logger
from utils.pb.etcd_pb2 import TxnRequest, TxnResponse
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalRefusedError, SnapshotFailedError
from utils.raft.io.proposals import Proposal, Proposals, Trial
from utils.runtime.retries import is_worth_logging, retry
from utils.runtime.tasks import Tasks, background

log = get_logger()

# The maximum size of a batch. A larger command is sent in a batch of its own. etcd accepts requests of up to 1.5 MiB.
APPEND_BYTES_MAX = 256 * 1024
CHUNK_BYTES = 512 * 1024
# A larger request is sent as a transfer. This size takes an eighth of a second at 2 Mbit/s.
_SMALL_REQUEST_BYTES_MAX = 32 * 1024

_APPENDING = "append to its log"
_CONFIRMING = "confirm reads"
_SAVING = "save a snapshot"


class TermOverError(Exception):
    """This node's term has ended: another node leads, or none does."""


class LeaderTerm:
    """A leadership term, which lasts as long as `lease` is held.

    Before you create a LeaderTerm, apply all entries from earlier terms.
    """

    def __init__(
        self,
        client: EtcdClient,
        layout: Layout,
        replica: EtcdReplica,
        lease: Lease,
        term: int,
        *,
        problems: Problems | None = None,
        trial: Trial | None = None,
    ) -> None:
        self._client = client
        self._layout = layout
        self._replica = replica
        self.lease = lease
        self.term = term
        self.is_resigning = False
        # Setting this event ends the term.
        self.resigned = asyncio.Event()
        self._problems = problems or Problems()
        self._proposals = Proposals(trial)
        self._batch_bytes_max = APPEND_BYTES_MAX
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

    async def run(self, keep_lease: Callable[[], Coroutine[Any, Any, None]] | None = None) -> None:
        """Returns when the term is over. The first part that learns of that returns.

        `keep_lease` defaults to `Lease.keep_alive`.
        """
        keep_lease = keep_lease or self.lease.keep_alive
        work = (keep_lease(), self._append(), self._confirm(), self.resigned.wait())
        try:
            async with background(*work) as parts:
                await asyncio.wait(parts, return_when=asyncio.FIRST_COMPLETED)
        finally:
            await self._saving.close()
            for failing in (_APPENDING, _CONFIRMING, _SAVING):
                self._problems.clear(failing)

    def close(self, error: NotLeaderError) -> None:
        """Fails all waiting proposals and reads. Call it after `run` has returned."""
        self._proposals.close(error)
        _fail(self._readers, error)
        self._readers.clear()
        self._idle.set()

    async def _append(self) -> None:
        while True:
            await self._proposed.wait()
            if batch := self._proposals.take(self._batch_bytes_max):
                try:
                    await self._write(self._replica.last_applied + 1, batch)
                except TermOverError:
                    return
            if not self._proposals.waiting:
                self._batch_bytes_max = APPEND_BYTES_MAX
                self._proposed.clear()
                self._idle.set()

    async def _write(self, first_index: int, batch: list[Proposal]) -> None:
        """Appends the batch to the log, and applies it. Raises TermOverError."""
        commands = tuple(proposal.command for proposal in batch)
        try:
            response = await self._txn(_APPENDING, self._layout.append(self.term, first_index, commands))
        except EtcdRefusedError as error:
            self._handle_refusal(batch, error)
            return
        except asyncio.CancelledError:
            # The batch may be in the log, so `close` must report its outcome as unknown.
            self._follow(first_index, batch)
            raise
        self._follow(first_index, batch)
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
        # Only now is the index this term's own, so that the chunks cannot overwrite those of an earlier leader.
        self._save_snapshot_if_due()

    def _follow(self, first_index: int, batch: list[Proposal]) -> None:
        for index, proposal in enumerate(batch, first_index):
            self._proposals.follow(index, self.term, proposal)

    def _handle_refusal(self, batch: list[Proposal], error: EtcdRefusedError) -> None:
        """Fails the batch, or has it sent again in smaller ones. Raises TermOverError."""
        size_bytes = sum(len(proposal.command) for proposal in batch)
        # The queue drops the proposals that fail below.
        self._proposals.waiting.extendleft(reversed(batch))
        if size_bytes and len(batch) > 1 and not error.was_retried:
            self._batch_bytes_max = size_bytes // 2
            return
        log.warning("etcd refused a write", error=str(error), size_bytes=size_bytes, term=self.term)
        self._problems.refused(error)
        futures = [proposal.future for proposal in batch]
        if error.was_retried:
            _fail(futures, OutcomeUnknownError(f"etcd refused a retry, but an earlier try may have succeeded: {error}"))
            raise TermOverError
        _fail(futures, ProposalRefusedError(f"etcd refused a command of {size_bytes} bytes: {error}"))

    async def _confirm(self) -> None:
        """Confirms reads in batches. One request to etcd confirms all the reads that were waiting when it was sent."""
        while True:
            await self._read_requested.wait()
            self._read_requested.clear()
            readers = list(self._readers)
            try:
                head = self._layout.confirmed(await self._txn(_CONFIRMING, self._layout.confirm(self.term)))
            except EtcdRefusedError as error:
                self._problems.failed(_CONFIRMING, error)
                del self._readers[: len(readers)]
                _fail(readers, OutcomeUnknownError(f"etcd refused to confirm the leader: {error}"))
                continue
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
            encode = replica.snapshots.capture()
            replica.schedule.started()
            keep_after = replica.last_applied - replica.schedule.kept_entries
            self._saving.start(self._save(replica.last_applied, encode, keep_after))

    async def _save(self, index: int, encode: Callable[[], bytes], keep_after: int) -> None:
        try:
            data = await asyncio.to_thread(encode)
        except SnapshotFailedError:
            return
        self._replica.schedule.encoded(len(data))
        pointer = SnapshotPointer(index, chunks=math.ceil(len(data) / CHUNK_BYTES))

        async def write(request: TxnRequest) -> None:
            if not (await self._txn(_SAVING, request)).succeeded:
                raise TermOverError

        async def write_chunk(number: int) -> None:
            chunk = data[number * CHUNK_BYTES : (number + 1) * CHUNK_BYTES]
            await write(self._layout.write_chunk(self.term, index, number, chunk))

        try:
            await for_each_chunk(range(pointer.chunks), write_chunk)
            await write(self._layout.adopt_snapshot(self.term, pointer, keep_after))
        except TermOverError:
            return
        except EtcdRefusedError as error:
            # The log grows until a later snapshot succeeds, so the problem lasts until then.
            log.warning("etcd refused a snapshot", error=str(error), index=index, term=self.term)
            self._problems.refused(error)
            self._problems.failed(_SAVING, error)
        else:
            log.info("snapshot written to etcd", index=index, size_bytes=len(data), term=self.term)

    async def _txn(self, work: str, request: TxnRequest) -> TxnResponse:
        """Retries while etcd is unavailable or full, until the end of the term cancels the task.

        Raises EtcdRefusedError.
        """
        has_failed = False

        def note_failure(error: EtcdError, failures: int) -> None:
            nonlocal has_failed
            has_failed = True
            self._problems.failed(work, error)
            if is_worth_logging(failures):
                log.warning("a call to etcd failed, retrying", error=str(error), term=self.term, tries=failures)

        try:
            response = await retry(
                lambda: self._send(request), on=(EtcdUnavailableError, EtcdFullError), on_failure=note_failure
            )
        except EtcdRefusedError as error:
            # Even a full etcd may have executed the request that made it full.
            error.was_retried |= has_failed
            raise
        self._problems.clear(work)
        return response

    async def _send(self, request: TxnRequest) -> TxnResponse:
        if request.ByteSize() <= _SMALL_REQUEST_BYTES_MAX:
            return await self._client.txn(request, timeout_s=CALL_TIMEOUT_S)
        return await self._client.transfer(request, probe=self._layout.read_index(), timeout_s=CALL_TIMEOUT_S)


def _fail(futures: list[asyncio.Future[Any]], error: Exception) -> None:
    for future in futures:
        if not future.done():
            future.set_exception(error)
