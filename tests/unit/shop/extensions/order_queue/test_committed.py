"""The sums and lists of committed copies in a queue without PostgreSQL."""

import pytest
from msgspec.structs import replace

from tests.support.order_queue import words
from tests.support.order_queue.in_memory import MemoryQueue
from utils.domain.order import PricedItem
from utils.pb import fulfilment_pb2 as pb
from utils.rpc.errors import InvalidArgument


@pytest.fixture
async def queue() -> MemoryQueue:
    """Order 1 waits for shipping, 2 for its restocking, 3 is rejected, and 4 is pending."""
    queue = MemoryQueue()
    baskets = ({"Emma": 2, "Dune": 1}, {"Emma": 3}, {"Emma": 1, "Ulysses": 1}, {"Dune": 4, "Walden": 5})
    for number, basket in enumerate(baskets, 1):
        items = tuple(PricedItem(key, count, 100) for key, count in basket.items())
        queue.put(replace(words.order(number), items=items), delivery=b"sealed")
    queue.commit(words.complete(words.approved(1), words.approved(2), words.rejected(3)), words.request_refund(2))
    return queue


async def sums(queue: MemoryQueue, *keys: str) -> list[tuple[str, int, int]]:
    response = await queue.call("SumCommitted", pb.SumCommittedRequest(book_keys=keys))
    return [(book.book_key, book.committed, book.changing) for book in response.books]


async def test_copies_are_summed_for_all_books_or_for_the_given_ones(queue: MemoryQueue) -> None:
    assert await sums(queue) == [("Dune", 1, 4), ("Emma", 5, 3), ("Walden", 0, 5)]
    assert await sums(queue, "Emma", "Emma", "Ulysses", "dune") == [("Emma", 5, 3)]


@pytest.mark.parametrize(
    ("book_key", "is_committed", "expected"),
    [("Emma", False, [1, 2, 3]), ("Emm", False, []), ("", True, [1, 2]), ("Dune", True, [1])],
)
async def test_orders_are_listed_by_book_and_by_committed_copies(
    queue: MemoryQueue, book_key: str, is_committed: bool, expected: list[int]
) -> None:
    page = await queue.call("ListOrders", pb.ListOrdersRequest(book_key=book_key, has_committed_copies=is_committed))
    assert [words.number_of(record.order_id) for record in page.orders] == expected


@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("SumCommitted", pb.SumCommittedRequest(book_keys=["a\0"])),
        ("SumCommitted", pb.SumCommittedRequest(book_keys=["a" * 501])),
        ("SumCommitted", pb.SumCommittedRequest(book_keys=["a"] * 1_001)),
        ("SumCommitted", pb.SumCommittedRequest(after_key="\0")),
        ("ListOrders", pb.ListOrdersRequest(book_key="\0")),
    ],
)
async def test_impossible_keys_are_refused(queue: MemoryQueue, method: str, message: object) -> None:
    with pytest.raises(InvalidArgument, match="at most"):
        await queue.call(method, message)
