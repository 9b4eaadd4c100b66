"""The owner of a live shop, and the banks. They act on random orders, and retry until the shop gives an answer."""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_events import (
    WHOLE,
    Cancel,
    OwnerRequest,
    Received,
    Refund,
    Release,
    Repaid,
    refund_id_of,
)
from bookstore.shop.rules.billing.bookings import Booking, Payment, Reversal, Settlement
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import EditBill, RecordBooking
from bookstore.shop.rules.convert import order_record_from_proto
from bookstore.shop.rules.record.bill import OWED, Bill, BillState, RefundState
from bookstore.shop.rules.record.disputes import DisputeStatus
from bookstore.shop.rules.record.entries import EntrySum
from bookstore.shop.rules.record.order_states import Transition
from bookstore.shop.rules.record.shop_record import ShopRecord
from tests.support.chaos.actor import Actor
from tests.support.chaos.history import APPROVED, Recorder
from tests.support.chaos.live.journal import Account, BankCase, Deed, Deeds, Report
from tests.support.chaos.live.shelf import Shelf
from tests.support.chaos.observer import Observer
from tests.support.fake_stripe import FakeStripe
from tests.support.fake_stripe.parameters import Refusal
from tests.support.order_queue.words import change_request
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.pb.fulfilment_pb2 import SumSalesRequest
from utils.pb.fulfilment_pb2_grpc import FulfilmentServiceStub
from utils.pb.order_queue_pb2 import GetOrderRequest
from utils.pb.order_queue_pb2_grpc import OrderQueueServiceStub
from utils.rpc.errors import FailedPrecondition, ServiceError
from utils.rpc.mirror import struct_from_proto

OPERATOR = "chaos"
THINK_S = (0.0, 0.1)
RETRY_S = (0.1, 0.5)
PERIOD_S = (0.5, 3.0)
ASK_AGAIN_SHARE = 0.3
# The owner mostly looks at this many of the latest orders, and does several things to one of them.
RECENT = 40
STEPS = (1, 5)


class Abandoned(Exception):
    """The run has ended while the shop did not answer."""


class Desk:
    """The accounts of all approved orders, and the shelf. Each order is on one owner's desk at a time. Thread-safe."""

    def __init__(self, recorder: Recorder) -> None:
        self.accounts: dict[str, Account] = {}
        self.reports: list[Report] = []
        self.shelf = Shelf(recorder.history.initial_stock)
        self._recorder = recorder
        self._looked_at = 0
        self._taken: set[str] = set()
        self._guard = threading.Lock()

    @contextmanager
    def take(self, random_source: random.Random, among: Sequence[str] = ()) -> Iterator[str | None]:
        with self._guard:
            news = self._recorder.seen_since(self._looked_at)
            self._looked_at += len(news)
            for exchange in news:
                if exchange.end == APPROVED:
                    self.accounts.setdefault(exchange.order_id, Account())
            order_ids = among or list(self.accounts)[-RECENT if random_source.random() < 0.8 else 0 :]
            free = [order_id for order_id in order_ids if order_id not in self._taken]
            order_id = random_source.choice(free) if free else None
            self._taken.add(order_id)
        try:
            yield order_id
        finally:
            with self._guard:
                self._taken.discard(order_id)


