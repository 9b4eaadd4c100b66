"""A read-through cache that serves an expired value while its source fails."""

import asyncio
import math
from collections.abc import Callable, Coroutine
from typing import Any, Generic, NamedTuple, TypeVar

from cachetools import LRUCache

from utils.runtime.tasks import Tasks

_K = TypeVar("_K")
_V = TypeVar("_V")


class _Entry(NamedTuple, Generic[_V]):
    value: _V
    # On the event loop's clock.
    expires_at: float


class ReadThroughCache(Generic[_K, _V]):
    """Loads missing values on demand. Concurrent misses for a key share one load. Use it from a single event loop."""

    def __init__(
        self, load: Callable[[_K], Coroutine[Any, Any, _V]], *, entries_max: int, age_s_max: float = math.inf
    ) -> None:
        self._load = load
        self._entries_max = entries_max
        self._age_s_max = age_s_max
        self._tasks = Tasks()
        self.clear()

    async def get(self, key: _K, *, deadline: float = math.inf) -> _V:
        """Returns the cached value, or loads it if it is missing or has expired.

        If the load fails, returns the expired value, or raises the load's error if there is none. At `deadline`, in
        event loop time, that error is TimeoutError, and the load continues for later callers.
        """
        entry = self._entries.get(key)
        if entry is not None and asyncio.get_running_loop().time() < entry.expires_at:
            return entry.value
        if key not in self._loads:
            self._loads[key] = self._tasks.start(self._reload(key, self._entries, self._loads))
        try:
            async with asyncio.timeout_at(deadline if deadline < math.inf else None):
                # Shield the load, so that cancelling this caller does not cancel it for the others.
                loaded = await asyncio.shield(self._loads[key])
        except TimeoutError:
            if (expired := self._entries.get(key)) is None:
                raise
            return expired.value
        if isinstance(loaded, Exception):
            raise loaded
        return loaded

    async def close(self) -> None:
        await self._tasks.close()

    def clear(self) -> None:
        """Evicts all values. Loads in flight still return to their callers, but their results are not cached."""
        self._entries: LRUCache[_K, _Entry[_V]] = LRUCache(self._entries_max)
        self._loads: dict[_K, asyncio.Task[_V | Exception]] = {}

    async def _reload(
        self, key: _K, entries: LRUCache[_K, _Entry[_V]], loads: dict[_K, asyncio.Task[_V | Exception]]
    ) -> _V | Exception:
        """`entries` and `loads` are passed in because `clear` may replace those attributes during the load."""
        started_at = asyncio.get_running_loop().time()
        try:
            value = await self._load(key)
        except Exception as error:  # noqa: BLE001 `get` raises it, if a caller still waits
            expired = entries.get(key)
            return error if expired is None else expired.value
        finally:
            del loads[key]
        entries[key] = _Entry(value, started_at + self._age_s_max)
        return value
