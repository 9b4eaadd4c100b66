"""The queue's polls and background work go on while one order meets a bug, and take that order up after the fix."""

import asyncio
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_executor import refund_queue
from bookstore.shop.extensions.order_queue import replica
from bookstore.shop.extensions.order_queue.bills import refund_servicer
from bookstore.shop.extensions.order_queue.fulfilment.eraser import Eraser
from bookstore.shop.extensions.order_queue.mail.mail_expiry import MailExpiry
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.shop.rules.record.mail import MailState
from order_queue.texts import TextCipher
from tests.support.order_queue import words
from tests.support.order_queue.billing import FIRST, LONG, Queue
from tests.support.order_queue.one_bug import bug_in
from utils.domain.order import PaymentMethod
from utils.observe import bugs
from utils.pb.billing_pb2 import PollBillsRequest
from utils.pb.fulfilment_pb2 import ListOrdersRequest
from utils.pb.outbox_pb2 import PollMailRequest
from utils.rpc.errors import Internal

SECOND = words.order_id(2)
both_faults = pytest.mark.parametrize("returns_none", [False, True])


@pytest.fixture(autouse=True)
def _no_earlier_bugs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bugs, "_last_seen", {})


def is_first_named() -> bool:
    return any(FIRST in problem for problem in bugs.problems())


def with_mail() -> Queue:
    return Queue(*(replace(words.billed(number, PaymentMethod.PREPAYMENT), notify=True) for number in (1, 2)))


@both_faults
@pytest.mark.parametrize(("owner", "name"), [(refund_servicer, "_unfinished"), (refund_queue, "_refund_from_proto")])
async def test_the_other_refunds_are_handed_out(owner: Any, name: str, returns_none: bool) -> None:
    queue = Queue(words.order(1), words.order(2))
    queue.commit(*(words.change(order_id, RefundAll("Lost.", restock=True), 1, "ada") for order_id in (FIRST, SECOND)))
    client = refund_queue.RefundQueueClient(queue)

    async def two_polls(*held: str) -> set[str]:
        polls = [await client.poll_refunds(held, 1, 10) for _ in range(2)]
        return {refund.compensation.order_id for refunds in polls for refund in refunds}

    with bug_in(owner, name, FIRST, returns_none=returns_none):
        assert await two_polls() == {SECOND}
        began = asyncio.get_running_loop().time()
        assert not await two_polls(SECOND)
        assert asyncio.get_running_loop().time() - began >= 10, "the executor does not spin"
    assert is_first_named()
    assert await two_polls(SECOND) == {FIRST}


@both_faults
async def test_the_other_bills_are_handed_out(returns_none: bool) -> None:
    queue = Queue(words.billed(1), words.billed(2))

    async def poll() -> list[str]:
        response = await queue.bills.PollBills(PollBillsRequest(epoch=1, max_tasks=9, wait_ms=99_000), LONG)
        return [task.record.order_id for task in response.tasks]

    with bug_in(replica, "order_record_to_proto", FIRST, returns_none=returns_none):
        assert await poll() == [SECOND]
    assert is_first_named()
    assert FIRST in await poll()


@both_faults
async def test_the_other_email_is_handed_out(returns_none: bool) -> None:
    queue = with_mail()

    async def poll() -> set[str]:
        response = await queue.outbox.PollMail(PollMailRequest(max_mails=9, wait_ms=99_000), LONG)
        return {mail.record.order_id for mail in response.mails}

    with bug_in(replica, "order_record_to_proto", FIRST, returns_none=returns_none):
        assert await poll() == {SECOND}
    assert is_first_named()
    assert FIRST in await poll()


@pytest.mark.parametrize(("owner", "name"), [(MailExpiry, "_waiting"), (TextCipher, "seal_change")])
async def test_the_other_email_expires(owner: Any, name: str) -> None:
    queue = with_mail()
    queue.archive.old_index = queue.consensus.status.last_applied
    with bug_in(owner, name, FIRST):
        await queue.waiting_mail()
    assert [record.mails[0].state for record in queue.records.values()] == [MailState.WAITING, MailState.UNDELIVERABLE]
    assert is_first_named()


async def test_the_other_orders_are_erased() -> None:
    queue = Queue(words.order(1), words.order(2))
    queue.commit(*(words.change(order_id, Ship("list"), 1, "ada") for order_id in (FIRST, SECOND)))
    queue.archive.erasable = mock.AsyncMock(return_value=[FIRST, SECOND])
    with bug_in(TextCipher, "seal_change", FIRST):
        await Eraser(queue.replica).erase_old(after_days=30)
    assert [record.is_erased for record in queue.records.values()] == [False, True]
    assert is_first_named()


@both_faults
async def test_payment_gets_no_outcomes_that_lack_an_order(returns_none: bool) -> None:
    queue = Queue(words.order(1), words.order(2))
    with (
        bug_in(replica, "order_record_to_proto", FIRST, returns_none=returns_none),
        pytest.raises(Internal, match=f"order {queue.record.number} cannot be read"),
    ):
        await queue.call("ListOutcomes", ListOrdersRequest())
