"""Checks the shop's guarantees at run time, by comparing the customers' responses with the services' data."""

import asyncio
import contextlib
from typing import Final

import msgspec

from lab.board import Board
from lab.customers import Customers, Purchase
from lab.timeline import LAB
from lab.timing import now_ms
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import STOCK_PREFIX, stock_key
from utils.domain.charge_audit import AuditedSale, check_captures
from utils.pb import payment_pb2, payment_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import NotFound, ServiceError
from utils.runtime.retries import repeat

INTERVAL_S: Final = 1.0
# An order must complete within 30 s after all faults end, and a fault lasts up to 60 s.
WAIT_S_MAX: Final = 90.0
_TIMEOUT_S: Final = 2.0
_CHECK_BATCH: Final = 100


class Promise(msgspec.Struct, frozen=True):
    """The result of a check.

    `broken` lists the violating orders or titles. `unknown` says why the check could not run.
    """

    figures: str
    broken: str = ""
    unknown: str = ""


class Promises:
    """Publishes the results of the checks on the board, as "promise lost", "promise stock" and "promise charges"."""

    def __init__(self, board: Board, customers: Customers, database: DatabaseClient, payment_address: str) -> None:
        self._board = board
        self._customers = customers
        self._database = database
        self._payment_address = payment_address
        self._is_note_wanted = False
        self._charged = self._uncharged = 0
        self._wrongly_charged: list[str] = []

    def note_next_check(self) -> None:
        """Makes the next check that covers every purchase note "promises checked" on the timeline."""
        self._is_note_wanted = True

    async def run(self) -> None:
        async with contextlib.aclosing(Channel(self._payment_address)) as channel:
            payment = payment_pb2_grpc.PaymentServiceStub(channel)
            await repeat("check the promises", lambda: self._check(payment), every_s=INTERVAL_S)

    async def _check(self, payment: payment_pb2_grpc.PaymentServiceStub) -> None:
        is_due = self._is_note_wanted and all(one.state == "lost" for one in self._customers.open)
        promises = {
            "lost": self._check_lost(),
            "stock": await self._check_stock(),
            "charges": await self._check_charges(payment),
        }
        for name, promise in promises.items():
            self._board.put(f"promise {name}", promise)
        if is_due and not any(promise.unknown for promise in promises.values()):
            self._is_note_wanted = False
            broken = [name for name, promise in promises.items() if promise.broken]
            self._board.timeline.note(LAB, "promises checked", orders=self._customers.count, broken=broken)

    def _check_lost(self) -> Promise:
        customers = self._customers
        accepted = [purchase for purchase in customers.open if purchase.order_id]
        lost = [
            purchase.name
            for purchase in accepted
            if purchase.state == "lost" or now_ms() - purchase.began_ms > WAIT_S_MAX * 1_000
        ]
        completed = customers.count - len(customers.open)
        return Promise(
            f"{completed + len(accepted)} accepted = {completed} completed + {len(accepted)} waiting", ", ".join(lost)
        )

    async def _check_stock(self) -> Promise:
        customers = self._customers
        if not customers.stocked:
            return Promise("no simulated order yet")
        # Copy the counts before reading the stock. The stock must then reflect every order in the copy. It may or may
        # not reflect orders that are still open or are approved later.
        approved = customers.sold.copy()
        stocked = customers.stocked.copy()
        try:
            entries = await self._database.read_all(STOCK_PREFIX + customers.edition, timeout_s=_TIMEOUT_S)
        except ServiceError:
            return Promise("", unknown="the database is unavailable")
        possible = customers.sold.copy()
        for purchase in customers.open:
            possible[purchase.title] += purchase.copies
        stock = {entry.key: int(entry.value) for entry in entries}
        gone = {title: copies - stock.get(stock_key(title), 0) for title, copies in stocked.items()}
        broken = [title for title, copies in gone.items() if not approved[title] <= copies <= possible[title]]
        initial = sum(stocked.values())
        sold = sum(gone.values())
        return Promise(f"{initial:,} initially = {initial - sold:,} in stock + {sold:,} sold", ", ".join(broken))

    async def _check_charges(self, payment: payment_pb2_grpc.PaymentServiceStub) -> Promise:
        """Checks each completed order's payment only once, so the cost does not grow with the number of past orders."""
        unchecked = self._customers.unchecked
        try:
            while unchecked:
                batch = unchecked[:_CHECK_BATCH]
                charges = await asyncio.gather(*(_charge(payment, purchase.order_id) for purchase in batch))
                del unchecked[: len(batch)]
                for purchase, charge in zip(batch, charges, strict=True):
                    self._count(purchase, charge)
        except ServiceError:
            return Promise("", ", ".join(self._wrongly_charged), unknown="payment is unavailable")
        figures = f"{self._charged} approved and charged once, {self._uncharged} rejected and not charged"
        return Promise(figures, ", ".join(self._wrongly_charged))

    def _count(self, purchase: Purchase, charge: payment_pb2.GetPaymentResponse) -> None:
        sale = None
        if purchase.state == "approved":
            self._charged += 1
            sale = AuditedSale(purchase.amount_cents, purchase.confirmation_code)
        else:
            self._uncharged += 1
        is_captured = charge.state == payment_pb2.GetPaymentResponse.STATE_CAPTURED
        if any(check_captures(sale, [charge] if is_captured else [])):
            self._wrongly_charged.append(purchase.name)


async def _charge(payment: payment_pb2_grpc.PaymentServiceStub, order_id: str) -> payment_pb2.GetPaymentResponse:
    """Returns the order's payment, or an empty response if the payment service has none."""
    if order_id:
        with contextlib.suppress(NotFound):
            request = payment_pb2.GetPaymentRequest(order_id=order_id)
            return await payment.GetPayment(request, timeout=_TIMEOUT_S)
    return payment_pb2.GetPaymentResponse()
