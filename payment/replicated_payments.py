"""A payment cluster as a participant in two-phase commit. It responds only after the command is replicated."""

import asyncio
import io
from collections.abc import Sequence
from typing import Final

from payment import payment_machine
from payment.commits import Commits
from payment.journal_format import JOURNAL_FILE
from payment.level_follower import LevelFollower
from payment.payment_machine import ChargedOrder, PaymentMachine
from payment.payments import Charge, Payments
from payment.rebuild import CommitReader
from payment.retention import PAYMENTS_MAX
from payment.simulated_gateway import SimulatedGateway
from utils.cluster.backup_service import Capture
from utils.observe.logging import get_logger
from utils.pb.two_phase_commit_pb2_grpc import CoordinatorServiceStub
from utils.raft.consensus import Consensus
from utils.rpc.channel import StubChannel
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.storage.format_levels import Stored, level_of
from utils.two_phase_commit.io.journal import StoredRecords
from utils.two_phase_commit.io.journal_capture import STILL_REBUILDING
from utils.two_phase_commit.io.replica import ReplicatedRecords
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, Vote
from utils.two_phase_commit.watermark import Watermark

log = get_logger()

_LIMIT_LEVEL: Final = level_of(Stored.PAYMENT_COMMANDS, payment_machine.LIMIT_VERSION)


class ReplicatedPayments(ReplicatedRecords[Charge]):
    """One node of the cluster, as a LocalParticipant (utils.two_phase_commit.io.participant_service)."""

    def __init__(self, node: Consensus, machine: PaymentMachine, gateway: SimulatedGateway) -> None:
        """`gateway` decides the payments that this node proposes as the leader."""
        super().__init__(node)
        self._machine = machine
        self._gateway = gateway
        self._levels: LevelFollower | None = None
        # Only read the payments, and only inside `ask`.
        self.payments = Payments(machine.journal.database, gateway)

    @property
    def records(self) -> StoredRecords[Charge]:
        return self._machine.records

    async def prepare(self, transactions: Sequence[Transaction], finished: Watermark) -> Sequence[Vote]:
        work = self.payments.work
        orders = tuple(ChargedOrder(one.attempt, one.position, work(one), one.clock) for one in transactions)
        votes: Sequence[Vote] = await self._propose(payment_machine.PreparePayment(orders, finished.stored))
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
        """Fills a new cluster's journal, and again whenever `is_behind` is set. Run it while this node leads."""
        while self._machine.is_rebuilding:
            await self._fill(coordinator)
        while True:
            await is_behind.wait()
            is_behind.clear()
            await self._fill(coordinator)

    async def follow_level(self, executors: StubChannel) -> None:
        """Sets the journal's limit once its format is active. Run it while this node leads."""
        self._levels = LevelFollower(executors=executors, adopt_level=self._adopt_level)
        await self._levels.run()

    async def _adopt_level(self, level: int) -> None:
        if level >= _LIMIT_LEVEL and not self._machine.retention.payments_max:
            await self._propose(payment_machine.LimitPayments(PAYMENTS_MAX))

    async def _fill(self, coordinator: CoordinatorServiceStub) -> None:
        await CommitReader(self._restore).run(coordinator)
        try:
            await self._propose(payment_machine.FinishRebuild())
        except ServiceError as error:
            log.warning("the end of the rebuild may not be recorded, so the leader repeats it", error=str(error))

    async def _restore(self, commits: Commits) -> int:
        # Only a journal with a limit notes the positions, by which it keeps the latest of the restored payments.
        if self._levels is not None and not self._machine.retention.payments_max:
            await self._levels.poll()
        restored: int = await self._propose(payment_machine.RestorePayments(commits))
        return restored

    def _prepared(self) -> Sequence[Attempt]:
        return self.records.in_doubt()

    def _encode(self, change: payment_machine.Change) -> bytes:
        return payment_machine.encode(payment_machine.Command(self._gateway, change))
