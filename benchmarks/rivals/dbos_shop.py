"""The checkout as a DBOS workflow of three durable steps. DBOS runs inside the Flask process.

DBOS has two ways to write to a database, and there is an app for each. Its manual recommends the transactions of a
datasource, which run exactly once (https://docs.dbos.dev/python/reference/datasources). Ordinary steps cost less, but
run at least once, so the application must make them idempotent.
"""

import os
from collections.abc import Callable

from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource
from flask import Flask

from benchmarks import store


def with_transactions() -> Flask:
    pool = {"pool_size": store.CONNECTIONS, "max_overflow": 0}
    datasource = SQLAlchemyDatasource.create(os.environ["DATABASE_URL"], engine_kwargs=pool)
    # The statements are correct at the plain shop's isolation level. With the default, SERIALIZABLE, concurrent orders
    # of one book would abort each other.
    transaction = datasource.transaction(isolation_level="READ COMMITTED")

    @transaction
    def reserve(_: str, order: store.Order) -> int:
        return store.take_stock(datasource.sql_session().connection().exec_driver_sql, order)

    @transaction
    def record(order_id: str, order: store.Order, amount_cents: int, code: str) -> None:
        store.record_order(datasource.sql_session().connection().exec_driver_sql, order_id, order, amount_cents, code)

    return _launch(reserve, record)


def with_steps() -> Flask:
    pool = store.connection_pool()

    @DBOS.step()
    def reserve(order_id: str, order: store.Order) -> int:
        with pool.connection() as connection:
            return store.reserve_once(connection.execute, order_id, order)

    @DBOS.step()
    def record(order_id: str, order: store.Order, amount_cents: int, code: str) -> None:
        with pool.connection() as connection:
            store.record_order(connection.execute, order_id, order, amount_cents, code)

    return _launch(reserve, record)


def _launch(reserve: Callable[[str, store.Order], int], record: Callable[[str, store.Order, int, str], None]) -> Flask:
    DBOS(config={"name": "shop", "system_database_url": os.environ["DATABASE_URL"]})
    pay = DBOS.step()(store.charge_card)

    @DBOS.workflow()
    def checkout(order_id: str, order: store.Order) -> str:
        amount_cents = reserve(order_id, order)
        code: str = pay()
        record(order_id, order, amount_cents, code)
        return code

    def place(order_id: str, order: store.Order) -> str:
        with SetWorkflowID(order_id):
            code: str = checkout(order_id, order)
        if not code:
            raise store.Rejected(store.DECLINED)
        return code

    DBOS.launch()
    return store.checkout_app(place)
