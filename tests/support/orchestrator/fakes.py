"""In-memory fakes of the services that the orchestrator calls."""

import asyncio
import dataclasses
import threading
import time
from collections.abc import Callable, Collection, Coroutine, Iterator, Sequence
from concurrent.futures import Future
from functools import partial
from typing import Any

from bookstore.shop.extensions.orchestrator.provider import ProviderClient
from bookstore.shop.extensions.orchestrator.queue_client import ShopQueue
from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events
from bookstore.shop.rules.record.shop_record import ShopRecord
from orchestrator.catalogue.index.catalogue import CatalogueEntry
from orchestrator.clients.database import BlockingDatabase, Stock
from orchestrator.clients.history import HistoryClient
from orchestrator.clients.suggestions import FoundBooks, RecommendedBooks, SuggestionsClient
from orchestrator.clients.verification import Finding, VerificationRun, VerificationService
from orchestrator.clients.verification_calls import OrderCalls
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.model.history import CollectedHistory
from orchestrator.model.problems import OrderNotFound
from orchestrator.model.stages import PricedCheckout, RequestedItem
from orchestrator.verification import Verdict
from order_queue import queue_commands
from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from utils.catalogue.details import BookDetails, encode
from utils.clocks.history import EventHistory
from utils.clocks.vector_clock import VectorClock
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import DETAILS_CHANGED, details_key, price_key, stock_key
from utils.db_client.watch import Changes
from utils.domain.order import Book, PaymentInstrument, PaymentMethod, QueuedOrder, Reason, UnpaidLimits
from utils.domain.order_result import OrderState
from utils.rpc.errors import DeadlineExceeded, NotFound, ServiceError, Unavailable
from utils.settings import stored
from utils.settings.schema import ShopSettings
from utils.storage.sealing import Sealer
from utils.verification.run_state import RunOutcome

SEALER = Sealer(["a key of the shop"])
CARD_NUMBER = "4111111111111111"
# Some tests check that this value is never logged, so it must not occur by chance in an id, a clock or a duration.
CVV = "cvv-737"
BOOK = Book("book-c", "Book C", "C. Author")
INSTRUMENT = PaymentInstrument(PaymentMethod.CARD, "visa", "1111")
PASSED = Verdict((), 7, VectorClock({"orchestrator": 1}), INSTRUMENT, (BOOK,))
UNAVAILABLE = Unavailable("gone")


def body(**changes: Any) -> dict[str, Any]:
    """Returns the checkout body that the course's template page posts, with `changes` applied."""
    return {
        "user": {"name": "Ada Lovelace", "contact": "ada@example.com"},
        "creditCard": {"number": CARD_NUMBER, "expirationDate": "12/34", "cvv": CVV},
        "items": [{"name": "Book A", "quantity": 1}, {"name": "Book B", "quantity": 2}],
        "billingAddress": {"street": "12 St", "city": "London", "state": "L", "zip": "SW1", "country": "UK"},
        "shippingMethod": "Express",
        "giftWrapping": True,
        "termsAccepted": True,
        **changes,
    }


def passed(service: VerificationService) -> Finding:
    """Returns the service's response for a valid order."""
    clocks = {
        VerificationService.TRANSACTION_VERIFICATION: {"transaction_verification": 3, "fraud_detection": 1},
        VerificationService.FRAUD_DETECTION: {"transaction_verification": 3, "fraud_detection": 2},
        VerificationService.SUGGESTIONS: {"transaction_verification": 3, "fraud_detection": 2, "suggestions": 1},
    }
    outcome = RunOutcome(VectorClock(clocks[service]), events={}, reasons=(), stopped=False)
    if service is VerificationService.TRANSACTION_VERIFICATION:
        return Finding(outcome, instrument=INSTRUMENT)
    if service is VerificationService.FRAUD_DETECTION:
        return Finding(outcome, risk_score=7)
    return Finding(outcome, books=(BOOK,))


def rejected(service: VerificationService, *codes: str) -> Finding:
    """Returns a service's response for a rejected order. Pass no `codes` if a different service rejected the order."""
    reasons = tuple(Reason(code, f"{code} in words.", "/items") for code in codes)
    return Finding(RunOutcome(VectorClock({str(service): 1}), events={}, reasons=reasons, stopped=True))


