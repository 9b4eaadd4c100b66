"""The queue's real servicers and state machine in one process, for testing `bookstore orders`."""

import argparse
import contextlib
import io
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any
from unittest import mock

from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.commands import orders as cli
from bookstore.shop.errors import UnavailableError
from bookstore.shop.extensions.order_queue.commands import ChangeOrder
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.billing.bill_steps import StepKind, next_step
from bookstore.shop.rules.record.bill import Bill, RefundState
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.identity import Identities
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue, name_of
from utils.domain.delivery import Delivery
from utils.domain.order import Address, BillTerms, Customer, PaymentInstrument, PaymentMethod, PricedItem
from utils.domain.order_number import order_number
from utils.pb.witness_pb2 import Verdict
from utils.rpc.errors import Unavailable
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer

KEY = "the key of this shop, long enough to be a real one"
ADA = Delivery(Customer("Ada", "ada@example.com"), Address("1 Main St", "Austin", "TX", "78701", "US"), "Standard")
ITEMS = (PricedItem("Emma", 2, 1_000, sku="E-1"), PricedItem("1984", 1, 500))
LAB_BOOK = PricedItem("Lab Edition 3fa9", 2, 1_500)
# 2030-03-17 17:46 UTC, which is already the next day in Tokyo.
NOW_MS = 1_900_000_000_000


class LocalQueue:
    """Stands in for the channel to the queue. It also plays the executors, unless `executors_run` is False."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.harness = folder, MemoryQueue()
        self.settings: ShopSettings | None = ShopSettings()
        self.executors_run = True
        # If False, changes are logged as they were before format 14, so the ledger stays closed.
        self.is_upgraded = True
        self.stripe_refunds = RefundState.SUCCEEDED
        # The response to the next call of this method, or change of this class, is lost.
        self.lose = ""
        self.verdict = Verdict(is_open=True)
        self._ids: dict[str, str] = {}

    def unary_unary(self, path: str, **_: object) -> Callable[..., Awaitable[Any]]:
        name = path.rpartition("/")[2]

        async def call(request: Any, timeout: float) -> Any:
            if name == "CrossCheck":
                return self.verdict
            if (change := name_of(name, request)) in ("EditBill", "RecordBooking", "RefundAll", "ReturnUnpaid"):
                # The first call makes the change, and the second returns the record after the executors' work.
                request.wait_ms = 0
                await self.harness.call(name, request)
                self.work()
            response = await self.harness.call(name, request)
            if change == self.lose:
                self.lose = ""
                raise Unavailable("the leader crashed")
            return response

        return call

    async def close(self) -> None:
        pass

    def order(self, method: str = "prepayment", delivery: Delivery = ADA, page: str = "cs_1", **fields: Any) -> str:
        """Places an approved order for £27.90, and returns its number."""
        index, payment = len(self._ids) + 1, PaymentMethod(method)
        order = replace(
            words.order(index),
            **{
                "items": ITEMS,
                "shipping_cents": 290,
                "amount_cents": 2_790,
                "currency": "GBP",
                "instrument": PaymentInstrument(payment, "", ""),
                "terms": None if payment.is_simulated else BillTerms(due_at_ms=10**14),
                "customer_hash": Identities(KEY).customer_hash(delivery.customer.contact),
                **fields,
            },
        )
        sealed = Sealer([KEY]).seal(delivery.encoded(), order.order_id)
        self.harness.commit(replace(words.enqueue(index), order=order, delivery=sealed))
        self.harness.commit(words.complete(words.approved(index)))
        record = self.harness.machine.record(order.order_id)
        assert record is not None
        self._ids[number := order_number(record.position)] = order.order_id
        if payment is PaymentMethod.STRIPE and page:
            self.happens(number, events.Opened(page, "https://pay.example", 10**14))
        return number

    def paid_order(self, method: str = "stripe", delivery: Delivery = ADA, **fields: Any) -> str:
        number = self.order(method, delivery, **fields)
        bill = self.bill(number)
        self.happens(number, events.Received(bill.amount_cents, bill.session_id))
        return number

    def record(self, number: str) -> ShopRecord:
        record = self.harness.machine.record(self._ids[number])
        assert record is not None
        return self.harness.replica.texts.open_record(record)

    def bill(self, number: str) -> Bill:
        bill = self.record(number).bill
        assert bill is not None
        return bill

    def commit(self, command: ChangeOrder) -> None:
        self.harness.commit(command if self.is_upgraded else words.released(command))

    def happens(self, number: str, event: events.BillEvent) -> None:
        self.commit(words.on_bill(self._ids[number], event, NOW_MS))

    def work(self) -> None:
        for number in self._ids if self.executors_run else ():
            while (bill := self.record(number).bill) and (step := next_step(bill)):
                if step.kind is StepKind.CLOSE:
                    self.happens(number, events.Expired(bill.session_id))
                elif step.kind is StepKind.RESTOCK:
                    self.happens(number, events.Restocked(step.refund_id))
                elif step.kind is StepKind.REFUND:
                    state = self.stripe_refunds if bill.session_id else RefundState.OWED
                    self.happens(number, events.RefundReported(state, step.refund_id))
                else:
                    break

    def run(self, *arguments: object) -> tuple[str, str]:
        """Runs `bookstore orders`. Returns what it printed, and the error that it exited with, if any."""
        parser = argparse.ArgumentParser()
        cli.add_parser(parser.add_subparsers())
        parsed = parser.parse_args(["orders", "--nodes", "127.0.0.1:1", *map(str, arguments)])
        settings = [self.settings or UnavailableError("the database is down")]
        with (
            mock.patch("bookstore.connection.ClusterChannel", return_value=self),
            mock.patch("bookstore.shop.commands.orders_output.read_settings", side_effect=settings),
            mock.patch.object(cli, "_show_history"),
            mock.patch.dict("os.environ", ORDER_ID_KEY=KEY),
            # The servicers would otherwise log to standard output.
            capture_logs(),
            contextlib.redirect_stdout(io.StringIO()) as output,
        ):
            try:
                parsed.run(self.folder, parsed)
            except SystemExit as stopped:
                return output.getvalue(), str(stopped.code)
        return output.getvalue(), ""

    def output(self, *arguments: object) -> str:
        """Runs a command that must succeed."""
        printed, error = self.run(*arguments)
        assert not error
        return printed