class Owner(Actor):
    def __init__(
        self, seed: int, closing: threading.Event, *, desk: Desk, observer: Observer, stripe: FakeStripe, deeds: Deeds
    ) -> None:
        super().__init__(f"owner {seed}", closing)
        self._random = random.Random(seed)
        self._desk, self._observer, self._stripe, self._deeds = desk, observer, stripe, deeds

    def _work(self) -> None:
        with suppress(Abandoned):
            while not self._closing.wait(self._random.uniform(*THINK_S)):
                with self._desk.take(self._random) as order_id:
                    for _ in range(self._random.randint(*STEPS) if order_id else 0):
                        self._step(order_id)

    def _read(self, order_id: str) -> ShopRecord:
        response = self._ask(OrderQueueServiceStub, "GetOrder", GetOrderRequest(order_id=order_id))
        return order_record_from_proto(response.record)

    def _step(self, order_id: str) -> None:
        record, account = self._read(order_id), self._desk.accounts[order_id]
        bill, is_hosted = record.bill, record.order.instrument.method.is_hosted
        # The weights. The owner also tries what the shop must refuse, such as packing an unpaid order.
        choices: dict[Callable[[ShopRecord, Account], None], int] = {
            self._pack: 5 if record.allows(Transition.HAND_OVER) else 1,
            self._cancel: 1,
            self._refund_all: 1,
            self._refund_part: 4 * bill.is_paid,
            self._record_money: 0 if is_hosted or bill.is_paid else 2 if bill.closing else 8,
            self._mistype: 0 if is_hosted else 2,
            self._write_off: 6 * (not is_hosted and bill.state is BillState.DUE and bill.received_cents > 0),
            self._release: 3 * bool(bill.open_notices),
            self.repay: 10 * bool(bill.owed_cents),
            self._refund_in_dashboard: is_hosted and bill.is_paid,
            self._end_refund: 6 * (is_hosted and bool(bill.refunds)),
            self._dispute: is_hosted and bill.is_paid and self._random.random() < 0.5,
        }
        self._random.choices(list(choices), list(choices.values()))[0](record, account)

    def _pack(self, record: ShopRecord, account: Account) -> None:
        request = change_request(record.order_id, Ship("chaos"), OPERATOR)
        shelf, copies = self._desk.shelf, _unrefunded(record, account)
        with shelf.handling(copies):
            if account.paid_when_packed_cents is None and not shelf.has(copies):
                return
            if self._ask(ChangeServiceStub, "ChangeOrder", request) is None:
                self._deeds.add(Deed.NOT_PACKED)
            elif account.paid_when_packed_cents is None:
                account.paid_when_packed_cents = account.received_cents + self._paid_at_stripe(record.order_id)
                shelf.take(copies)
                self._deeds.add(Deed.PACKED)

    def _cancel(self, record: ShopRecord, _: Account) -> None:
        if self._change(record, Cancel()):
            self._deeds.add(Deed.CANCELLED)

    def _record_money(self, record: ShopRecord, account: Account) -> None:
        missing_cents = record.bill.amount_cents - account.received_cents
        is_right = missing_cents > 0 and self._random.random() < 0.7
        amount_cents = missing_cents if is_right else self._random.randint(1, 2 * record.bill.amount_cents)
        account.received_cents += amount_cents
        payment = Payment(f"up to {account.received_cents}", amount_cents)
        self._change(record, self._random.choice((payment, Received(account.received_cents))))
        account.shortfalls += _is_short(record, account)
        deed = Deed.TRANSFER if is_right else Deed.WRONG_TRANSFER
        self._deeds.add(Deed.LATE_TRANSFER if record.bill.closing else deed)

    def _mistype(self, record: ShopRecord, account: Account) -> None:
        number = len(record.entries) + 1
        self._change(record, Payment(f"mistake {number}", 100 * record.bill.amount_cents))
        self._change(record, Reversal(number))
        account.shortfalls += _is_short(record, account)
        self._deeds.add(Deed.REVERSED)

    def _write_off(self, record: ShopRecord, account: Account) -> None:
        account.written_off_cents = record.bill.amount_cents - account.received_cents
        self._change(record, Settlement(-account.written_off_cents))
        self._deeds.add(Deed.WROTE_OFF)

    def _refund_all(self, record: ShopRecord, account: Account) -> None:
        request = account.requests.get(WHOLE) or Refund(WHOLE, OPERATOR, "A test.", self._random.random() < 0.6)
        if self._refund(record, account, request):
            self._deeds.add(Deed.WHOLE_REFUND if record.bill.is_paid else Deed.CANCELLED)

    def _refund_part(self, record: ShopRecord, account: Account) -> None:
        """The request ignores earlier refunds, so it may ask for more than is left."""
        item, by = self._random.choice(record.order.items), self._random.choice(("copies", "amount", "both"))
        request = Refund(
            f"part {len(account.requests)}",
            OPERATOR,
            "A test.",
            restock=self._random.random() < 0.6,
            copies={} if by == "amount" else {item.book_key: self._random.randint(1, item.quantity)},
            amount_cents=None if by == "copies" else self._random.randint(1, record.bill.amount_cents // 2),
        )
        if self._refund(record, account, request):
            self._deeds.add(Deed.PARTIAL_REFUND)

    def _refund(self, record: ShopRecord, account: Account, request: Refund) -> bool:
        """Shipped copies return to the shelf if they are restocked. Unshipped ones are thrown away if they are not."""
        shelf, is_packed = self._desk.shelf, account.paid_when_packed_cents is not None
        copies = _unrefunded(record, account) if request.key == WHOLE else Counter(request.copies)
        is_new = request.key not in account.accepted
        with shelf.handling(copies):
            if is_new and not is_packed and not shelf.has(copies):
                # Copies that are missing cannot be thrown away.
                request = replace(request, restock=True)
            account.requests[request.key] = request
            if (after := self._change(record, request)) is None:
                return False
            account.accepted.add(request.key)
            # If the order was not paid, the request has cancelled it instead, and its copies stay where they are.
            refund_id = refund_id_of(record.order_id, request.key)
            if is_new and any(refund.refund_id == refund_id for refund in after.bill.refunds):
                account.refunded_copies += copies
                if is_packed and request.restock:
                    shelf.put(copies)
                elif not is_packed and not request.restock:
                    shelf.take(copies)
        return True

    def _release(self, record: ShopRecord, account: Account) -> None:
        keys = tuple(notice.key for notice in record.bill.open_notices)
        account.released.update(keys)
        self._change(record, Release(keys))

    def repay(self, record: ShopRecord, account: Account) -> None:
        """Returns what is owed, but like a careful owner only while the shop and Stripe's dashboard agree."""
        bill = record.bill
        is_loss_unknown = account.dispute and account.dispute.returned_cents != sum(bill.chargebacks.values())
        if bill.owed_cents and not is_loss_unknown and self._agrees_with_stripe(record.order_id, bill):
            account.repaid_cents += bill.owed_cents
            self._change(record, Repaid(tuple(refund.refund_id for refund in bill.refunds if refund.state in OWED)))
            self._deeds.add(Deed.REPAID)

    def _agrees_with_stripe(self, order_id: str, bill: Bill) -> bool:
        ours = {
            refund.provider_id: refund.state in (RefundState.FAILED, RefundState.REPAID)
            for refund in bill.refunds
            if refund.provider_id
        }
        theirs = {refund["id"]: refund["status"] == "failed" for refund in self._stripe.refunds(order_id)}
        return ours == theirs and all(refund.state is not RefundState.REQUESTED for refund in bill.refunds)

    def _refund_in_dashboard(self, record: ShopRecord, account: Account) -> None:
        # Stripe does not know of money that was repaid by hand, and would return it again.
        if not account.repaid_cents:
            amount = self._random.choice((None, self._random.randint(1, record.bill.amount_cents)))
            with suppress(Refusal):
                self._stripe.refund_in_dashboard(record.bill.session_id, amount)
                self._deeds.add(Deed.DASHBOARD_REFUND)

    def _end_refund(self, record: ShopRecord, _: Account) -> None:
        refunds = [refund for refund in self._stripe.refunds(record.order_id) if refund["status"] != "failed"]
        if not refunds:
            return
        refund = self._random.choice(refunds)
        if self._random.random() < 0.4:
            self._stripe.fail_refund(refund["id"])
            self._deeds.add(Deed.REFUND_FAILED)
        elif refund["status"] == "pending":
            self._stripe.settle_refund(refund["id"])

    def _dispute(self, record: ShopRecord, account: Account) -> None:
        """This one stays open until the run ends. bank.py has the other kinds."""
        if account.dispute is None:
            account.dispute = BankCase(self._stripe.dispute(record.bill.session_id), DisputeStatus.OPEN)
            self._deeds.add(Deed.DISPUTED)

    def _paid_at_stripe(self, order_id: str) -> int:
        return sum(page["amount_total"] for page in self._stripe.sessions(order_id) if page["status"] == "complete")

    def _change(self, record: ShopRecord, event: OwnerRequest | Booking) -> ShopRecord | None:
        """Returns the changed order, or None if the shop refused the event. Some requests are sent twice."""
        change = RecordBooking(event) if isinstance(event, Booking) else EditBill(event)
        request = change_request(record.order_id, change, OPERATOR)
        times = 1 + (self._random.random() < ASK_AGAIN_SHARE)
        responses = [self._ask(ChangeServiceStub, "ChangeOrder", request) for _ in range(times)]
        return next((order_record_from_proto(it.record) for it in responses if it is not None), None)

    def _ask(self, stub: Callable[[Any], Any], method: str, request: Any) -> Any:
        """Returns None if the shop refuses. Raises Abandoned."""
        while True:
            try:
                return self._observer.ask_queue(stub, method, request)
            except FailedPrecondition:
                return None
            except (ServiceError, RuntimeError) as error:
                if getattr(error, "code", "") in ("invalid_argument", "not_found"):
                    raise
                if self._abandon.wait(self._random.uniform(*RETRY_S)):
                    raise Abandoned from error


class Bookkeeper(Owner):
    """Prints a report about the time since the last one, while that time's last changes are still in flight."""

    def _work(self) -> None:
        start_ms = 0
        with suppress(Abandoned):
            while not self._closing.wait(self._random.uniform(*PERIOD_S)):
                end_ms = time.time_ns() // 1_000_000
                found = self._ask(
                    FulfilmentServiceStub, "SumEntries", SumSalesRequest(boundaries_ms=[start_ms, end_ms])
                )
                sums = [struct_from_proto(one, EntrySum) for one in found.sums]
                self._desk.reports.append(Report(start_ms, end_ms, sums))
                self._deeds.add(Deed.REPORTED)
                start_ms = end_ms


def _is_short(record: ShopRecord, account: Account) -> bool:
    return record.bill.state is BillState.DUE and 0 < account.received_cents < record.bill.amount_cents


def _unrefunded(record: ShopRecord, account: Account) -> Counter[str]:
    return Counter({item.book_key: item.quantity for item in record.order.items}) - account.refunded_copies
