"""An order's copies, through the changes that the queue's state machine makes. Each order has 2 Emma and 1 of 1984."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.changes.fulfilment import Ship, Unship
from bookstore.shop.rules.changes.money import FinishRefund
from bookstore.shop.rules.changes.personal_data import Erase
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies, ordered_copies, taken_copies
from tests.support.bookstore.local_queue import NOW_MS, LocalQueue
from tests.support.order_queue import words
from utils.domain.order import PricedItem

ALL, ONE_EMMA, REST = {"Emma": 2, "1984": 1}, {"Emma": 1}, {"Emma": 1, "1984": 1}
ID = words.order_id(1)
SHIP = words.change(ID, Ship("monday"), NOW_MS, "ada")
UNSHIP = words.change(ID, Unship("monday"))


@pytest.fixture
async def queue(tmp_path: Path) -> LocalQueue:
    return LocalQueue(tmp_path)


def copies(queue: LocalQueue) -> tuple[dict[str, int], ...]:
    """Returns the first order's taken, committed and changing copies."""
    record = queue.harness.records[ID]
    # The sum in PostgreSQL relies on this.
    assert not record.ended_index or changing_copies(record) <= committed_copies(record)
    return tuple(dict(rule(record)) for rule in (taken_copies, committed_copies, changing_copies))


def test_copies_are_committed_from_the_approval_until_shipping(queue: LocalQueue) -> None:
    number = queue.order()
    assert copies(queue) == (ALL, ALL, {})
    queue.happens(number, events.Received(2_790))
    assert copies(queue) == (ALL, ALL, {})
    queue.harness.commit(SHIP)
    assert copies(queue) == (ALL, {}, {})
    queue.harness.commit(UNSHIP)
    assert copies(queue) == (ALL, ALL, {})


@pytest.mark.parametrize(("method", "end"), [("prepayment", events.Cancel()), ("stripe", events.Expired("cs_1"))])
def test_a_closed_bill_keeps_its_copies_until_they_are_restocked_and_late_money_takes_none(
    queue: LocalQueue, method: str, end: events.BillEvent
) -> None:
    number = queue.order(method)
    queue.happens(number, end)
    assert copies(queue) == (ALL, ALL, ALL)
    queue.work()
    assert copies(queue) == ({}, {}, {})
    queue.happens(number, events.Received(2_790, queue.bill(number).session_id))
    assert queue.bill(number).refunds
    assert copies(queue) == ({}, {}, {})


def test_a_withdrawn_order_that_is_paid_after_all_keeps_its_copies(queue: LocalQueue) -> None:
    number = queue.order("stripe")
    queue.happens(number, events.Withdraw())
    assert copies(queue) == (ALL, ALL, ALL)
    queue.happens(number, events.Received(2_790, "cs_1"))
    assert copies(queue) == (ALL, ALL, {})


@pytest.mark.parametrize(
    ("is_shipped", "restock", "requested", "done"),
    [
        (False, True, (ALL, ALL, ONE_EMMA), (REST, REST, {})),
        (False, False, (ALL, REST, {}), (ALL, REST, {})),
        (True, True, (ALL, ONE_EMMA, ONE_EMMA), (REST, {}, {})),
        (True, False, (ALL, {}, {}), (ALL, {}, {})),
    ],
)
def test_a_partial_refund_affects_only_its_copies(
    queue: LocalQueue, is_shipped: bool, restock: bool, requested: object, done: object
) -> None:
    number = queue.paid_order()
    if is_shipped:
        queue.harness.commit(SHIP)
    queue.happens(number, events.Refund("one", restock=restock, copies=ONE_EMMA))
    assert copies(queue) == requested
    queue.work()
    assert copies(queue) == done


def test_a_refund_of_the_rest_restocks_only_the_rest(queue: LocalQueue) -> None:
    number = queue.paid_order()
    queue.happens(number, events.Refund("one", copies=ONE_EMMA))
    queue.happens(number, events.Refund(restock=True))
    assert copies(queue) == (ALL, REST, REST)
    queue.work()
    assert copies(queue) == (ONE_EMMA, {}, {})


@pytest.mark.parametrize("is_shipped", [False, True])
@pytest.mark.parametrize(
    ("restock", "requested", "done"), [(True, (ALL, ALL, ALL), ({}, {}, {})), (False, (ALL, {}, {}), (ALL, {}, {}))]
)
def test_a_simulated_refund_covers_the_whole_order(
    queue: LocalQueue, is_shipped: bool, restock: bool, requested: object, done: object
) -> None:
    queue.order("card")
    assert copies(queue) == (ALL, ALL, {})
    if is_shipped:
        queue.harness.commit(SHIP)
    queue.harness.commit(words.request_refund(1, restock=restock))
    assert copies(queue) == requested
    queue.harness.commit(words.change(ID, FinishRefund("R-1")))
    assert copies(queue) == done


def test_a_simulated_order_without_an_address_has_left_the_shop(queue: LocalQueue) -> None:
    queue.harness.commit(words.enqueue(1), words.complete(words.approved(1)))
    assert copies(queue) == ({"Book A": 1}, {}, {})


def test_an_erased_test_order_keeps_its_copies(queue: LocalQueue) -> None:
    queue.order("card")
    queue.harness.commit(commands.SetLive(live=True), words.change(ID, Erase()))
    assert queue.harness.records[ID].is_erased
    assert copies(queue) == (ALL, ALL, {})


def test_a_pending_order_is_changing_and_a_rejected_one_has_no_copies(queue: LocalQueue) -> None:
    queue.harness.put(words.order(1, 3), delivery=b"sealed")
    assert copies(queue) == ({}, {}, {"Book A": 3})
    queue.harness.execute(ID, words.NO_STOCK)
    assert copies(queue) == ({}, {}, {})


def test_an_order_that_failed_verification_has_no_copies(queue: LocalQueue) -> None:
    queue.harness.commit(words.rejection(1))
    assert copies(queue) == ({}, {}, {})


def test_two_items_of_one_book_are_added(queue: LocalQueue) -> None:
    queue.harness.put(replace(words.order(1), items=(PricedItem("Emma", 2, 100), PricedItem("Emma", 3, 100))))
    record = queue.harness.records[ID]
    assert ordered_copies(record) == {"Emma": 5}