class Script:
    """Describes how one fake verification service behaves while one order is verified."""

    def __init__(self, response: Finding | Exception | None = None, *, after_stop: Finding | None = None) -> None:
        # None means that the call hangs.
        self.response = response
        # The fake service returns this response after the orchestrator tells it to stop verifying.
        self.after_stop = after_stop


class _ScriptedCall(Future[Finding]):
    def __init__(self, service: VerificationService, order: PricedCheckout, run: VerificationRun) -> None:
        super().__init__()
        self.service, self.order, self.run = service, order, run

    def respond(self, response: Finding | Exception) -> None:
        if not self.set_running_or_notify_cancel():
            return
        if isinstance(response, Finding):
            self.set_result(response)
        else:
            self.set_exception(response)


class FakeServices(VerificationClient):
    """Fake verification services that record their calls. By default, every order passes.

    The scripted responses are delayed until at least `hanging_first` other calls are hanging.
    """

    def __init__(self, *, hanging_first: int = 0, **scripts: Script) -> None:
        self._scripts = {service: scripts.get(str(service), Script(passed(service))) for service in VerificationService}
        self._runtime: Any = self
        # The calls of the latest order.
        self.calls: dict[VerificationService, Any] = {}
        self.orders: list[PricedCheckout] = []
        self.runs: list[VerificationRun] = []
        self.stops: list[str] = []
        self.forget_calls: list[tuple[VectorClock, set[VerificationService]]] = []
        self._hanging_first = hanging_first
        self._hanging = 0
        self._delayed: list[Callable[[], None]] = []
        self._lock = threading.Lock()

    def prepare(self, order: PricedCheckout, run: VerificationRun) -> OrderCalls:
        calls: dict[VerificationService, Any] = {each: _ScriptedCall(each, order, run) for each in VerificationService}
        self.calls = calls
        return OrderCalls(run, calls)

    def submit_all(self, calls: Sequence[_ScriptedCall]) -> None:
        """Stands in for the runtime, which would send the calls."""
        with self._lock:
            for call in calls:
                self.orders.append(call.order)
                self.runs.append(call.run)
                response = self._scripts[call.service].response
                if response is None:
                    self._hanging += 1
                else:
                    self._delayed.append(partial(call.respond, response))
            while self._delayed and self._hanging >= self._hanging_first:
                self._delayed.pop(0)()

    def stop(self, run: VerificationRun, cause: str) -> None:
        self.stops.append(cause)
        for service, call in self.calls.items():
            if (after_stop := self._scripts[service].after_stop) is not None:
                call.respond(after_stop)

    def retraction(self, run: VerificationRun) -> Callable[[], None]:
        return lambda: None

    def forget(self, run: VerificationRun, final_clock: VectorClock, services: Collection[VerificationService]) -> None:
        self.forget_calls.append((final_clock, set(services)))


class FakeVerifier:
    """Returns the same verdict for every order."""

    def __init__(self, verdict: Verdict = PASSED) -> None:
        self.verdict = verdict
        self.orders: list[PricedCheckout] = []
        self.failure: Exception | None = None
        # Called while an order is being verified.
        self.meanwhile: Callable[[], object] = lambda: None

    def verify(self, order: PricedCheckout, *, timeout_s: float) -> Verdict:
        self.orders.append(order)
        self.meanwhile()
        if self.failure is not None:
            raise self.failure
        if order.request.payment_method.is_simulated:
            return self.verdict
        return dataclasses.replace(self.verdict, instrument=PaymentInstrument(order.request.payment_method, "", ""))


class FakeHistories(HistoryClient):
    """Serves the event histories in `known`, by order id."""

    def __init__(self) -> None:
        self.known: dict[str, CollectedHistory] = {}

    def history(self, order_id: str) -> CollectedHistory:
        if order_id not in self.known:
            raise OrderNotFound("There is no order with this id.")
        return self.known[order_id]


