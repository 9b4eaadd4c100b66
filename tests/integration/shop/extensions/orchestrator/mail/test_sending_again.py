"""The owner repairs an undeliverable email, through the shop library, a real queue and a real SMTP server."""

import asyncio
from pathlib import Path

import pytest

from bookstore.shop.connection import Shop
from bookstore.shop.customers import CustomerData
from bookstore.shop.extensions.orchestrator.mail.message import message_id
from bookstore.shop.fulfilment import delivery
from bookstore.shop.sales import emails
from tests.integration.shop.extensions.orchestrator.mail.mailing import mailing, outbox_becomes, sell
from tests.support.mail_server import MailServer
from tests.support.order_queue.queue_cluster import NODE_IDS, local_queue
from tests.support.order_queue.words import order_id


def repair(addresses: list[str]) -> None:
    with Shop(queue_nodes=addresses, customers=CustomerData("a key for the tests of email")) as shop:
        delivery.correct_contact(shop, order_id(1), "ann@example.org", operator="olga")
        emails.send_again(shop, order_id(1), 1, operator="olga", settings=None)


@pytest.mark.parametrize("typed", ["anm@example.org", "ann@example.co,uk"], ids=["refused", "invalid"])
async def test_the_copy_reaches_the_corrected_address_with_a_new_message_id(tmp_path: Path, typed: str) -> None:
    with MailServer() as server:
        server.refusals["anm@example.org"] = "550 5.1.1 No such user"
        async with local_queue(tmp_path) as queue, mailing(queue, server.url):
            await sell(queue, 1, typed)
            await outbox_becomes(queue, 1, "undeliverable", "skipped")
            await asyncio.to_thread(repair, [queue.address(node) for node in NODE_IDS])
            await outbox_becomes(queue, 1, "undeliverable", "skipped", "sent")
    received = [(mail.message_id, *mail.recipients) for mail in server.messages]
    assert received == [(message_id(order_id(1), 2), "ann@example.org")]
