"""The baseline for benchmarks: a plain shop with one Flask process and one PostgreSQL on one machine.

The plain shop serves the bookstore's `POST /checkout`. One transaction decrements the stock, charges the card and
stores the order. Nothing is replicated, so the shop fails with its machine.
"""

from flask import Flask

from benchmarks import store


def create_app() -> Flask:
    pool = store.connection_pool()

    def place(order_id: str, order: store.Order) -> str:
        with pool.connection() as connection:
            query = "SELECT confirmation_code FROM orders WHERE order_id = %s"
            if known := connection.execute(query, (order_id,)).fetchone():
                return str(known[0])
            amount_cents = store.take_stock(connection.execute, order)
            if not (code := store.charge_card()):
                raise store.Rejected(store.DECLINED)
            store.record_order(connection.execute, order_id, order, amount_cents, code)
        return code

    return store.checkout_app(place)
