"""Concurrent callers share one load. Values are reloaded after a failure and after they expire."""

import asyncio
import gc

import pytest

from suggestions.cache import ReadThroughCache


class Loader:
    """Returns the key in upper case, once `may_return` is set."""

    def __init__(self) -> None:
        self.keys: list[str] = []
        self.may_return = asyncio.Event()
        self.may_return.set()
        self.failing = False

    async def __call__(self, key: str) -> str:
        self.keys.append(key)
        await self.may_return.wait()
        if self.failing:
            raise LookupError(key)
        return key.upper()


async def test_concurrent_callers_share_one_load_even_if_one_is_cancelled() -> None:
    loader = Loader()
    loader.may_return.clear()
    cache = ReadThroughCache(loader, entries_max=5)
    first, second = (asyncio.create_task(cache.get("a")) for _ in range(2))
    await asyncio.sleep(0)
    first.cancel()
    await asyncio.sleep(0)
    loader.may_return.set()
    assert await second == "A"
    assert first.cancelled()
    assert await cache.get("a") == "A"
    assert loader.keys == ["a"]


async def test_errors_reach_every_caller_and_are_not_cached() -> None:
    loader = Loader()
    loader.failing = True
    cache = ReadThroughCache(loader, entries_max=5)
    assert [
        type(value) for value in await asyncio.gather(*(cache.get("a") for _ in range(2)), return_exceptions=True)
    ] == [LookupError, LookupError]
    loader.failing = False
    assert await cache.get("a") == "A"
    assert loader.keys == ["a", "a"]


async def test_failure_that_nobody_waits_for_is_silent(caplog: pytest.LogCaptureFixture) -> None:
    loader = Loader()
    loader.failing = True
    loader.may_return.clear()
    cache = ReadThroughCache(loader, entries_max=5)
    caller = asyncio.create_task(cache.get("a"))
    await asyncio.sleep(0)
    caller.cancel()
    await asyncio.wait([caller])
    loader.may_return.set()
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    # asyncio logs an unretrieved exception when its task is garbage-collected.
    del caller
    gc.collect()
    assert caplog.messages == []
    loader.failing = False
    assert await cache.get("a") == "A"


async def test_expired_values_are_reloaded() -> None:
    loader = Loader()
    cache = ReadThroughCache(loader, entries_max=5, age_s_max=0)
    await cache.get("a")
    await cache.get("a")
    assert loader.keys == ["a", "a"]


async def test_an_expired_value_is_served_if_the_load_fails() -> None:
    loader = Loader()
    cache = ReadThroughCache(loader, entries_max=5, age_s_max=0)
    await cache.get("a")
    loader.failing = True
    assert await cache.get("a") == "A"
    assert loader.keys == ["a", "a"]
    cache.clear()
    with pytest.raises(LookupError):
        await cache.get("a")


async def test_the_least_recently_used_value_is_evicted() -> None:
    loader = Loader()
    cache = ReadThroughCache(loader, entries_max=2)
    for key in "abacab":
        await cache.get(key)
    assert loader.keys == ["a", "b", "c", "b"]


async def test_a_load_in_flight_during_clear_is_not_cached() -> None:
    loader = Loader()
    loader.may_return.clear()
    cache = ReadThroughCache(loader, entries_max=2)
    early = asyncio.create_task(cache.get("a"))
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    cache.clear()
    loader.may_return.set()
    assert [await early, await cache.get("a"), await cache.get("a")] == ["A"] * 3
    assert loader.keys == ["a", "a"]
