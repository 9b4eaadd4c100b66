"""A message queue that a single writer drains in batches."""

import asyncio
from typing import Generic, TypeVar

_T = TypeVar("_T")

# The maximum size of a batch, chosen to be far below gRPC's message limit. A message above this size is sent in a batch
# of its own.
BATCH_BYTES_MAX = 1024 * 1024


class Outbox(Generic[_T]):
    """Messages accumulate while the writer is busy, so batches grow with the load."""

    def __init__(self, batch_max: int = 256) -> None:
        self._batch_max = batch_max
        self._messages: list[tuple[_T, int]] = []
        self._filled = asyncio.Event()
        self._closed = False
        self._delay: asyncio.TimerHandle | None = None

    def __len__(self) -> int:
        return len(self._messages)

    def put(self, message: _T, size_bytes: int = 0, *, delay_s: float = 0.0) -> None:
        """`size_bytes` is the approximate size of the message, and may be omitted for small messages.

        With `delay_s`, the message waits for one without, so that it needs no write of its own. It waits at most until
        the delay of the oldest message has passed.
        """
        self._messages.append((message, size_bytes))
        if not delay_s:
            self._filled.set()
        elif self._delay is None:
            self._delay = asyncio.get_running_loop().call_later(delay_s, self._filled.set)

    def close(self) -> None:
        """Wakes all waiters. The remaining messages can still be taken."""
        self._closed = True
        self._filled.set()

    async def filled(self) -> None:
        """Waits until there is a message or the outbox is closed."""
        await self._filled.wait()

    async def take(self) -> list[_T]:
        """Waits for a message and removes the oldest batch. Returns [] once the outbox is closed and empty."""
        await self._filled.wait()
        batch: list[_T] = []
        bytes_left = BATCH_BYTES_MAX
        for message, size_bytes in self._messages[: self._batch_max]:
            bytes_left -= size_bytes
            if batch and bytes_left < 0:
                break
            batch.append(message)
        del self._messages[: len(batch)]
        if self._delay is not None:
            self._delay.cancel()
            self._delay = None
        if not self._messages and not self._closed:
            self._filled.clear()
        return batch
