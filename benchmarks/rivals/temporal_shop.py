"""The checkout on Temporal: a Flask app that starts workflows and, when this module is run, the worker.

As the SDK's README advises, the activities are synchronous and have a thread for each of the worker's slots, and the
workflow's module imports nothing that the sandbox would have to reload.
"""

import asyncio
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from flask import Flask
from temporalio import activity
from temporalio.client import Client, WorkflowFailureError
from temporalio.common import WorkflowIDReusePolicy
from temporalio.exceptions import ApplicationError, WorkflowAlreadyStartedError
from temporalio.worker import Worker

from benchmarks import store
from benchmarks.rivals.temporal_workflow import Checkout

_TASK_QUEUE: Final = "checkout"
# The worker's default number of concurrent activities.
_ACTIVITY_THREADS: Final = 100


def create_app() -> Flask:
    # A client belongs to one event loop, so all request threads share this loop.
    loop = asyncio.new_event_loop()
    client = loop.run_until_complete(Client.connect(os.environ["TEMPORAL_ADDRESS"]))
    threading.Thread(target=loop.run_forever, daemon=True).start()

    async def execute(order_id: str, order: store.Order) -> str:
        try:
            handle = await client.start_workflow(
                Checkout.run,
                args=[order_id, order],
                id=order_id,
                task_queue=_TASK_QUEUE,
                id_reuse_policy=WorkflowIDReusePolicy.REJECT_DUPLICATE,
            )
        except WorkflowAlreadyStartedError:
            handle = client.get_workflow_handle(order_id)
        return str(await handle.result())

    def place(order_id: str, order: store.Order) -> str:
        try:
            code = asyncio.run_coroutine_threadsafe(execute(order_id, order), loop).result()
        except WorkflowFailureError as error:
            # Only a rejection is not retried. It is the cause of the activity's failure.
            raise store.Rejected(error.cause.cause.message) from error
        if not code:
            raise store.Rejected(store.DECLINED)
        return code

    return store.checkout_app(place)


async def _work() -> None:
    pool = store.connection_pool()

    @activity.defn
    def reserve(order_id: str, order: store.Order) -> int:
        try:
            with pool.connection() as connection:
                return store.reserve_once(connection.execute, order_id, order)
        except store.Rejected as error:
            raise ApplicationError(str(error), non_retryable=True) from None

    @activity.defn
    def pay() -> str:
        return store.charge_card()

    @activity.defn
    def record(order_id: str, order: store.Order, amount_cents: int, code: str) -> None:
        with pool.connection() as connection:
            store.record_order(connection.execute, order_id, order, amount_cents, code)

    await Worker(
        await Client.connect(os.environ["TEMPORAL_ADDRESS"]),
        task_queue=_TASK_QUEUE,
        workflows=[Checkout],
        activities=[reserve, pay, record],
        activity_executor=ThreadPoolExecutor(_ACTIVITY_THREADS),
    ).run()


if __name__ == "__main__":
    asyncio.run(_work())
