"""Tracking links, corrected addresses and the erasure of free text, in the state machine and the service."""

from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue.change_servicer import OrderChanger
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Ship
from bookstore.shop.rules.changes.mail_changes import FinishMail, ResendMail
from bookstore.shop.rules.changes.money import FinishRefund, RefundAll
from bookstore.shop.rules.changes.personal_data import CorrectAddress, Erase, digest
from bookstore.shop.rules.record.bill import REVIEW, RefundState
from bookstore.shop.rules.record.mail import MailState
from tests.support.order_queue import words
from tests.support.order_queue.billing import ERASE, FIRST, OPENED, PAID, Queue
from utils.domain.order import QueuedOrder, Reason
from utils.raft.errors import OutcomeUnknownError
from utils.rpc.errors import FailedPrecondition, InvalidArgument, Unavailable

LINK = "https://post.example/track?parcel=Lovelace"
REASON = "Ms Lovelace has moved."
REFUND = words.change(FIRST, RefundAll(REASON, restock=True), 1_900_000_000_000, "ada")


class Owner(Queue):
    def __init__(self, order: QueuedOrder | None = None) -> None:
        super().__init__(order or replace(words.order(1), notify=True))

    async def ship(self, link: str = "", packing_list: str = "monday") -> Any:
        return (await self.change_order(FIRST, Ship(packing_list, link))).sent

    async def correct(self, before: bytes, after: bytes) -> bytes:
        return (await self.change_order(FIRST, CorrectAddress(digest(before), after))).delivery

    def send_mail(self) -> None:
        self.commit(
            *(words.change(FIRST, FinishMail(number, MailState.SENT)) for number in range(len(self.record.mails)))
        )


async def test_a_new_tracking_link_keeps_the_mark_and_is_emailed_once() -> None:
    queue = Owner()
    await queue.ship()
    queue.send_mail()
    shipped_index = queue.record.changed_index
    for link in ("https://post.example/typo", LINK, LINK, ""):
        sent = await queue.ship(link, "tuesday")
    assert (sent.packing_list, sent.tracking_url) == ("monday", LINK)
    assert queue.record.changed_index > shipped_index
    assert [mail.state for mail in queue.record.mails if mail.kind == "shipped"] == ["sent", "skipped", "waiting"]


@pytest.mark.parametrize(
    "link",
    [
        "javascript:alert(1)",
        "post.example/1",
        "https://",
        "https://post.example@other.example/",
        "https://post.example/a\nb",
        "https://post.example/\0",
        "https://post.example/" + "1" * 1_000,
    ],
)
async def test_a_tracking_link_must_be_a_web_address(link: str) -> None:
    with pytest.raises(InvalidArgument, match="tracking_url must be an http or https address"):
        await Owner().ship(link)


@pytest.mark.parametrize("number", ["RR123456785GB", "DHL 0034 0434 1610", "99.00.123456.12345678"])
async def test_a_tracking_number_is_accepted_in_place_of_a_link(number: str) -> None:
    assert (await Owner().ship(number)).tracking_url == number


async def test_a_correction_can_be_retried_but_overwrites_no_other() -> None:
    queue = Owner()
    queue.send_mail()
    queue.evict_all()
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    with pytest.raises(Unavailable):
        await queue.correct(b"sealed", b"first")
    assert await queue.correct(b"sealed", b"first") == await queue.correct(b"sealed", b"first") == b"first"
    with pytest.raises(FailedPrecondition):
        await queue.correct(b"sealed", b"second")
    assert [record.delivery for record in queue.machine.first_unrecorded(9)] == [b"first"]


async def test_a_shipped_or_erased_order_gets_no_new_address() -> None:
    queue = Owner()
    await queue.ship()
    with pytest.raises(FailedPrecondition):
        await queue.correct(b"sealed", b"late")
    await OrderChanger(queue.replica).change(FIRST, Erase())
    with pytest.raises(FailedPrecondition):
        await queue.correct(b"", b"late")
    with pytest.raises(FailedPrecondition):
        await queue.ship(LINK)


async def test_erasing_removes_all_free_text_but_keeps_amounts_and_open_warnings() -> None:
    queue = Owner(replace(words.billed(1), review_reasons=(Reason("odd_name", "Lovelace is unusual"),)))
    refund_id = events.refund_id_of(FIRST, "part")
    queue.happen(OPENED, PAID, events.Noticed("seen", "Lovelace called."), events.Release((REVIEW, "seen")))
    await queue.ship(LINK)
    queue.happen(
        events.Refund("part", "ada", "Ms Lovelace complained.", amount_cents=500),
        events.RefundReported(RefundState.FAILED, refund_id, "re_1", 500, "Lovelace closed the card."),
        events.Repaid((refund_id,)),
        events.Noticed("dp_1", "Respond to dp_1 in Stripe."),
    )
    await OrderChanger(queue.replica).change(FIRST, Erase())
    assert b"Lovelace" not in queue.machine.snapshot()
    bill = queue.record.bill
    assert (bill.received_cents, bill.refunded_cents) == (2_999, 500)
    assert [notice.text for notice in bill.open_notices] == ["A refund failed.", "Respond to dp_1 in Stripe."]
    assert {mail.kind for mail in queue.record.mails if mail.state is MailState.WAITING} == {"attention"}


@pytest.mark.parametrize("was_erased", [False, True], ids=["not erased", "erased by an earlier version"])
async def test_the_text_of_an_evicted_order_is_erased_without_entering_the_log(was_erased: bool) -> None:
    queue = Owner(words.order(1))
    refund = (REFUND, words.change(FIRST, FinishRefund("REF-1")))
    queue.commit(*(map(words.released, (*refund, ERASE)) if was_erased else refund))
    queue.evict_all()
    stored, log = queue.archive.records[FIRST], queue.consensus.commands
    assert stored.refund.reason == REASON
    await OrderChanger(queue.replica).change(FIRST, Erase())
    (rewritten,) = queue.machine.first_unrecorded(9)
    assert rewritten.changed_index > stored.changed_index
    assert len(log) == 1
    assert b"Lovelace" not in log[0] + msgspec.msgpack.encode(rewritten)
    assert not (await OrderChanger(queue.replica).change(FIRST, Erase())).is_new


async def test_a_message_of_an_evicted_order_gets_one_copy_although_the_response_is_lost() -> None:
    queue = Owner()
    queue.send_mail()
    queue.evict_all()
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    with pytest.raises(Unavailable):
        await queue.change_order(FIRST, ResendMail(0))
    await queue.change_order(FIRST, ResendMail(0))
    assert list(queue.machine.work.mails()) == [(FIRST, 2)]
    queue.send_mail()
    queue.evict_all()
    mails = (await queue.change_order(FIRST, ResendMail(0))).mails
    assert [(mail.kind, mail.state) for mail in mails] == [
        ("receipt", "sent"),
        ("newOrder", "sent"),
        ("receipt", "sent"),
    ]


async def test_copies_leave_room_for_the_email_about_later_changes() -> None:
    queue = Owner()
    for _ in range(500):
        last = len(queue.record.mails) - 1
        queue.commit(words.change(FIRST, FinishMail(last, MailState.SENT)), words.change(FIRST, ResendMail(last)))
    with pytest.raises(FailedPrecondition, match="too much email"):
        await queue.change_order(FIRST, ResendMail(last))
    await queue.ship()
    assert queue.record.mails[-1].kind == "shipped"
