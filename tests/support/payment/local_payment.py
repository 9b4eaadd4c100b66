"""The payment service's real journal and servicers in the test's process."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from payment.journal_format import open_journal
from payment.payments import Charge, Payments
from payment.servicer import PaymentServicer
from payment.simulated_gateway import SimulatedGateway
from tests.support.order_queue.harness import Context
from tests.support.payment.resource_manager import IN_MEMORY
from utils.clocks.history import PAYMENT
from utils.two_phase_commit.io.journal import JournalledParticipant
from utils.two_phase_commit.participant import Record

GATEWAY = SimulatedGateway("seed", 1.0, 1.0)


class Stub:
    """Calls the first of the servicers that has the method."""

    def __init__(self, *servicers: object) -> None:
        self._servicers = servicers

    def __getattr__(self, name: str) -> Callable[..., Awaitable[Any]]:
        method = next(getattr(servicer, name) for servicer in self._servicers if hasattr(servicer, name))
        return lambda request, timeout: method(request, Context(timeout))


class LocalPayment:
    """Create it inside the event loop, and close its `participant`."""

    def __init__(self, path: Path = IN_MEMORY) -> None:
        journal = open_journal(path)
        self.payments = Payments(journal.database, GATEWAY)
        self.participant = JournalledParticipant(journal, self.payments, Record[Charge], host=PAYMENT)
        self.servicer = PaymentServicer(self.participant, self.payments)
