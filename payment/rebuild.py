"""Rebuilds a lost journal from the order records and the decision log.

The service cannot tell a new shop from a lost disk, so it fills every new journal, and in a new shop finds nothing to
add. It serves meanwhile: a new order needs no old record, and the coordinator retries a commit or a refund that finds
none. A lost vote needs no repair unless it led to a commit.

A single process also compares an existing journal with the orders at every start, because SQLite silently drops the end
of a damaged write-ahead log. That journal is probably complete, so backups and the audit do not wait.

| what happens | the result |
|---|---|
| The executors, the queue or PostgreSQL is slow or down. | The page is requested again. |
| PostgreSQL has lost orders. | The rebuild adds the others, and starts over once the loss is repaired or accepted. |
| A single process's journal is an old copy, or has lost its end. | The start fills it, and `status` warns. |
| A journal lacks the queue's latest capture. | It is filled like a new one (GetMarks). |
| This process crashes. | The marker file is still there, so the rebuild starts over. Every step is idempotent. |
| The leader of a cluster changes. | The log has no FinishRebuild yet, so the next leader starts over. |
| A vote or a refund from the lost journal takes effect later. | Unsettled orders are read again until they settle. |
| The refund of a real payment is pending or owed. | The rebuild does not wait, because the journal never has it. |
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Final

from payment.commits import Commit, Commits, restore, restore_acknowledgements
from payment.payments import Charge, Payments
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT
from utils.observe.logging import get_logger
from utils.pb import two_phase_commit_pb2 as pb
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.rpc.containment import contained, is_service_error
from utils.rpc.detours import Origin
from utils.rpc.errors import ServiceError
from utils.rpc.skipped_orders import of_type
from utils.runtime.retries import Backoff, is_worth_logging, retry
from utils.runtime.tasks import background
from utils.storage.durable_files import sync_directory
from utils.two_phase_commit.convert import attempt_from_proto, watermark_from_proto
from utils.two_phase_commit.io.journal import REBUILDING_FILE, JournalledParticipant
from utils.two_phase_commit.messages import Attempt
from utils.wire.convert import instrument_from_proto

log = get_logger()

_TIMEOUT_S: Final = 15.0
_PAUSE_S_MAX: Final = 1.0


def mark_if_new(journal: Path) -> Path:
    """Call this before opening the journal. Returns the marker file, which exists until a new journal is complete."""
    marker = journal.with_name(REBUILDING_FILE)
    if not journal.exists() or not journal.stat().st_size:
        journal.parent.mkdir(parents=True, exist_ok=True)
        marker.touch()
        sync_directory(journal.parent)
    return marker


class CommitReader:
    """Reads every committed order from the executors."""

    def __init__(self, store: Callable[[Commits], Awaitable[int]]) -> None:
        """`store` runs payment.commits.restore durably. It is retried after a ServiceError."""
        self._store = store
        self._restored = 0
        self._has_lost_records = False

    def problem(self) -> str:
        """See `RpcServer.report_problem`."""
        if not self._has_lost_records:
            return ""
        return "had to rebuild its journal from the orders. Check its disk. This warning ends when you restart it."

    async def run(self, coordinator: CoordinatorServiceStub) -> None:
        """Returns once the journal has every committed order. `coordinator` is a stub of CoordinatorService."""
        while not await self._restore_listed(coordinator):
            # The owner may take days, and each request makes the queue count the records.
            while (await self._restore_page(coordinator, 0)).is_partial:  # noqa: ASYNC110 - another process changes it
                await asyncio.sleep(5 * _PAUSE_S_MAX)
        log.info("the journal is complete", restored=self._restored)
        self._restored = 0

    async def _restore_listed(self, coordinator: CoordinatorServiceStub) -> bool:
        """Returns False if the list lacked orders that PostgreSQL has lost."""
        page = await self._restore_page(coordinator, 0)
        unsettled, is_partial = set(page.unsettled), page.is_partial
        while page.next:
            page = await self._restore_page(coordinator, page.next)
            unsettled.update(page.unsettled)
            is_partial |= page.is_partial
        if unsettled:
            log.info("the rebuild waits for orders that are undecided or are being refunded", orders=len(unsettled))
        # Later orders are not followed, because this journal has had their votes from the start.
        while waiting := sorted(unsettled):
            await asyncio.sleep(_PAUSE_S_MAX)
            while waiting:
                page = await self._restore_page(coordinator, waiting[0] - 1)
                read = {position for position in waiting if not page.next or position <= page.next}
                unsettled -= read - set(page.unsettled)
                waiting = waiting[len(read) :]
                is_partial |= page.is_partial
        return not is_partial

    async def _restore_page(self, coordinator: CoordinatorServiceStub, after: int) -> pb.ListCommitsResponse:
        async def read_and_store() -> tuple[pb.ListCommitsResponse, int]:
            # A rebuild must be complete, so it cannot skip an order that meets a bug. It waits, and the service sells.
            with contained(PAYMENT, passes=is_service_error):
                page = await coordinator.ListCommits(pb.ListCommitsRequest(after=after), timeout=_TIMEOUT_S)
                finished = watermark_from_proto(page.finished, page.finished_below)
                commits = Commits(tuple(map(_commit, page.orders)), finished.stored)
                return page, of_type(int, await self._store(commits))

        backoff = Backoff(longest_s=_PAUSE_S_MAX)
        page, restored = await retry(read_and_store, on=ServiceError, backoff=backoff, on_failure=_log_failure)
        if restored and not self._restored:
            self._has_lost_records = True
            log.error("alarm: the journal was lost, and is being rebuilt from the order records")
        self._restored += restored
        return page


class Rebuild(CommitReader):
    """The rebuild of a single process. ReplicatedPayments.keep_complete is that of a cluster."""

    def __init__(
        self, participant: JournalledParticipant[Charge], payments: Payments, gateway: SimulatedGateway
    ) -> None:
        def store(commits: Commits) -> int:
            restore_acknowledgements(commits, participant.records)
            return restore(commits, participant.records, payments, gateway)

        super().__init__(lambda commits: participant.ask(lambda: store(commits)))

    async def keep_complete(
        self, marker: Path, executors: Sequence[str], is_behind: asyncio.Event, origin: Origin | None = None
    ) -> None:
        """Adds what the journal lacks, now and whenever `is_behind` is set. Runs until it is cancelled."""

        async def mark_when_behind() -> None:
            await is_behind.wait()
            await asyncio.to_thread(marker.touch)
            await asyncio.to_thread(sync_directory, marker.parent)

        while True:
            # The comparison after a start can take long, and backups must not miss a loss that is found meanwhile.
            async with background(mark_when_behind()) as (marking,):
                async with contextlib.aclosing(ClusterChannel(executors, origin=origin)) as channel:
                    await self.run(CoordinatorServiceStub(channel))
                if await asyncio.to_thread(marker.exists) and not is_behind.is_set():
                    await asyncio.to_thread(marker.unlink)
                    await asyncio.to_thread(sync_directory, marker.parent)
                await marking
            is_behind.clear()


def _log_failure(error: ServiceError, failures: int) -> None:
    if is_worth_logging(failures):
        log.info("the journal cannot be compared with the orders yet", error=str(error), tries=failures)


def _commit(order: pb.CommittedOrder) -> Commit:
    attempt = attempt_from_proto(order.attempt) if order.HasField("attempt") else Attempt(order.order_id, 0, 0)
    charge = Charge(order.amount_cents, instrument_from_proto(order.instrument))
    return Commit(attempt, order.position, charge, order.confirmation_code, order.refund_code)
