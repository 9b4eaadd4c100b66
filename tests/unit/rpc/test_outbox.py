"""The outbox returns messages in batches, and stops blocking once it is closed."""

import asyncio

from utils.rpc.outbox import BATCH_BYTES_MAX, Outbox


async def test_waiting_messages_are_taken_in_bounded_batches() -> None:
    outbox: Outbox[int] = Outbox(batch_max=2)
    for number in range(3):
        outbox.put(number)
    assert await outbox.take() == [0, 1]
    assert await outbox.take() == [2]


async def test_large_messages_are_spread_over_batches() -> None:
    outbox: Outbox[str] = Outbox()
    for message, size_bytes in (("half", BATCH_BYTES_MAX // 2), ("rest", BATCH_BYTES_MAX // 2), ("one more", 1)):
        outbox.put(message, size_bytes)
    outbox.put("too large", 2 * BATCH_BYTES_MAX)
    outbox.put("small")
    assert [await outbox.take() for _ in range(4)] == [["half", "rest"], ["one more"], ["too large"], ["small"]]


async def test_closing_wakes_the_writer_and_loses_nothing() -> None:
    outbox: Outbox[int] = Outbox()
    taking = asyncio.create_task(outbox.take())
    await asyncio.sleep(0)
    outbox.close()
    assert await taking == []
    outbox.put(1)
    assert await outbox.take() == [1]
    assert await outbox.take() == []
