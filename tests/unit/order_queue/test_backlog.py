"""Lists, sums and new orders while many orders are pending or unrecorded."""

import asyncio
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.order_queue.commands import SetLive
from bookstore.shop.rules.orders.order_filter import RecordFilter
from bookstore.shop.rules.orders.order_lists import LISTS
from order_queue.queue_commands import Bounds, Resume
from tests.support.order_queue import words
from tests.support.order_queue.harness import Harness
from tests.support.order_queue.in_memory import NO_BOUNDS
from tests.support.wording import Containing
from utils.pb.fulfilment_pb2 import ListOrdersRequest, ListOrdersResponse
from utils.pb.order_queue_pb2 import ListPendingOrdersRequest
from utils.rpc.errors import ResourceExhausted


def backlog(*, unrecorded: int = 0, pending: int = 0) -> Harness:
    """The number of each order is also its position."""
    queue = Harness(NO_BOUNDS)
    queue.put(*map(words.order, range(1, unrecorded + pending + 1)))
    queue.commit(words.complete(*map(words.approved, range(1, unrecorded + 1))))
    return queue


def numbers(page: ListOrdersResponse) -> list[int]:
    return [words.number_of(record.order_id) for record in page.orders]


def counting_comparisons() -> Any:
    return mock.patch.object(RecordFilter, "includes", autospec=True, side_effect=RecordFilter.includes)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"after": 50}, [51, 52]),
        ({"newest_first": True, "before": 50}, [49, 48]),
        ({"newest_first": True, "status": "pending"}, [100, 99]),
        ({"lists": ["attention"]}, []),
        ({"status": "unpaid"}, []),
        ({"due_before_ms": 1}, []),
    ],
)
async def test_a_list_reads_only_the_pending_orders_of_its_page(fields: dict[str, Any], expected: list[int]) -> None:
    with counting_comparisons() as includes:
        page = await backlog(pending=100).call("ListOrders", ListOrdersRequest(count=2, **fields))
    assert numbers(page) == expected
    assert page.next == (expected[-1] if expected else 0)
    assert includes.call_count <= 3


async def test_a_pending_order_is_on_no_named_list() -> None:
    queue = Harness()
    for order in (words.order(1), words.billed(2)):
        queue.put(replace(order, review_reasons=(words.NO_STOCK,)), delivery=b"sealed")
    for record in queue.records.values():
        assert [name for name, includes in LISTS.items() if includes(record)] == []


@pytest.mark.parametrize("kind", ["pending", "unrecorded"])
async def test_other_tasks_run_during_a_search(kind: str) -> None:
    queue = backlog(**{kind: 300})
    with counting_comparisons() as includes:
        search = asyncio.create_task(queue.call("ListOrders", ListOrdersRequest(id_prefix=words.order_id(300))))
        while not includes.called and not search.done():  # noqa: ASYNC110 it looks at every iteration
            await asyncio.sleep(0)
        assert includes.call_count < 300
        assert numbers(await search) == [300]


async def test_orders_that_are_completed_and_evicted_during_a_list_appear_once() -> None:
    queue = backlog(unrecorded=60, pending=1)

    def archive_all() -> None:
        queue.execute(words.order_id(61))
        queue.archive.records |= queue.records
        queue.evict(61)

    def compare(*_: object) -> bool:
        if includes.call_count == 1:
            asyncio.get_running_loop().call_soon(archive_all)
        return True

    with mock.patch.object(RecordFilter, "includes", side_effect=compare) as includes:
        page = await queue.call("ListOrders", ListOrdersRequest())
    assert queue.machine.remembered_count == 0
    assert numbers(page) == list(range(1, 62))


async def test_new_orders_are_refused_until_a_starving_order_is_handed_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("order_queue.starvation._STARVING_POSITIONS_MIN", 0)
    queue = Harness(Bounds(pending_max=2, unrecorded_max=100))
    await queue.enqueue(1, quantity=1)
    for number in range(2, 6):
        await queue.enqueue(number, quantity=2)
        queue.execute(words.order_id(number))
    with pytest.raises(ResourceExhausted, match="oldest waiting order"):
        await queue.enqueue(6, quantity=2)
    listed = await queue.call("ListPendingOrders", ListPendingOrdersRequest(max_orders=1))
    assert listed.capacity_problem == Containing("refuses new orders", "oldest order")
    # A retry is no new order.
    await queue.enqueue(5, quantity=2)
    assert await queue.poll() == [1]
    await queue.enqueue(6, quantity=2)


async def test_a_stuck_order_neither_starves_between_two_claims_nor_hides_one_that_does(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("order_queue.starvation._STARVING_POSITIONS_MIN", 0)
    queue = Harness(Bounds(pending_max=3, unrecorded_max=100))

    async def sell(numbers: range) -> None:
        for number in numbers:
            await queue.enqueue(number, quantity=2)
            queue.execute(words.order_id(number))

    await queue.enqueue(1)
    assert await queue.poll() == [1]
    await sell(range(2, 12))
    queue.claims.release_all()
    await sell(range(12, 14))
    assert await queue.poll() == [1]
    await queue.enqueue(14)
    with pytest.raises(ResourceExhausted, match="oldest waiting order"):
        await sell(range(15, 25))


async def test_the_positions_that_a_recovery_skips_are_no_starvation() -> None:
    queue = Harness()
    await queue.enqueue(1)
    queue.commit(Resume(100_000, "series", test_below=0))
    await queue.enqueue(2)
    assert await queue.poll() == [1, 2]


async def test_the_latest_completed_orders_are_listed_until_the_shop_is_live() -> None:
    queue = backlog(unrecorded=2, pending=1)
    queue.commit(words.rejection(4))
    request = ListPendingOrdersRequest(max_orders=1, max_completed=2)
    listed = await queue.call("ListPendingOrders", request)
    found = [(words.number_of(order.order_id), order.books, order.approved) for order in listed.completed]
    assert found == [(4, 0, False), (2, 1, True)]
    queue.commit(SetLive(True))
    assert not (await queue.call("ListPendingOrders", request)).completed
