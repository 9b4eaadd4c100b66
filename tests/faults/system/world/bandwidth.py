"""Links with a limited bandwidth, and the send buffers in which data waits for them."""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from tests.faults.system.world.loop import SystemLoop

# The connections on a link take turns after this many bytes.
_SEGMENT_BYTES: Final = 4_096


@dataclass(frozen=True, kw_only=True)
class LinkSpeed:
    mbit_per_s: float
    # The time that data takes one way, besides the network's random latency.
    delay_s: float = 0.05
    # Linux grows a socket's send buffer from some dozen KiB to 4 MiB.
    buffer_bytes: int = 256 * 1024

    def duration_s(self, size_bytes: int) -> float:
        return size_bytes * 8 / (self.mbit_per_s * 1e6)


class Link:
    """The direction from one host to another, which all their connections share."""

    def __init__(self) -> None:
        self.free_at_us = 0
        # This includes the bytes that still wait in a send buffer.
        self.written_bytes = 0


@dataclass
class _Message:
    unsent_bytes: int
    on_sent: Callable[[], None]


class SendBuffer:
    """One socket's unsent messages. Only one segment at a time is on the link, so connections share it fairly."""

    def __init__(self, loop: SystemLoop, link: Link, speed: Callable[[], LinkSpeed | None]) -> None:
        """`speed` returns None while the bandwidth is unlimited."""
        self._loop = loop
        self._link = link
        self._speed = speed
        self._messages: deque[_Message] = deque()
        self._unsent_bytes = 0
        self._has_room = asyncio.Event()

    def put(self, size_bytes: int, on_sent: Callable[[], None]) -> None:
        """Calls `on_sent` when the last byte has left."""
        self._link.written_bytes += size_bytes
        self._unsent_bytes += size_bytes
        self._messages.append(_Message(size_bytes, on_sent))
        if len(self._messages) == 1:
            self._send_next()

    async def reserve(self, size_bytes: int) -> int:
        """Waits for room, and returns how many of the bytes fit."""
        while (speed := self._speed()) is not None:
            if self._unsent_bytes < speed.buffer_bytes:
                return min(size_bytes, speed.buffer_bytes - self._unsent_bytes)
            self._has_room.clear()
            await self._has_room.wait()
        return size_bytes

    def clear(self) -> None:
        for message in self._messages:
            message.on_sent = lambda: None
            self._unsent_bytes -= message.unsent_bytes
            message.unsent_bytes = 0
        self._has_room.set()

    def _send_next(self) -> None:
        while self._messages:
            message, speed = self._messages[0], self._speed()
            size_bytes = min(message.unsent_bytes, _SEGMENT_BYTES)
            if speed is not None and size_bytes:
                self._send_segment(message, size_bytes, speed)
                return
            self._unsent_bytes -= message.unsent_bytes
            self._messages.popleft().on_sent()
        self._has_room.set()

    def _send_segment(self, message: _Message, size_bytes: int, speed: LinkSpeed) -> None:
        message.unsent_bytes -= size_bytes
        self._unsent_bytes -= size_bytes
        # Linux wakes a writer when a third of the buffer is free.
        if 3 * self._unsent_bytes <= 2 * speed.buffer_bytes:
            self._has_room.set()
        begin_us = max(self._loop.now_us, self._link.free_at_us)
        self._link.free_at_us = begin_us + round(speed.duration_s(size_bytes) * 1e6)
        self._loop.schedule(self._link.free_at_us - self._loop.now_us, self._send_next)
