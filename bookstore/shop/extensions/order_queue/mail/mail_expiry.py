"""Finds the email that has waited too long. It would keep its order in memory, and surprise the customer one day.

A message has no time of its own, but it is never newer than its order's latest change.
"""

import asyncio
from typing import Final

from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.mail.mail_status import Job
from bookstore.shop.rules.record.mail import MailState
from order_queue.records.record_store import STORE_ERRORS, RecordStore
from order_queue.wakeups import loop_time
from utils.identity.permissions import ORDER_QUEUE
from utils.observe.logging import get_logger
from utils.rpc.skipped_orders import SkippedOrders

log = get_logger()

WAIT_S_MAX: Final = 7 * 86_400.0
# After an outage of the mail server, every order may have waiting email. Other tasks run after this many.
_BATCH: Final = 100


class MailExpiry:
    def __init__(self, machine: ShopMachine, store: RecordStore | None) -> None:
        self._machine = machine
        self._store = store
        # When this node first saw each change that has waiting email, by the change's log index.
        self._seen_at: dict[int, float] = {}

    async def expired(self) -> list[Job]:
        """Returns the waiting messages of the orders that have not changed for WAIT_S_MAX.

        PostgreSQL's times survive a restart, but date a change only if a later order exists. This node's clock covers
        the rest.
        """
        old_index = await self._old_index() if self._machine.work.next_mails else 0
        now = loop_time()
        seen_at: dict[int, float] = {}
        found: list[Job] = []
        skipped = SkippedOrders(ORDER_QUEUE)
        for count, order_id in enumerate(list(self._machine.work.next_mails), 1):
            if order_id in self._machine.work.next_mails:
                index = self._machine.changed_index(order_id)
                seen_at[index] = self._seen_at.get(index, now)
                if index <= old_index or now - seen_at[index] >= WAIT_S_MAX:
                    with skipped.on_bug(order_id):
                        found += self._waiting(order_id)
            if count % _BATCH == 0:
                await asyncio.sleep(0)
        self._seen_at = seen_at
        return found

    def _waiting(self, order_id: str) -> list[Job]:
        record = self._machine.record(order_id)
        assert record is not None, "an order with waiting email is not evicted"
        return [(order_id, number) for number, mail in enumerate(record.mails) if mail.state is MailState.WAITING]

    async def _old_index(self) -> int:
        try:
            return await self._store.recorded_before(WAIT_S_MAX) if self._store else 0
        except STORE_ERRORS as error:
            log.info("could not read the age of waiting email", error=str(error))
            return 0
