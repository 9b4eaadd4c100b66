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

    def __len__(self) -> int:
        return len(self._messages)

    def put(self, message: _T, size_bytes: int = 0) -> None:
        """`size_bytes` is the approximate size of the message, and may be omitted for small messages."""
        self._messages.append((message, size_bytes))
        self._filled.set()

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
        if not self._messages and not self._closed:
            self._filled.clear()
        return batch
