"""The clients' log of requests and responses, from which a chaos run derives all its expectations."""

import enum
import threading
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

PENDING = "PENDING"
APPROVED = "Order Approved"
REJECTED = "Order Rejected"
OUTCOMES = (APPROVED, REJECTED)
REFUNDED = "Refunded"


class PaymentMethod(enum.StrEnum):
    """The payment method.

    Chaos runs turn off random declines. If the books are in stock, the payment method alone decides whether the order
    is approved.
    """

    CARD = "card"
    # Every bank transfer is declined.
    BANK_TRANSFER = "bank_transfer"
    # Transaction verification rejects an expired card.
    EXPIRED_CARD = "expired_card"
    # The methods of a live shop. Each value is the request's `paymentMethod`.
    STRIPE = "stripe"
    PREPAYMENT = "prepayment"
    ON_COLLECTION = "onCollection"

    @property
    def is_real(self) -> bool:
        return self in (PaymentMethod.STRIPE, PaymentMethod.PREPAYMENT, PaymentMethod.ON_COLLECTION)


class Route(enum.StrEnum):
    CHECKOUT = "POST /checkout"
    CHECKOUT_V2 = "POST /v2/checkout"
    ORDER = "GET /v2/orders"
    CANCEL = "POST /v2/orders/cancel"


class Purchase(msgspec.Struct, frozen=True):
    """An order that a client wants to place. All requests with its idempotency key have the same body."""

    key: str
    items: dict[str, int]
    means: PaymentMethod
    shipping_cents: int
    amount_cents: int

    @property
    def contact(self) -> str:
        """Each purchase has its own customer, so that fraud detection rejects nobody for ordering too often."""
        return f"{self.key}@example.com"


class Exchange(msgspec.Struct, frozen=True):
    """One request and its response. Times are in seconds since the start of the run."""

    key: str
    route: Route
    sent_at_s: float
    answered_at_s: float
    # 0 means no response: the connection was refused or broken, or the client timed out.
    http_status: int = 0
    error_code: str = ""
    order_id: str = ""
    # PENDING, "Order Approved" or "Order Rejected". An error response has an empty status.
    order_status: str = ""
    reason_codes: tuple[str, ...] = ()
    confirmation_code: str = ""
    amount_cents: int | None = None
    bill_state: str = ""
    bill_url: str = ""
    has_suggestions: bool = False

    @property
    def accepted(self) -> bool:
        """Whether the response confirms that the order is stored."""
        return bool(self.order_status) or self.error_code in ("order_pending", "order_rejected")

    @property
    def end(self) -> str:
        """The order's outcome according to this response, or "" if it reports none."""
        if self.error_code == "order_rejected":
            return REJECTED
        return self.order_status if self.order_status in OUTCOMES else ""

    @property
    def withholds_code(self) -> bool:
        """An order with a bill shows its confirmation code only once it is paid."""
        return bool(self.bill_state) and not self.confirmation_code

    @property
    def nothing_ordered(self) -> bool:
        """Whether the response guarantees that this request placed no order."""
        return self.error_code in ("unavailable", "queue_full", "body_too_slow")


class Refund(msgspec.Struct):
    """The operator's request to refund an approved order, with the refund codes that the shop returned."""

    restock: bool
    codes: list[str] = []


class Disturbance(msgspec.Struct, frozen=True):
    """An injected fault. The fault's phase is the time from its start until the next fault starts."""

    what: str
    # Whether the fault affects only a single node of one cluster.
    one_node: bool
    from_s: float
    until_s: float


class History(msgspec.Struct):
    """The log of one run. `initial_stock` is the number of copies of each title at the start."""

    initial_stock: dict[str, int]
    purchases: dict[str, Purchase] = {}
    exchanges: list[Exchange] = []
    disturbances: list[Disturbance] = []
    # The requested refunds, keyed by order id.
    refunds: dict[str, Refund] = {}
    # The time at which the last fault was over and all processes were running again.
    healed_at_s: float = 0.0

    def order_ids(self) -> set[str]:
        return {exchange.order_id for exchange in self.exchanges if exchange.order_id}

    def save(self, path: Path) -> None:
        path.write_bytes(msgspec.json.encode(self))


class Recorder:
    """Appends to a History. Thread-safe."""

    def __init__(self, initial_stock: dict[str, int], clock: Callable[[], float] = time.monotonic) -> None:
        self.history = History(initial_stock)
        self._clock = clock
        self._began_at = clock()
        self._guard = threading.Lock()
        self._saw_more = threading.Condition(self._guard)

    def now_s(self) -> float:
        """Returns the seconds since the start of the run."""
        return self._clock() - self._began_at

    def began(self, purchase: Purchase) -> None:
        with self._guard:
            assert purchase.key not in self.history.purchases
            self.history.purchases[purchase.key] = purchase

    def saw(self, exchange: Exchange) -> None:
        with self._guard:
            self.history.exchanges.append(exchange)
            self._saw_more.notify_all()

    def refund_requested(self, order_id: str, *, restock: bool) -> None:
        with self._guard:
            self.history.refunds[order_id] = Refund(restock)

    def refund_confirmed(self, order_id: str, code: str) -> None:
        with self._guard:
            self.history.refunds[order_id].codes.append(code)

    def disturbed(self, disturbance: Disturbance) -> None:
        with self._guard:
            self.history.disturbances.append(disturbance)

    def counts(self) -> tuple[int, int]:
        """Returns how many purchases and how many exchanges have been recorded so far."""
        with self._guard:
            return len(self.history.purchases), len(self.history.exchanges)

    def wait_for_outcomes(self, count: int, timeout_s: float) -> bool:
        """Waits until `count` new purchases have completed. Returns False on timeout.

        Purchases that started before this call do not count.
        """
        with self._guard:
            old = set(self.history.purchases)
            looked_at = len(self.history.exchanges)
            ended: set[str] = set()

            def enough() -> bool:
                nonlocal looked_at
                ended.update(
                    exchange.key
                    for exchange in self.history.exchanges[looked_at:]
                    if exchange.end and exchange.key not in old
                )
                looked_at = len(self.history.exchanges)
                return len(ended) >= count

            return self._saw_more.wait_for(enough, timeout_s)

    def seen_since(self, index: int) -> list[Exchange]:
        with self._guard:
            return self.history.exchanges[index:]
