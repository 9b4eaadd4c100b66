"""Simulates packet loss on a process's network link, without privileges and on any operating system.

Each process maps a small file into its memory, in which the lab sets the share of lost packets for each direction. The
hooks of in_network.py hold a lost message back until TCP would have retransmitted it. A partition loses every packet,
so nothing is refused or closed, and the messages in flight arrive after it ends. The file takes effect atomically, even
while the process is paused.

| what happens | result |
|---|---|
| An HTTP client leaves while its request is held. | The request never arrives. |
| The process is starting. | The fault begins once the hooks are installed. |
| The process restarts during a fault. | The fault continues. |
| The launcher is killed during a fault. | Its processes die with it, and the next launcher deletes their files. |
| The process cannot create its file. | It runs without hooks, and a fault reports that it has no effect. |
| The process runs under `bookstore run`. | The same. |
"""

import asyncio
import contextlib
import math
import mmap
import os
import random
import struct
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.faults.hook_settings import set_loss

# The file has a percentage for each direction, and then the id of the process that obeys them.
_INCOMING: Final = 0
_OUTGOING: Final = 1
_PID_OFFSET: Final = 2
_PID: Final = struct.Struct("q")
ALL: Final = 100
# TCP's retransmission timeout starts at Linux's minimum, and doubles (RFC 6298, section 5.5).
_RETRANSMISSION_S_FIRST: Final = 0.2
# On a real network, gRPC soon gives the connection up (utils/rpc/transport.py), and tries a new one about this often.
_RETRANSMISSION_S_MAX: Final = 0.8
# The messages that have queued up behind a lost one arrive together with it, which takes at most this long.
_BACKLOG_S: Final = 0.02


def obeys(file: Path, pid: int) -> bool:
    return file.exists() and file.read_bytes()[_PID_OFFSET:] == _PID.pack(pid)


@contextlib.contextmanager
def losing(file: Path, pid: int, *, incoming_percent: int, outgoing_percent: int) -> Iterator[None]:
    """The lab's side. Raises OSError if process `pid` does not obey `file`."""
    if not obeys(file, pid):
        raise OSError(f"process {pid} runs without the lab's network hooks")
    with file.open("r+b", buffering=0) as link:
        set_loss(link.fileno(), incoming_percent, outgoing_percent)
        try:
            yield
        finally:
            set_loss(link.fileno(), 0, 0)


class Direction:
    """One direction of one connection."""

    def __init__(self, percentages: mmap.mmap, index: int) -> None:
        self._percentages = percentages
        self._index = index
        self._retransmitted_at = -math.inf

    @property
    def loss_percent(self) -> int:
        return self._percentages[self._index]

    async def deliver(self) -> None:
        """Waits until a message that is sent now would arrive."""
        percent = self.loss_percent
        if not percent or (percent < ALL and time.monotonic() - self._retransmitted_at < _BACKLOG_S):
            return
        timeout_s = _RETRANSMISSION_S_FIRST
        while self.loss_percent and random.randrange(ALL) < self.loss_percent:
            await asyncio.sleep(timeout_s)
            self._retransmitted_at = time.monotonic()
            timeout_s = min(2 * timeout_s, _RETRANSMISSION_S_MAX)


class Link:
    """The process's side."""

    def __init__(self, file: Path) -> None:
        """Creates the file if it is missing, and tells the lab that this process obeys it. Raises OSError."""
        file.parent.mkdir(mode=0o700, exist_ok=True)
        descriptor = os.open(file, os.O_RDWR | os.O_CREAT, 0o600)
        try:
            # The first write gives the file its length. The real id follows only once the file is mapped.
            os.pwrite(descriptor, _PID.pack(0), _PID_OFFSET)
            self._percentages = mmap.mmap(descriptor, _PID_OFFSET, access=mmap.ACCESS_READ)
            os.pwrite(descriptor, _PID.pack(os.getpid()), _PID_OFFSET)
        finally:
            os.close(descriptor)

    def incoming(self) -> Direction:
        return Direction(self._percentages, _INCOMING)

    def outgoing(self) -> Direction:
        return Direction(self._percentages, _OUTGOING)
