"""A timeout grows while it keeps expiring, and is reset afterwards."""

import asyncio

from utils.etcd.timeouts import GrowingTimeout


async def expire(timeout: GrowingTimeout) -> float:
    """Waits for the whole timeout, and returns its length."""
    started_at, seconds = asyncio.get_running_loop().time(), timeout.seconds
    await asyncio.sleep(seconds)
    timeout.expired(started_at)
    return seconds


async def test_it_doubles_up_to_a_limit_but_not_at_the_first_expiry() -> None:
    timeout = GrowingTimeout(1, expiries_per_doubling=2)
    assert [await expire(timeout) for _ in range(9)] == [1, 1, 2, 2, 4, 4, 8, 8, 8]


async def test_concurrent_waits_count_once() -> None:
    timeout = GrowingTimeout(1, expiries_per_doubling=1)
    await asyncio.gather(*(expire(timeout) for _ in range(5)))
    assert timeout.seconds == 2


async def test_it_stays_long_until_responses_are_quick() -> None:
    timeout = GrowingTimeout(1, expiries_per_doubling=1)
    await expire(timeout)
    for delay_s, expected_s in ((0.6, 2), (0.1, 1), (0.6, 1)):
        for _ in range(11):
            await asyncio.sleep(1)
            timeout.responded(delay_s)
        assert timeout.seconds == expected_s