class FakeQueue(ShopQueue):
    """Applies each call to the queue's real state machine. The hooks `before` and `after` inject failures."""

    def __init__(self) -> None:
        self.node = MemoryQueue()
        # The customer's requests go through the real client and the real servicer.
        self._channel = self.node
        self._sealer = Sealer(())
        # Requests run in several threads, and the state machine expects one.
        self._lock = threading.Lock()
        self.calls: list[str] = []
        self.unpaid_limits: UnpaidLimits | None = None
        self.bill_checks = 0
        # If True, stale reads find no order.
        self.is_behind = False
        # These hooks run before and after each call. They are passed the method's name and how many times it has been
        # called, and can raise an exception to make the call fail.
        self.before: Callable[[str, int], None] = lambda _method, _number: None
        self.after: Callable[[str, int], None] = lambda _method, _number: None

    @property
    def records(self) -> dict[str, ShopRecord]:
        with self._lock:
            return self.node.records

    def enqueue(
        self,
        order: QueuedOrder,
        delivery: bytes,
        fingerprint: bytes,
        history: EventHistory,
        *,
        wait_s: float,
        timeout_s: float,
        unpaid_limits: UnpaidLimits | None = None,
    ) -> ShopRecord:
        self.unpaid_limits = unpaid_limits
        command = queue_commands.Enqueue(order, fingerprint, self.node.bounds, history, delivery, unpaid_limits)
        return self._call("enqueue", lambda: self._after_waiting(self.commit(command), wait_s))

    def record_rejection(
        self,
        order_id: str,
        fingerprint: bytes,
        reasons: tuple[Reason, ...],
        risk_score: int,
        history: EventHistory,
        *,
        timeout_s: float,
    ) -> ShopRecord:
        command = queue_commands.RecordRejection(order_id, fingerprint, reasons, risk_score, self.node.bounds, history)
        return self._call("record_rejection", lambda: self.commit(command))

    def get_order(
        self,
        order_id: str,
        *,
        wait_s: float,
        timeout_s: float,
        may_be_stale: bool = False,
        check_bill: bool = False,
        with_delivery: bool = False,
        from_leader: bool = False,
    ) -> ShopRecord:
        self.bill_checks += check_bill

        def find() -> ShopRecord:
            if order_id not in self.records or (self.is_behind and may_be_stale):
                raise NotFound(f"order {order_id} is not known")
            return self._after_waiting(self.records[order_id], wait_s)

        return self._call("get_order", find)

    def _run(self, call: Coroutine[Any, Any, Any]) -> Any:
        def run() -> Any:
            with self._lock:
                return asyncio.run(call)

        try:
            return self._call("customer", run)
        finally:
            call.close()

    def change_bill(self, order_id: str, event: bill_events.BillEvent) -> ShopRecord:
        return self.commit(words.on_bill(order_id, event, 1))

    def on_wait(self, record: ShopRecord) -> None:
        """Approves a pending order as soon as a request waits for it."""
        if record.state is OrderState.PENDING:
            self.execute(record.order_id)

    def execute(self, order_id: str, *reasons: Reason) -> None:
        with self._lock:
            self.node.execute(order_id, *reasons)

    def commit(self, command: commands.Command) -> ShopRecord:
        """Applies a command that the queue must accept, and returns the order's record."""
        with self._lock:
            result = self.node.commit(command)
        assert isinstance(result, queue_commands.Registered | commands.Changed), result
        return result.record

    def _after_waiting(self, record: ShopRecord, wait_s: float) -> ShopRecord:
        if wait_s:
            self.on_wait(record)
        return self.records[record.order_id]

    def _call(self, method: str, act: Callable[[], ShopRecord]) -> ShopRecord:
        self.calls.append(method)
        number = self.calls.count(method)
        self.before(method, number)
        record = act()
        self.after(method, number)
        return record


def fail_first(count: int, method: str, error: ServiceError) -> Callable[[str, int], None]:
    """Returns a hook for FakeQueue.before or .after that fails the first `count` calls of `method`."""

    def fail(called: str, number: int) -> None:
        if called == method and number <= count:
            raise error

    return fail


class FakeGuide(SuggestionsClient):
    """Always finds `found`, and recommends BOOK. If `failure` is set, every call raises it."""

    def __init__(self) -> None:
        self.found = BOOK
        self.queries: list[tuple[object, int]] = []
        self.failure: ServiceError | None = None
        # Called while a query is in flight.
        self.meanwhile: Callable[[], object] = lambda: None

    def search(self, query: str, limit: int) -> FoundBooks:
        self._respond(query, limit)
        return FoundBooks((self.found,), "semantic")

    def recommend(self, keys: Sequence[str], limit: int) -> RecommendedBooks:
        self._respond(list(keys), limit)
        return RecommendedBooks((BOOK,), "vectors")

    def _respond(self, query: object, limit: int) -> None:
        self.queries.append((query, limit))
        self.meanwhile()
        if self.failure is not None:
            raise self.failure


