"""The baseline for benchmarks: a plain shop with one Flask process and one PostgreSQL on one machine.

The plain shop serves the bookstore's `POST /checkout`. One transaction decrements the stock, charges the card and
stores the order. Nothing is replicated, so the shop fails with its machine.
"""

import os
import random
import re
import sys
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import psycopg
from flask import Flask, request
from granian import Granian
from granian.constants import Interfaces
from granian.log import LogLevels
from psycopg.types.json import Json
from psycopg_pool import ConnectionPool
from stdnum import luhn

from benchmarks.drive import COPIES
from benchmarks.processes import cpu_ms, running, running_postgres, wait_until
from bookstore.launcher.system import HOST, free_ports, ports_in_use
from utils.catalogue import load_catalogue
from utils.domain.money import SHIPPING_CENTS

_THREADS: Final = 32
_CONNECTIONS: Final = 16
_START_TIMEOUT_S: Final = 60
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
"""


class _Rejected(Exception):
    """Rejects an order and rolls back the order's transaction."""


def create_app() -> Flask:
    """Waits for the PostgreSQL at DATABASE_URL, loads the catalogue into it, and returns the app."""
    app = Flask(__name__)
    pool = ConnectionPool(os.environ["DATABASE_URL"], min_size=_CONNECTIONS, max_size=_CONNECTIONS, open=True)
    with pool.connection(_START_TIMEOUT_S) as connection:
        connection.execute(_SCHEMA)
        rows = [(book.title, book.price_cents, COPIES) for book in load_catalogue()]
        connection.cursor().executemany("INSERT INTO books VALUES (%s, %s, %s)", rows)

    @app.post("/checkout")
    def checkout() -> Mapping[str, Any]:
        order = request.get_json()
        order_id = request.headers.get("Idempotency-Key") or uuid.uuid4().hex
        try:
            _check(order)
            with pool.connection() as connection:
                code = _execute(connection, order_id, order)
        except _Rejected as error:
            return {"orderId": order_id, "status": "Order Rejected", "reasons": [{"message": str(error)}]}
        return {"orderId": order_id, "status": "Order Approved", "confirmationCode": code, "suggestedBooks": []}

    return app


def _check(order: Mapping[str, Any]) -> None:
    """Validates the order. Raises _Rejected if it is invalid."""
    if not order["items"] or not order["termsAndConditionsAccepted"]:
        raise _Rejected("There is nothing to order, or the terms are not accepted.")
    if not all(order["user"][field].strip() for field in ("name", "contact")):
        raise _Rejected("The customer is not known.")
    card = order["creditCard"]
    month, year = map(int, card["expirationDate"].split("/"))
    today = datetime.now(UTC)
    is_expired = (2000 + year, month) < (today.year, today.month)
    if is_expired or not luhn.is_valid(card["number"]) or not re.fullmatch(r"\d{3,4}", card["cvv"]):
        raise _Rejected("The card is not valid.")
    if any(item["quantity"] > _RISKY_COPIES for item in order["items"]):
        raise _Rejected("The order looks like fraud.")


def _execute(connection: psycopg.Connection[Any], order_id: str, order: Mapping[str, Any]) -> str:
    """Returns the confirmation code. Raises _Rejected."""
    known = connection.execute("SELECT confirmation_code FROM orders WHERE order_id = %s", (order_id,)).fetchone()
    if known:
        return str(known[0])
    amount_cents = SHIPPING_CENTS[order["shippingMethod"]]
    # Lock books in title order to avoid deadlocks.
    for item in sorted(order["items"], key=lambda item: str(item["name"])):
        taken = connection.execute(
            "UPDATE books SET stock = stock - %(copies)s WHERE title = %(title)s AND stock >= %(copies)s"
            " RETURNING price_cents",
            {"copies": item["quantity"], "title": item["name"]},
        ).fetchone()
        if taken is None:
            raise _Rejected(f"{item['name']} is sold out.")
        amount_cents += taken[0] * item["quantity"]
    if random.random() > _CARD_SUCCESS_RATE:
        raise _Rejected("The bank has declined the payment.")
    code = f"PAY-{uuid.uuid4().hex[:8].upper()}"
    connection.execute(
        "INSERT INTO orders (order_id, status, items, amount_cents, confirmation_code) VALUES (%s, %s, %s, %s, %s)",
        (order_id, "Order Approved", Json(order["items"]), amount_cents, code),
    )
    return code


@dataclass(frozen=True)
class PlainShop:
    port: int
    # The process ids of the shop and PostgreSQL.
    pids: tuple[int, ...]

    def cpu_ms(self) -> float:
        """Returns the CPU time since the start."""
        return sum(map(cpu_ms, self.pids))


@contextmanager
def running_plain_shop(directory: Path) -> Iterator[PlainShop]:
    [port] = free_ports(("plain",)).values()
    command = (sys.executable, "-m", "benchmarks.plain_shop", str(port))
    with (
        running_postgres(directory) as (url, database),
        running(command, {**os.environ, "DATABASE_URL": url}, directory / "plain.log") as shop,
    ):
        wait_until(lambda: ports_in_use({"plain": port}), (database, shop))
        yield PlainShop(port, (shop.pid, database.pid))


if __name__ == "__main__":
    Granian(
        "benchmarks.plain_shop:create_app",
        factory=True,
        address=HOST,
        port=int(sys.argv[1]),
        interface=Interfaces.WSGI,
        blocking_threads=_THREADS,
        log_level=LogLevels.error,
    ).serve()
