"""The sender named in a Bully message must match the caller's certificate. A node that is stopping sends nothing."""

import asyncio

import pytest

from order_executor.bully.core import Kind, Message
from order_executor.bully.wire import BullyServicer, Messenger
from utils.identity.spiffe import Identity
from utils.pb import bully_pb2 as pb
from utils.rpc.dispatch import CallContext
from utils.rpc.errors import PermissionDenied

PEERS = {f"order_executor_{number}": f"h{number}:1" for number in (1, 2, 3)}
LEADS = pb.BullyMessage(sender="order_executor_3", kind=pb.BullyMessage.KIND_COORDINATOR, epoch=7)


@pytest.fixture
def received() -> list[Message]:
    return []


@pytest.fixture
def servicer(received: list[Message]) -> BullyServicer:
    return BullyServicer("order_executor_1", PEERS, lambda message, _epoch: received.append(message))


async def test_a_message_whose_sender_matches_the_certificate_is_accepted(
    servicer: BullyServicer, received: list[Message]
) -> None:
    await servicer.Tell(LEADS, CallContext(0, Identity("order_executor", "order_executor_3")))
    assert received == [Message("order_executor_3", "order_executor_1", Kind.COORDINATOR, leads=False)]


async def test_a_message_that_names_another_sender_is_refused(servicer: BullyServicer, received: list[Message]) -> None:
    with pytest.raises(PermissionDenied, match="order_executor_2 cannot speak for 'order_executor_3'"):
        await servicer.Tell(LEADS, CallContext(0, Identity("order_executor", "order_executor_2")))
    assert received == []


async def test_without_tls_the_named_sender_is_trusted(servicer: BullyServicer, received: list[Message]) -> None:
    await servicer.Tell(LEADS, CallContext(0))
    assert len(received) == 1


async def test_a_stopping_node_does_not_try_to_reply() -> None:
    """A stopping node has closed its channels, so an attempt to reply would log a traceback."""
    messenger = Messenger("order_executor_1", PEERS, timeout_s=1)
    await messenger.close()
    before = asyncio.all_tasks()
    messenger.send(Message("order_executor_1", "order_executor_2", Kind.PONG), 7)
    assert asyncio.all_tasks() == before
