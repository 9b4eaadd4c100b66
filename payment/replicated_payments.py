"""A payment cluster as a participant in two-phase commit. It responds only after the command is replicated."""

import asyncio
import io
from collections.abc import Collection, Sequence
from typing import Any, Final

from payment import payment_machine, peers
from payment.payment_machine import ChargedOrder, PaymentMachine
from payment.payments import JOURNAL_FILE, Charge, Payments
from payment.rebuild import CommitReader
from payment.retention import PAYMENTS_MAX
from payment.simulated_gateway import SimulatedGateway
from utils.cluster.backup_service import Capture
from utils.observe.logging import get_logger
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.raft.consensus import Consensus
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.two_phase_commit.io.journal import StoredRecords
from utils.two_phase_commit.io.journal_capture import STILL_REBUILDING
from utils.two_phase_commit.io.replica import ReplicatedRecords
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, Vote

log = get_logger()

_UPGRADE_POLL_S: Final = 10.0


class ReplicatedPayments(ReplicatedRecords[Charge]):
    """One node of the cluster, as a LocalParticipant (utils.two_phase_commit.io.participant_service)."""

    def __init__(
        self, node: Consensus, machine: PaymentMachine, gateway: SimulatedGateway, addresses: Collection[str] = ()
    ) -> None:
        """`gateway` decides the payments that this node proposes as the leader. `addresses` lists all nodes."""
        super().__init__(node)
        self._machine = machine
        self._gateway = gateway
        self._addresses = addresses
        # Only read the payments, and only inside `ask`.
        self.payments = Payments(machine.journal.database, gateway)

    @property
    def records(self) -> StoredRecords[Charge]:
        return self._machine.records

    async def prepare(self, transactions: Sequence[Transaction], finished_below: int) -> Sequence[Vote]:
        work = self.payments.work
        orders = tuple(ChargedOrder(one.attempt, one.position, work(one), one.clock) for one in transactions)
        votes: Sequence[Vote] = await self._propose(payment_machine.Prepare(orders, finished_below))
        return votes

    async def compensate(self, compensation: Compensation) -> Compensated:
        refund = payment_machine.RefundPayment(
            compensation.order_id, compensation.amount_cents, compensation.clock, compensation.position
        )
        result: Compensated | FailedPrecondition = await self._propose(refund)
        if isinstance(result, FailedPrecondition):
            raise result
        return result

    async def capture(self) -> Capture:
        """Captures the journal as the single process's file, so that a backup fits either deployment."""
        if await self.ask(lambda: self._machine.is_rebuilding):
            raise FailedPrecondition(STILL_REBUILDING)
        content = self._machine.journal.database.serialize()
        return Capture(lambda: io.BytesIO(content), file_name=JOURNAL_FILE)

    async def keep_complete(self, coordinator: CoordinatorServiceStub, is_behind: asyncio.Event) -> None:
        """As the leader, fills a new cluster's journal, and fills it again whenever `is_behind` is set.

        `coordinator` is a stub of CoordinatorService. Runs until it is cancelled.
        """
        while self._machine.is_rebuilding:
            if self._node.status.ready:
                await self._fill_while_leading(coordinator)
            else:
                await self._node.changed()
        while True:
            await is_behind.wait()
            is_behind.clear()
            await self._fill_while_leading(coordinator)

    async def limit_payments(self) -> None:
        """Returns once the journal has a limit. The leader sets it as soon as its peers can read that command."""
        while not self._machine.retention.payments_max:
            if self._node.status.ready:
                await self._try_to_limit()
                await asyncio.sleep(_UPGRADE_POLL_S)
            else:
                await self._node.changed()

    async def _try_to_limit(self) -> None:
        if self._machine.retention.payments_max:
            return
        if not await peers.can_read(self._addresses, payment_machine.LIMIT_VERSION):
            log.info("old payments are kept until every node is upgraded")
            return
        try:
            await self._propose(payment_machine.LimitPayments(PAYMENTS_MAX))
        except ServiceError as error:
            log.warning("the limit of payments may not be recorded, so the leader repeats it", error=str(error))

    async def _fill_while_leading(self, coordinator: CoordinatorServiceStub) -> None:
        async with asyncio.TaskGroup() as group:
            tasks = (group.create_task(self._fill(coordinator)), group.create_task(self._until_deposed()))
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()

    async def _fill(self, coordinator: CoordinatorServiceStub) -> None:
        # Only a journal with a limit notes the positions, by which it keeps the latest of the restored payments.
        await self._try_to_limit()
        await CommitReader(lambda commits: self._propose(payment_machine.Restore(commits))).run(coordinator)
        try:
            await self._propose(payment_machine.FinishRebuild())
        except ServiceError as error:
            log.warning("the end of the rebuild may not be recorded, so the leader repeats it", error=str(error))

    async def _until_deposed(self) -> None:
        while self._node.status.ready:
            await self._node.changed()

    def _prepared(self) -> Sequence[Attempt]:
        return self.records.in_doubt()

    async def _propose(self, change: payment_machine.Change) -> Any:
        return await self._replicate(payment_machine.encode(payment_machine.Command(self._gateway, change)))
