"""The tables and business rules that the plain shop and the rivals share, so that only their engines differ."""

import os
import random
import re
import uuid
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any, Final

import psycopg
from flask import Flask, request
from psycopg.types.json import Json
from psycopg_pool import ConnectionPool
from stdnum import luhn

from benchmarks.drive import APPROVED, COPIES, REJECTED
from utils.catalogue import load_catalogue
from utils.domain.money import SHIPPING_CENTS

CONNECTIONS: Final = 16
DECLINED: Final = "The bank has declined the payment."
_RISKY_COPIES: Final = 100
_CARD_SUCCESS_RATE: Final = 0.95

_SCHEMA: Final = """
CREATE TABLE books (
    title text PRIMARY KEY,
    price_cents bigint NOT NULL,
    stock bigint NOT NULL CHECK (stock >= 0)
);
CREATE TABLE orders (
    order_id text PRIMARY KEY,
    status text NOT NULL,
    items jsonb NOT NULL,
    amount_cents bigint NOT NULL,
    confirmation_code text NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now()
);
CREATE TABLE reservations (
    order_id text PRIMARY KEY,
    amount_cents bigint NOT NULL
);
"""


# The body of `POST /checkout`.
Order = dict[str, Any]
# Runs one SQL statement in the current transaction, and returns its cursor.
Execute = Callable[[str, dict[str, Any]], Any]


class Rejected(Exception):
    """Rejects an order and rolls back the current transaction."""


def create_tables(connection: psycopg.Connection[Any]) -> None:
    connection.execute(_SCHEMA)
    rows = [(book.title, book.price_cents, COPIES) for book in load_catalogue()]
    connection.cursor().executemany("INSERT INTO books VALUES (%s, %s, %s)", rows)


def connection_pool() -> ConnectionPool:
    return ConnectionPool(os.environ["DATABASE_URL"], min_size=CONNECTIONS, max_size=CONNECTIONS, open=True)


def checkout_app(place: Callable[[str, Order], str]) -> Flask:
    """`place` takes an order's id and a valid order. It returns the confirmation code, or raises Rejected."""
    app = Flask(__name__)

    @app.post("/checkout")
    def checkout() -> Mapping[str, Any]:
        order = request.get_json()
        order_id = request.headers.get("Idempotency-Key") or uuid.uuid4().hex
        try:
            _check(order)
            code = place(order_id, order)
        except Rejected as error:
            return {"orderId": order_id, "status": REJECTED, "reasons": [{"message": str(error)}]}
        return {"orderId": order_id, "status": APPROVED, "confirmationCode": code, "suggestedBooks": []}

    return app


def _check(order: Order) -> None:
    """Validates the order. Raises Rejected if it is invalid."""
    if not order["items"] or not order["termsAndConditionsAccepted"]:
        raise Rejected("There is nothing to order, or the terms are not accepted.")
    if not all(order["user"][field].strip() for field in ("name", "contact")):
        raise Rejected("The customer is not known.")
    card = order["creditCard"]
    month, year = map(int, card["expirationDate"].split("/"))
    today = datetime.now(UTC)
    is_expired = (2000 + year, month) < (today.year, today.month)
    if is_expired or not luhn.is_valid(card["number"]) or not re.fullmatch(r"\d{3,4}", card["cvv"]):
        raise Rejected("The card is not valid.")
    if any(item["quantity"] > _RISKY_COPIES for item in order["items"]):
        raise Rejected("The order looks like fraud.")


def take_stock(execute: Execute, order: Order) -> int:
    """Deducts the copies and returns the order's total in cents. Raises Rejected."""
    amount_cents = SHIPPING_CENTS[order["shippingMethod"]]
    for item in _in_lock_order(order):
        taken = execute(
            "UPDATE books SET stock = stock - %(quantity)s WHERE title = %(name)s AND stock >= %(quantity)s"
            " RETURNING price_cents",
            item,
        ).fetchone()
        if taken is None:
            raise Rejected(f"{item['name']} is sold out.")
        amount_cents += taken[0] * item["quantity"]
    return amount_cents


def charge_card() -> str:
    """Simulates the payment gateway. Returns the confirmation code, or "" if the bank declines."""
    return f"PAY-{uuid.uuid4().hex[:8].upper()}" if random.random() < _CARD_SUCCESS_RATE else ""


def record_order(execute: Execute, order_id: str, order: Order, amount_cents: int, code: str) -> None:
    """Stores the order, and returns its copies to the stock if it is unpaid. A repeated call changes nothing."""
    row = {"id": order_id, "status": APPROVED if code else REJECTED, "items": Json(order["items"])}
    inserted = execute(
        "INSERT INTO orders (order_id, status, items, amount_cents, confirmation_code)"
        " VALUES (%(id)s, %(status)s, %(items)s, %(cents)s, %(code)s) ON CONFLICT DO NOTHING",
        row | {"cents": amount_cents, "code": code},
    ).rowcount
    if inserted and not code:
        for item in _in_lock_order(order):
            execute("UPDATE books SET stock = stock + %(quantity)s WHERE title = %(name)s", item)


def reserve_once(execute: Execute, order_id: str, order: Order) -> int:
    """Is `take_stock` for an engine that may run a step again after its transaction has committed."""
    known = execute("SELECT amount_cents FROM reservations WHERE order_id = %(id)s", {"id": order_id}).fetchone()
    if known:
        return int(known[0])
    amount_cents = take_stock(execute, order)
    execute("INSERT INTO reservations VALUES (%(id)s, %(cents)s)", {"id": order_id, "cents": amount_cents})
    return amount_cents


def _in_lock_order(order: Order) -> list[dict[str, Any]]:
    """Locking books in the order of their titles avoids deadlocks."""
    return sorted(order["items"], key=lambda item: str(item["name"]))
