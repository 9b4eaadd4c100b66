"""Generates the same load for every benchmarked system, and measures throughput and latency."""

import asyncio
import math
import statistics
import time
from collections.abc import Awaitable, Callable

import msgspec

COMMAND_BYTES = 100
_KEY_BYTES = 8
# With this many keys and 100-byte commands, the state and its snapshot are about a megabyte.
_KEYS = 10_000


class Figures(msgspec.Struct, frozen=True):
    """The measurements of one load."""

    commits: int
    commits_per_s: float
    p50_ms: float
    p99_ms: float


def key_of(command: bytes) -> bytes:
    """Returns the key of a command. Each system keeps the latest command of each key."""
    return command[:_KEY_BYTES]


class Load:
    """A load that ends after `seconds` or after `count` commands. The result includes commands in flight at the end."""

    def __init__(self, *, seconds: float = math.inf, count: float = math.inf) -> None:
        self._started_at = time.perf_counter()
        self._ends_at = self._started_at + seconds
        self._count = count
        self._begun = 0
        self._latencies_s: list[float] = []

    def begin(self) -> tuple[bytes, float] | None:
        """Returns the next command and the current time, or None when the load has ended."""
        now = time.perf_counter()
        if now >= self._ends_at or self._begun >= self._count:
            return None
        self._begun += 1
        return (self._begun % _KEYS).to_bytes(_KEY_BYTES).ljust(COMMAND_BYTES, b"\0"), now

    def end(self, began_at: float) -> None:
        """Counts a committed command."""
        self._latencies_s.append(time.perf_counter() - began_at)

    def figures(self) -> Figures:
        """Raises TimeoutError if too few commands were committed."""
        elapsed_s = time.perf_counter() - self._started_at
        if len(self._latencies_s) < 2:
            raise TimeoutError(f"{len(self._latencies_s)} commands were committed in {elapsed_s:.1f} s")
        percentiles_s = statistics.quantiles(self._latencies_s, n=100, method="inclusive")
        return Figures(
            commits=len(self._latencies_s),
            commits_per_s=round(len(self._latencies_s) / elapsed_s, 1),
            p50_ms=round(percentiles_s[49] * 1_000, 2),
            p99_ms=round(percentiles_s[98] * 1_000, 2),
        )


async def drive(propose: Callable[[bytes], Awaitable[object]], in_flight: int, load: Load) -> None:
    """Runs `in_flight` proposers, each of which waits for its command to commit before proposing the next.

    If several proposers fail, only one error is raised, because they usually fail for the same reason.
    """

    async def proposer() -> None:
        while (begun := load.begin()) is not None:
            command, began_at = begun
            await propose(command)
            load.end(began_at)

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(in_flight):
                group.create_task(proposer())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
