"""Simulates customers. Each customer places an order and retries until it knows the outcome."""

import asyncio
import secrets
from collections import Counter, deque
from collections.abc import Callable
from typing import Any, Final

import httpx2
import msgspec

from lab.timeline import Timeline
from lab.timing import now_ms
from utils.api.sample_order import order_body
from utils.db_client.client import DatabaseClient
from utils.db_client.keys import LAB_EDITION, price_key, stock_key
from utils.domain.lab_orders import LAB_PRICE_CENTS
from utils.runtime.retries import keep_running, repeat
from utils.runtime.tasks import Tasks

# The name under which the timeline has the customers' events.
CUSTOMERS: Final = "customers"
STREAM_INTERVAL_S: Final = 0.2
# The order stream pauses while this many orders are pending.
WAITING_MAX: Final = 40
COPIES: Final = 1_000_000
LATEST_SHOWN: Final = 12
_RETRY_S: Final = 0.3
_RESPONSE_TIMEOUT_S: Final = 30.0
_APPROVED, _REJECTED = "Order Approved", "Order Rejected"
# The payment service always declines _DECLINED_CARD.
_CARD, _DECLINED_CARD = "4242424242424242", "4000000000000002"
_DECLINED_EVERY: Final = 15


class Purchase(msgspec.Struct):
    """A customer's view of an order. `state` is asking (not accepted yet), waiting, approved, rejected or lost."""

    # The purchase's sequence number.
    key: int
    title: str
    copies: int
    began_ms: int
    state: str = "asking"
    order_id: str = ""
    reason: str = ""
    confirmation_code: str = ""
    amount_cents: int = 0
    ended_ms: int = 0
    order_number: str = ""

    @property
    def name(self) -> str:
        return f"{self.order_number} ({self.order_id})" if self.order_number else self.order_id

    @property
    def is_completed(self) -> bool:
        return self.state in ("approved", "rejected")


