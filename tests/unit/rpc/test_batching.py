"""Items that are submitted together share a call, and no item waits long for its batch to fill."""

import asyncio
from collections.abc import Sequence

import pytest

from tests.support.waiting import eventually_async
from utils.rpc.batching import CALLS_MAX, ITEMS_MAX, Batcher
from utils.rpc.errors import DeadlineExceeded, InvalidArgument, NotLeader, ResourceExhausted, Unavailable


class Peer:
    """A fake peer that doubles numbers.

    A call that contains an item in `slow` blocks until `released` is set. A call that contains an item in `errors`
    fails.
    """

    def __init__(self) -> None:
        self.batches: list[list[int]] = []
        self.slow: set[int] = set()
        self.released = asyncio.Event()
        self.errors: dict[int, Exception] = {}
        self.size_max = ITEMS_MAX

    async def send(self, items: Sequence[int]) -> list[int]:
        self.batches.append(list(items))
        await asyncio.sleep(0.001)
        if len(items) > self.size_max:
            raise InvalidArgument("too large")
        if self.slow & set(items):
            await self.released.wait()
        for item in items:
            if item in self.errors:
                raise self.errors[item]
        return [2 * item for item in items]


async def submit(batcher: Batcher[int, int], items: Sequence[int]) -> list[int | BaseException]:
    return await asyncio.gather(*(batcher.submit(item) for item in items), return_exceptions=True)


async def test_items_from_one_event_loop_iteration_share_a_call() -> None:
    peer = Peer()
    assert await submit(Batcher(peer.send), range(10)) == [2 * item for item in range(10)]
    assert peer.batches == [list(range(10))]


async def test_calls_are_bounded_in_size_and_number() -> None:
    peer = Peer()
    everything = list(range(ITEMS_MAX * (CALLS_MAX + 4)))
    peer.slow = set(everything)
    batcher = Batcher(peer.send)
    results = asyncio.create_task(submit(batcher, everything))
    await eventually_async(lambda: len(peer.batches) == CALLS_MAX, "all calls that may run, run")
    await asyncio.sleep(0.1)
    assert len(peer.batches) == CALLS_MAX
    peer.released.set()
    assert await results == [2 * item for item in everything]
    assert max(len(batch) for batch in peer.batches) == ITEMS_MAX


async def test_items_accumulate_while_a_call_is_in_flight() -> None:
    peer = Peer()
    peer.slow = {0}
    batcher = Batcher(peer.send)
    first = batcher.submit(0)
    await eventually_async(lambda: len(peer.batches) == 1, "the first call is under way")
    others = [batcher.submit(item) for item in range(1, 6)]
    peer.released.set()
    assert await asyncio.gather(first, *others) == [0, 2, 4, 6, 8, 10]
    assert peer.batches == [[0], [1, 2, 3, 4, 5]]


async def test_an_invalid_item_fails_alone() -> None:
    peer = Peer()
    peer.errors = {2: InvalidArgument("not this one")}
    results = await submit(Batcher(peer.send), range(4))
    assert [result for result in results if not isinstance(result, BaseException)] == [0, 2, 6]
    assert isinstance(results[2], InvalidArgument)


async def test_a_batch_that_is_too_large_is_sent_item_by_item() -> None:
    peer = Peer()
    peer.size_max = 1
    assert await submit(Batcher(peer.send), range(4)) == [0, 2, 4, 6]


@pytest.mark.parametrize(
    "error",
    [Unavailable("away"), ResourceExhausted("full"), DeadlineExceeded("who knows"), NotLeader("a replica")],
)
async def test_a_peer_error_is_not_retried_item_by_item(error: Exception) -> None:
    peer = Peer()
    peer.errors = {2: error}
    results = await submit(Batcher(peer.send), range(4))
    assert results == [error] * 4
    assert peer.batches == [[0, 1, 2, 3]]


async def test_a_cancelled_item_is_not_sent() -> None:
    peer = Peer()
    peer.slow = {1}
    batcher = Batcher(peer.send)
    submitters = [batcher.submit(1)]
    await eventually_async(lambda: peer.batches == [[1]], "the first call is under way")
    submitters += [batcher.submit(item) for item in (2, 3)]
    submitters[1].cancel()
    peer.released.set()
    await asyncio.wait(submitters)
    assert peer.batches == [[1], [3]]


async def test_calls_are_cancelled_with_their_task_group() -> None:
    peer = Peer()
    peer.slow = {1}

    async def work() -> None:
        async with asyncio.TaskGroup() as tasks:
            batcher = Batcher(peer.send, start=tasks.create_task)
            batcher.submit(1)
            await eventually_async(lambda: peer.batches == [[1]], "the call is under way")
            await batcher.submit(2)

    task = asyncio.create_task(work())
    await eventually_async(lambda: len(peer.batches) == 2 or task.done(), "the second call may have started")
    task.cancel()
    await asyncio.wait((task,))
    assert task.cancelled()
    assert asyncio.all_tasks() == {asyncio.current_task()}


async def test_a_delayed_item_travels_with_the_next_urgent_one_or_alone_after_its_delay() -> None:
    peer = Peer()
    batcher = Batcher(peer.send)
    delayed = batcher.submit(1, delay_s=3_600)
    await asyncio.sleep(0.01)
    assert peer.batches == []
    assert await asyncio.gather(delayed, batcher.submit(2)) == [2, 4]
    assert await batcher.submit(3, delay_s=0.001) == 6
    assert peer.batches == [[1, 2], [3]]
