"""The HTTP client of a chaos run. It records every request with its response or failure."""

import http.client
import json
import threading
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any

from orchestrator.model.problems import OUTCOME_IS_UNKNOWN_AFTER_BUG
from tests.support.chaos.history import Exchange, PaymentMethod, Purchase, Recorder, Route
from tests.support.shop import bank_transfer_body
from utils.api.sample_order import expiration, order_body
from utils.cluster.topology import HOST

SHIPPING_METHODS = {0: "Standard", 499: "Express", 999: "Next-Day"}
COLLECTION = "Collection"


@dataclass(frozen=True)
class _Request:
    method: str
    path: str
    headers: dict[str, str]
    body: str | None = None


class ShopClient:
    """Keeps one connection to the orchestrator per thread, and reconnects to the new port after a full restart."""

    def __init__(
        self, port: int, recorder: Recorder, connect: Callable[[int], http.client.HTTPConnection] | None = None
    ) -> None:
        self._connect = connect or partial(http.client.HTTPConnection, HOST)
        self._port = port
        self._recorder = recorder
        self._kept = threading.local()
        self._connections: list[http.client.HTTPConnection] = []

    def opened(self, port: int) -> None:
        self._port = port

    def closed(self) -> None:
        """Marks the shop as down, so that every request fails until `opened` is called."""
        self._port = 0

    def close(self) -> None:
        """Closes all connections. Call it only after the client threads have finished."""
        for connection in self._connections:
            connection.close()

    def order(self, purchase: Purchase, route: Route, timeout_s: float) -> Exchange:
        """Sends POST /checkout or POST /v2/checkout."""
        headers = {"Content-Type": "application/json", "Idempotency-Key": purchase.key}
        http_request = _Request("POST", route.value.removeprefix("POST "), headers, json.dumps(_body(purchase)))
        return self._exchange(purchase.key, route, http_request, timeout_s)

    def look(self, purchase_key: str, order_id: str, *, wait_s: int, timeout_s: float) -> Exchange:
        """Sends GET /v2/orders/{id}."""
        headers = {"Prefer": f"wait={wait_s}"} if wait_s else {}
        return self._exchange(purchase_key, Route.ORDER, _Request("GET", f"/v2/orders/{order_id}", headers), timeout_s)

    def cancel(self, purchase_key: str, order_id: str, *, timeout_s: float) -> Exchange:
        """Sends POST /v2/orders/{id}/cancel."""
        http_request = _Request("POST", f"/v2/orders/{order_id}/cancel", {})
        return self._exchange(purchase_key, Route.CANCEL, http_request, timeout_s)

    def get(self, path: str, timeout_s: float) -> tuple[int, dict[str, Any]]:
        """Sends a GET that is not recorded. Returns the status and the JSON body, or (0, {}) without a response."""
        return self._send(_Request("GET", path, {}), timeout_s)

    def _exchange(self, key: str, route: Route, http_request: _Request, timeout_s: float) -> Exchange:
        sent_at_s = self._recorder.now_s()
        status, body = self._send(http_request, timeout_s)
        error = body.get("error") or {}
        reasons = body.get("reasons") or error.get("reasons") or ()
        # The checker accepts an unconfirmed order as the result of a fault, but it must not accept a bug.
        has_met_bug = error.get("message") == OUTCOME_IS_UNKNOWN_AFTER_BUG
        exchange = Exchange(
            key=key,
            route=route,
            sent_at_s=sent_at_s,
            answered_at_s=self._recorder.now_s(),
            http_status=status,
            error_code="internal" if has_met_bug else error.get("code", ""),
            order_id=body.get("orderId", ""),
            order_status=body.get("status", ""),
            reason_codes=tuple(reason["code"] for reason in reasons),
            confirmation_code=body.get("confirmationCode", ""),
            amount_cents=body.get("amountCents"),
            bill_state=body.get("bill", {}).get("state", ""),
            bill_url=body.get("bill", {}).get("url", ""),
            has_suggestions=bool(body.get("suggestedBooks")),
        )
        self._recorder.saw(exchange)
        return exchange

    def _send(self, http_request: _Request, timeout_s: float) -> tuple[int, dict[str, Any]]:
        """Returns the response's status and JSON body, or (0, {}) if there is no response."""
        connection = self._connection(timeout_s)
        if connection is None:
            return 0, {}
        try:
            connection.request(http_request.method, http_request.path, http_request.body, http_request.headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read())
        except (OSError, http.client.HTTPException, ValueError):
            connection.close()
            return 0, {}

    def _connection(self, timeout_s: float) -> http.client.HTTPConnection | None:
        port, kept = self._port, getattr(self._kept, "connection", None)
        if not port:
            return None
        if kept is None or kept.port != port:
            if kept is not None:
                kept.close()
            kept = self._kept.connection = self._connect(port)
            self._connections.append(kept)
        assert isinstance(kept, http.client.HTTPConnection)
        kept.timeout = timeout_s
        if kept.sock is not None:
            kept.sock.settimeout(timeout_s)
        return kept


def _body(purchase: Purchase) -> dict[str, Any]:
    items = tuple(purchase.items.items())
    body = bank_transfer_body(*items) if purchase.means is PaymentMethod.BANK_TRANSFER else order_body(*items)
    if purchase.means is PaymentMethod.EXPIRED_CARD:
        body["creditCard"]["expirationDate"] = expiration(years=-2)
    if purchase.means.is_real:
        del body["creditCard"]
        body["paymentMethod"] = purchase.means
    body["user"] = {"name": "Ada Lovelace", "contact": purchase.contact}
    # A live shop would hold the orders of many new contacts at one address.
    body["billingAddress"]["street"] = f"1 {purchase.key} Street"
    collects = purchase.means is PaymentMethod.ON_COLLECTION
    body["shippingMethod"] = COLLECTION if collects else SHIPPING_METHODS[purchase.shipping_cents]
    return body
