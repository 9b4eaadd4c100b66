"""The payment service's resource manager and participant records, without its server."""

import weakref
from pathlib import Path

from payment.journal_format import open_journal
from payment.payments import CardPaymentState, Charge, Payments
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT
from utils.two_phase_commit.io.journal import IN_MEMORY, StoredRecords
from utils.two_phase_commit.messages import Acknowledgement, Compensated, Compensation, Decision, Transaction, Vote
from utils.two_phase_commit.participant import ParticipantCore, Record


class PaymentCore:
    """A synchronous payment participant. Each call writes to SQLite before it returns."""

    def __init__(self, gateway: SimulatedGateway, path: Path = IN_MEMORY) -> None:
        self.journal = open_journal(path)
        # Python warns about each unclosed SQLite database, and simulations discard thousands of these participants.
        weakref.finalize(self, self.journal.close)
        self.payments = Payments(self.journal.database, gateway)
        self.records = StoredRecords(self.journal.database, Record[Charge])
        self._core = ParticipantCore(self.payments, self.records, host=PAYMENT)

    def prepare(self, transaction: Transaction) -> Vote:
        work = self.payments.work(transaction)
        return self._core.prepare(transaction.attempt, transaction.position, work, transaction.clock)

    def decide(self, decision: Decision) -> Acknowledgement:
        return self._core.decide(decision)

    def compensate(self, compensation: Compensation) -> Compensated:
        return self.payments.compensate(compensation)

    def state(self, order_id: str) -> CardPaymentState | None:
        payment = self.payments.get(order_id)
        return None if payment is None else payment.state
