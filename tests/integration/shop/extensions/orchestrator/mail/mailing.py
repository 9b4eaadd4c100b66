"""Sends the email of a real queue's outbox."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing

from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.mail.tasks import start_mailer
from bookstore.shop.rules.convert import order_record_from_proto
from tests.support.mail.examples import DELIVERY, SEALER, SHOP, order_of
from tests.support.order_queue.harness import approved
from tests.support.order_queue.queue_cluster import NODE_IDS, TIMEOUT_S, LocalQueue
from tests.support.order_queue.words import fingerprint, order_id
from tests.support.waiting import eventually_async
from utils.domain.order import Customer, PaymentMethod
from utils.domain.order_result import OrderState
from utils.pb import order_queue_pb2 as pb
from utils.rpc.blocking import BlockingRuntime
from utils.settings.schema import ShopSettings
from utils.wire.convert import queued_order_to_proto

# Without an address of its own, the shop writes only to customers.
QUIET_SHOP = replace(SHOP, email="")


@asynccontextmanager
async def mailing(
    queue: LocalQueue, url: str, settings: Callable[[], ShopSettings | None] = lambda: QUIET_SHOP
) -> AsyncIterator[None]:
    with closing(BlockingRuntime()) as runtime:
        started = start_mailer(runtime, [queue.address(node) for node in NODE_IDS], url, SEALER, settings)
        try:
            yield
        finally:
            await asyncio.to_thread(started.close)


async def sell(queue: LocalQueue, number: int, contact: str, *, notify: bool = True, delivery: bytes = b"") -> None:
    order = replace(order_of(PaymentMethod.CARD, order_id(number)), notify=notify)
    sealed = SEALER.seal(delivery or replace(DELIVERY, customer=Customer("Ann", contact)).encoded(), order.order_id)
    request = pb.EnqueueRequest(order=queued_order_to_proto(order), delivery=sealed, fingerprint=fingerprint(number))
    await queue.client.stub.Enqueue(request, timeout=TIMEOUT_S)
    await queue.client.complete(approved(number))
    assert order_record_from_proto(await queue.client.get(number)).state is OrderState.APPROVED


async def outbox_becomes(queue: LocalQueue, number: int, *states: str) -> None:
    async def is_so() -> bool:
        return tuple(mail.state or "waiting" for mail in (await queue.client.get(number)).mails) == states

    await eventually_async(is_so, f"the messages of order {number} are {states}", TIMEOUT_S)