class FakeProvider(ProviderClient):
    """Records the amounts that it is asked about. If `failure` is set, every call raises it."""

    def __init__(self) -> None:
        self.amounts: list[tuple[int, str]] = []
        self.failure: ServiceError | None = None

    def check(self, method: PaymentMethod, currency: str, amount_cents: int, *, timeout_s: float) -> None:
        self.amounts.append((amount_cents, currency))
        if self.failure is not None:
            raise self.failure

    def takes_cards(self, currency: str, *, timeout_s: float) -> bool | None:
        return None if isinstance(self.failure, DeadlineExceeded) else self.failure is None


class FakePrices:
    def __init__(self, **prices_cents: int) -> None:
        self._prices_cents = prices_cents or {"Book A": 1000, "Book B": 250}

    def find(self, items: Sequence[RequestedItem]) -> list[CatalogueEntry | None]:
        prices = self._prices_cents
        return [
            CatalogueEntry(item.name, price_cents=prices[item.name]) if item.name in prices else None for item in items
        ]

    def has_namesake(self, entry: CatalogueEntry) -> bool:
        return False


class FakeDatabase(BlockingDatabase):
    """Holds details, prices and stock by book key. If `failure` is set, every call raises it."""

    def __init__(self, prices_cents: dict[str, int], stock: dict[str, Stock], stale_ms: int | None = 5) -> None:
        self.prices_cents = prices_cents
        self.stocks = stock
        self.stale_ms = stale_ms
        self.details: dict[str, BookDetails] = {}
        self.settings: list[DatabaseEntry] = []
        self.failure: ServiceError | None = None
        self.reads: list[str] = []
        self._delivered: dict[str, DatabaseEntry] = {}
        self._versioned_details: dict[str, BookDetails] = {}
        self._details_version = 0
        self._starts_over = False

    def add(self, key: str, price_cents: int = 500, stock: int = 1, **details: Any) -> None:
        """Adds or replaces a book."""
        self.prices_cents[key], self.stocks[key] = price_cents, Stock(stock, 1, 0)
        self.details[key] = BookDetails(**details)

    def store_settings(self, settings: ShopSettings) -> None:
        version = self.settings[0].version + 1 if self.settings else 1
        self.settings = [DatabaseEntry(key, value, version) for key, value in stored.encode(settings).items()]

    def start_over(self) -> None:
        """Simulates a database that was emptied and restarted."""
        self.prices_cents, self.stocks, self.details, self._delivered, self._starts_over = {}, {}, {}, {}, True

    @property
    def fresh_at(self) -> float | None:
        return None if self.stale_ms is None else time.monotonic() - self.stale_ms / 1_000

    def changes(self) -> Iterator[Changes]:
        if self._starts_over:
            self._starts_over = False
            yield Changes((), starts_over=True)
        self._respond("changes")
        entries = [
            *self.settings,
            DatabaseEntry(DETAILS_CHANGED, 0, self._version()),
            *(DatabaseEntry(details_key(key), encode(details), 1) for key, details in self.details.copy().items()),
            *(DatabaseEntry(price_key(key), price, 1) for key, price in self.prices_cents.copy().items()),
            *(DatabaseEntry(stock_key(key), held.stock, held.version) for key, held in self.stocks.copy().items()),
        ]
        yield Changes([entry for entry in entries if self._delivered.get(entry.key) != entry])
        self._delivered = {entry.key: entry for entry in entries}

    def details_version(self) -> int:
        self._respond("details version")
        return self._version()

    def price_cents(self, key: str) -> int | None:
        self._respond(f"price {key}")
        return self.prices_cents.get(key)

    def stock(self, key: str) -> Stock | None:
        self._respond(f"stock {key}")
        return self.stocks.get(key)

    def _version(self) -> int:
        if self.details != self._versioned_details:
            self._versioned_details = dict(self.details)
            self._details_version += 1
        return self._details_version

    def _respond(self, what: str) -> None:
        self.reads.append(what)
        if self.failure is not None:
            raise self.failure
