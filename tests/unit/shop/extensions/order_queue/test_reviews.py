"""The fraud review of an order with a bill, in the queue's state machine."""

import pytest
from msgspec.structs import replace

from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.bill import REVIEW
from bookstore.shop.rules.record.order_states import HoldReason
from tests.support.order_queue import words
from tests.support.order_queue.billing import OPENED, PAID, SHIP, Queue
from utils.domain.order import Reason

REASONS = (Reason("random_name", "the name looks random", "/user/name"),)
FLAGGED = replace(words.billed(1), review_reasons=REASONS)


async def test_a_flagged_order_is_shipped_only_after_the_owner_releases_it() -> None:
    queue = Queue(FLAGGED)
    queue.happen(OPENED, PAID)
    assert not queue.accepts(SHIP)
    released = await queue.change(events.Release((REVIEW,)))
    assert released.order.review_reasons == REASONS
    assert queue.accepts(SHIP)


async def test_a_simulated_payment_is_never_held() -> None:
    assert Queue(replace(words.order(1), review_reasons=REASONS)).accepts(SHIP)


async def test_the_owner_gets_no_email_about_a_flagged_order_that_is_never_paid() -> None:
    queue = Queue(FLAGGED)
    queue.happen(OPENED)
    assert queue.record.mails == ()
    queue.happen(PAID, events.Noticed("dp_1", "Disputed."))
    assert [mail.kind for mail in queue.record.mails] == ["receipt", "newOrder", "attention"]


@pytest.mark.parametrize(
    ("happened", "is_held"),
    [
        ((events.Cancel(),), False),
        ((events.Expired("cs_1"),), False),
        ((events.Withdraw(), events.Expired("cs_1")), False),
        ((PAID, events.Refund()), False),
        ((PAID, events.Refund("one", copies={"Book A": 1})), True),
        ((events.Withdraw(), PAID), True),
    ],
)
async def test_the_review_ends_only_if_the_order_can_never_be_shipped(
    happened: tuple[events.BillEvent, ...], is_held: bool
) -> None:
    queue = Queue(FLAGGED)
    queue.happen(OPENED, *happened)
    assert queue.record.has_hold(HoldReason.REVIEW) == is_held
    assert not queue.accepts(SHIP)