class Customers:
    """Orders only titles that the lab creates, so that real orders do not affect the lab's checks.

    Calls `on_change` when the summary changes. Notes each "response" to a checkout and each "outcome" on the timeline.
    """

    def __init__(
        self, orchestrator_url: str, database: DatabaseClient, on_change: Callable[[], None], timeline: Timeline
    ) -> None:
        # Purchases whose outcome is not known yet.
        self.open: list[Purchase] = []
        # Completed purchases whose charge has not been checked yet. `Promises` removes each purchase after checking it.
        self.unchecked: list[Purchase] = []
        # Maps each title to the number of copies in approved orders.
        self.sold: Counter[str] = Counter()
        # Maps each title to its initial stock.
        self.stocked: dict[str, int] = {}
        self.count = 0
        self.longest_gap_ms = 0
        # The prefix of all titles that this lab session creates.
        self.edition = f"{LAB_EDITION} {secrets.token_hex(2)}"
        self._database = database
        self._on_change = on_change
        self._timeline = timeline
        self._shop = httpx2.AsyncClient(base_url=orchestrator_url, trust_env=False, timeout=_RESPONSE_TIMEOUT_S)
        self._tasks = Tasks()
        self._stream: asyncio.Task[None] | None = None
        self._stocking = asyncio.Lock()
        self._last_completion_ms = 0
        self._outcomes: Counter[str] = Counter()
        self._latest: deque[Purchase] = deque(maxlen=LATEST_SHOWN)

    async def order(self, copies: int = 1, card: str = _CARD) -> Purchase:
        """Starts an order, and returns without waiting for its outcome."""
        return self._begin(await self._stock(self.edition, COPIES), copies, card)

    async def contest(self) -> tuple[Purchase, Purchase]:
        """Two customers order the last copy of a book."""
        title = await self._stock(f"{self.edition}, last copy {len(self.stocked)}", 1)
        return self._begin(title, 1, _CARD), self._begin(title, 1, _CARD)

    def stream(self) -> None:
        """Places orders continuously until `stop_stream` is called."""
        if self._stream is None:
            self._stream = self._tasks.start(
                keep_running(repeat, "place orders", self._order_if_room, every_s=STREAM_INTERVAL_S)
            )
            self._on_change()

    def stop_stream(self) -> None:
        """Stops placing new orders. Orders in flight continue."""
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None
        self._on_change()

    async def close(self) -> None:
        self.stop_stream()
        await self._tasks.close()
        await self._shop.aclose()

    def summary(self) -> dict[str, Any]:
        return {
            "approved": self._outcomes["approved"],
            "rejected": self._outcomes["rejected"],
            "waiting": len(self.open),
            "longestGapMs": self.longest_gap_ms,
            "isStreaming": self._stream is not None,
            "latest": list(reversed(self._latest)),
        }

    async def _stock(self, title: str, copies: int) -> str:
        async with self._stocking:
            if title not in self.stocked:
                await self._database.write(price_key(title), LAB_PRICE_CENTS, timeout_s=10)
                await self._database.write(stock_key(title), copies, timeout_s=10)
                self.stocked[title] = copies
        return title

    async def _order_if_room(self) -> None:
        if len(self.open) < WAITING_MAX:
            is_declined = self.count % _DECLINED_EVERY == _DECLINED_EVERY - 1
            await self.order(secrets.choice((1, 1, 2, 3)), _DECLINED_CARD if is_declined else _CARD)

    def _begin(self, title: str, copies: int, card: str) -> Purchase:
        if not self.open:
            self._last_completion_ms = now_ms()
        self.count += 1
        purchase = Purchase(self.count, title, copies, now_ms())
        self.open.append(purchase)
        self._latest.append(purchase)
        self._tasks.start(self._buy(purchase, card))
        self._on_change()
        return purchase

    async def _buy(self, purchase: Purchase, card: str) -> None:
        # A stream of orders would spend a day's quota of the user's Google key in two minutes.
        body = order_body((purchase.title, purchase.copies), simulatedCustomer=True)
        body["creditCard"]["number"] = card
        headers = {"Idempotency-Key": secrets.token_hex(16)}
        while purchase.state == "asking":
            began_ms = now_ms()
            reply = await self._request("POST", "/v2/checkout", headers=headers, json=body)
            if reply:
                fields = {"status": reply["httpStatus"], "order_id": reply.get("orderId", "")}
                self._note("response", purchase, waited_ms=now_ms() - began_ms, **fields)
            await self._update(purchase, reply)
        while not purchase.is_completed:
            reply = await self._request("GET", f"/v2/orders/{purchase.order_id}", headers={"Prefer": "wait=10"})
            await self._update(purchase, reply)
        self._note("outcome", purchase, order_id=purchase.order_id, state=purchase.state)

    def _note(self, what: str, purchase: Purchase, **fields: object) -> None:
        self._timeline.note(CUSTOMERS, what, purchase=purchase.key, **fields)

    async def _request(self, method: str, path: str, **request: Any) -> dict[str, Any]:
        """Returns the JSON response, or {} if there was none."""
        try:
            response = await self._shop.request(method, path, **request)
            return dict(response.json(), httpStatus=response.status_code)
        except (httpx2.HTTPError, ValueError):
            return {}

    async def _update(self, purchase: Purchase, reply: dict[str, Any]) -> None:
        """Returns after a pause if the request failed and should be retried."""
        if not reply or reply["httpStatus"] >= 500:
            await asyncio.sleep(_RETRY_S)
            return
        error = reply.get("error", {})
        purchase.order_id = reply.get("orderId", purchase.order_id)
        purchase.order_number = reply.get("orderNumber", purchase.order_number)
        purchase.amount_cents = reply.get("amountCents") or 0
        purchase.confirmation_code = reply.get("confirmationCode", "")
        reasons = reply.get("reasons") or error.get("reasons") or [error]
        if reply.get("status") == _APPROVED:
            purchase.state = "approved"
        elif reply.get("status") == _REJECTED or (purchase.state == "asking" and error):
            purchase.state = "rejected"
            purchase.reason = reasons[0].get("message", "")
        elif reply["httpStatus"] == httpx2.codes.NOT_FOUND:
            purchase.state = "lost"
        else:
            purchase.state = "waiting"
        if purchase.is_completed:
            purchase.ended_ms = now_ms()
            self.longest_gap_ms = max(self.longest_gap_ms, purchase.ended_ms - self._last_completion_ms)
            self._last_completion_ms = purchase.ended_ms
            self._outcomes[purchase.state] += 1
            if purchase.state == "approved":
                self.sold[purchase.title] += purchase.copies
            self.open.remove(purchase)
            self.unchecked.append(purchase)
        self._on_change()
