"""The payment service's resource manager, which authorises, captures, voids and refunds simulated payments.

Each such payment has one row, which only a cluster ever deletes (retention.py). An authorisation never expires: only a
decision or a newer attempt of the same order ends it. An order with a real payment method has no row, and always gets a
vote to commit: its bill collects the money afterwards. journal_format.py has the tables.
"""

import enum
import sqlite3
import uuid

import msgspec

from payment.retention import Retention
from payment.simulated_gateway import SimulatedGateway
from utils.clocks.history import PAYMENT, append_event, unpack_clock
from utils.codec import Codec
from utils.domain.order import PaymentInstrument
from utils.rpc.errors import FailedPrecondition
from utils.two_phase_commit.messages import Attempt, Compensated, Compensation, Transaction, VoteKind
from utils.two_phase_commit.participant import HoldResult

_PUT = """
    INSERT INTO payments (order_id, payment, captured) VALUES (?, ?, ?)
    ON CONFLICT (order_id) DO UPDATE SET payment = excluded.payment, captured = excluded.captured
"""


class Charge(msgspec.Struct, frozen=True):
    """The part of an order that the payment service needs."""

    amount_cents: int
    instrument: PaymentInstrument


class CardPaymentState(enum.StrEnum):
    AUTHORISED = "authorised"
    DECLINED = "declined"
    CAPTURED = "captured"
    VOIDED = "voided"
    # The payment was captured and later refunded.
    REFUNDED = "refunded"


class CardPayment(msgspec.Struct, frozen=True):
    """An order's payment. `attempt` is the attempt that produced the current state.

    Its epoch and number are 0 if the payment was rebuilt after the decision log had evicted the order.
    """

    attempt: Attempt
    state: CardPaymentState
    charge: Charge
    # The confirmation code is empty until the payment is captured.
    confirmation_code: str = ""
    # The refund code is set only in the REFUNDED state.
    refund_code: str = ""

    @property
    def payment_id(self) -> str:
        """An order has one payment, so its id is derived. That keeps it across attempts and a rebuilt journal."""
        return str(uuid.uuid5(uuid.NAMESPACE_URL, f"urn:bookstore:payment:{self.attempt.order_id}"))

    @property
    def was_captured(self) -> bool:
        return self.state in (CardPaymentState.CAPTURED, CardPaymentState.REFUNDED)


_CODEC = Codec(CardPayment)


class Payments:
    """The simulated payments in a journal. A StoredResourceManager (utils.two_phase_commit.io.journal)."""

    def __init__(self, database: sqlite3.Connection, gateway: SimulatedGateway) -> None:
        self._database = database
        self._gateway = gateway
        self.retention = Retention(database)

    def work(self, transaction: Transaction) -> Charge:
        return Charge(transaction.amount_cents, transaction.instrument)

    def hold(self, attempt: Attempt, work: Charge) -> HoldResult:
        """Authorises the payment."""
        if not work.instrument.method.is_simulated:
            return HoldResult(VoteKind.COMMIT)
        if (reason := self._gateway.why_declined(attempt.order_id, work.instrument)) is not None:
            self.put(CardPayment(attempt, CardPaymentState.DECLINED, work))
            return HoldResult(VoteKind.ABORT, (reason,))
        self.put(CardPayment(attempt, CardPaymentState.AUTHORISED, work))
        return HoldResult(VoteKind.COMMIT)

    def commit(self, attempt: Attempt, work: Charge) -> str:
        """Captures the payment."""
        code = self._gateway.confirmation_code(attempt)
        if work.instrument.method.is_simulated:
            self.put(CardPayment(attempt, CardPaymentState.CAPTURED, work, code))
        return code

    def release(self, attempt: Attempt, work: Charge) -> None:
        """Voids the authorisation."""
        if work.instrument.method.is_simulated:
            self.put(CardPayment(attempt, CardPaymentState.VOIDED, work))

    def compensate(self, compensation: Compensation) -> Compensated:
        """Refunds a captured payment in full, with no time limit."""
        if self.is_evicted(compensation.order_id, compensation.position):
            # The attempt is unknown, as it is for a rebuilt payment.
            code = self._gateway.refund_code(Attempt(compensation.order_id, 0, 0))
        else:
            code = self._refund(compensation.order_id, compensation.amount_cents)
        return Compensated(code, append_event((), PAYMENT, "refunded", unpack_clock(compensation.clock)))

    def _refund(self, order_id: str, amount_cents: int) -> str:
        payment = self.get(order_id)
        if payment is None or not payment.was_captured:
            raise FailedPrecondition(f"nothing was captured for order {order_id}")
        if payment.charge.amount_cents != amount_cents:
            amounts = f"{payment.charge.amount_cents} cents were captured, not {amount_cents}"
            raise FailedPrecondition(f"for order {order_id} {amounts}")
        if payment.state is not CardPaymentState.REFUNDED:
            code = self._gateway.refund_code(payment.attempt)
            payment = msgspec.structs.replace(payment, state=CardPaymentState.REFUNDED, refund_code=code)
            self.put(payment)
        return payment.refund_code

    def is_evicted(self, order_id: str, position: int) -> bool:
        """Whether eviction explains that the order has no payment. `position` is in the queue's log."""
        return 0 < position < self.retention.evicted_below and self.get(order_id) is None

    def get(self, order_id: str) -> CardPayment | None:
        """Returns None for an order that was never prepared, or whose payment was evicted."""
        row = self._database.execute("SELECT payment FROM payments WHERE order_id = ?", (order_id,)).fetchone()
        return None if row is None else _CODEC.decode(row[0])

    def captures(self, after_order_id: str, captures_max: int) -> list[CardPayment]:
        """Returns a page of captured payments, including refunded ones, sorted by order id."""
        query = "SELECT payment FROM payments WHERE captured AND order_id > ? ORDER BY order_id LIMIT ?"
        return [_CODEC.decode(data) for (data,) in self._database.execute(query, (after_order_id, captures_max))]

    def put(self, payment: CardPayment) -> None:
        row = (payment.attempt.order_id, _CODEC.encode(payment), payment.was_captured)
        self._database.execute(_PUT, row)
