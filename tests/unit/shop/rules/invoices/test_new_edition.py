"""A new edition waits until the release that cannot print it can no longer return."""

import pytest

from bookstore.shop.extensions.order_queue import log_format
from tests.support.bookstore.order_lives import billed
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.order import PaymentMethod
from utils.pb.order_queue_pb2 import EnqueueRequest
from utils.wire.convert import queued_order_to_proto


@pytest.mark.parametrize(("level", "requested", "stored"), [(15, 3, 3), (17, 3, 3), (17, 4, 3), (17, 2, 2)])
async def test_an_order_gets_at_most_the_edition_of_its_level(level: int, requested: int, stored: int) -> None:
    queue = MemoryQueue()
    queue.consensus.apply(log_format.activation(level))
    order = billed(1, PaymentMethod.PREPAYMENT, edition=requested)

    await queue.call("Enqueue", EnqueueRequest(order=queued_order_to_proto(order), fingerprint=bytes(32)))

    assert queue.records[order.order_id].order.terms.edition == stored
