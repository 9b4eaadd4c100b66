"""Has the kernel drop packets of one of our processes, as a bad network does.

Linux filters what a socket receives, without privileges (SO_ATTACH_FILTER in socket(7)). The supervisor gets duplicates
of its children's sockets (pidfd_getfd(2)), so the processes notice nothing but the loss. TCP repeats lost packets: what
was under way arrives after the loss is over.
"""

import contextlib
import ctypes
import errno
import itertools
import os
import socket
import struct
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, Self

from utils import portability

_PIDFD_GETFD: Final = 438
_SO_ATTACH_FILTER, _SO_DETACH_FILTER = 26, 27
# The filter's instructions (linux/filter.h): load a random number, skip the next one if it is greater, return.
_LOAD, _SKIP_IF_GREATER, _RETURN = 0x20, 0x25, 0x06
_RANDOM_NUMBER: Final = 0xFFFFF000 + 56
_ALL: Final = 0xFFFFFFFF


class PacketLoss:
    """The process `pid` loses this share of the packets that it receives, and `others` of those that it sends them."""

    def __init__(self, pid: int, others: Iterable[int], *, share: float) -> None:
        self._pid = pid
        self._others = others
        self._filter = _filter(share)
        self._known: set[str] = set()
        self._sockets: list[socket.socket] = []

    def __enter__(self) -> Self:
        """The loss begins. Raises OSError if it is not possible here."""
        if reason := portability.why_no_packet_loss():
            raise OSError(reason)
        try:
            self.spread()
            far_ends = {(there, here) for here, there in map(_ports, self._sockets) if there}
            for end in itertools.chain.from_iterable(_tcp_sockets(other, set()) for other in self._others):
                if _ports(end) in far_ends:
                    self._take((end,))
                else:
                    end.close()
        except OSError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        """The loss is over."""
        # A connection that was accepted a moment ago has the filter of its listening socket.
        for end in itertools.chain(self._sockets, _tcp_sockets(self._pid, self._known)):
            with contextlib.suppress(OSError):
                end.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            end.close()

    @property
    def connections(self) -> int:
        """How many ends of connections lose packets."""
        return sum(_ports(end)[1] != 0 for end in self._sockets)

    def spread(self) -> None:
        """Includes the sockets that the process has opened since the last call."""
        self._take(_tcp_sockets(self._pid, self._known))

    def _take(self, ends: Iterable[socket.socket]) -> None:
        program = ctypes.create_string_buffer(self._filter)
        for end in ends:
            self._sockets.append(end)
            length = len(self._filter) // 8
            end.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length, ctypes.addressof(program)))


def _filter(share: float) -> bytes:
    """A socket filter keeps as many bytes of a packet as it returns."""
    instructions = (
        (_LOAD, 0, 0, _RANDOM_NUMBER),
        (_SKIP_IF_GREATER, 1, 0, min(_ALL, int(share * (_ALL + 1)))),
        (_RETURN, 0, 0, 0),
        (_RETURN, 0, 0, _ALL),
    )
    return b"".join(struct.pack("HBBI", *instruction) for instruction in instructions)


def _tcp_sockets(pid: int, known: set[str]) -> Iterator[socket.socket]:
    """Yields duplicates of the sockets that are not `known`, and adds them to it. None if the process is gone."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        process = portability.open_pidfd(pid)
        try:
            for file in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    name = str(file.readlink())
                    if name.startswith("socket:") and name not in known:
                        known.add(name)
                        yield from _duplicate(process, int(file.name))
        finally:
            os.close(process)


def _duplicate(process: int, descriptor: int) -> Iterator[socket.socket]:
    libc = ctypes.CDLL(None, use_errno=True)
    if (duplicate := libc.syscall(_PIDFD_GETFD, process, descriptor, 0)) < 0:
        if (error := ctypes.get_errno()) in {errno.EBADF, errno.ESRCH}:
            # It was closed a moment ago.
            return
        raise OSError(error, os.strerror(error))
    found = socket.socket(fileno=duplicate)
    if found.type is socket.SOCK_STREAM and found.family in {socket.AF_INET, socket.AF_INET6}:
        yield found
    else:
        found.close()


def _ports(end: socket.socket) -> tuple[int, int]:
    """Returns the port of this end and that of the other one, or 0 for a socket that is not connected."""
    here = int(end.getsockname()[1])
    try:
        return here, int(end.getpeername()[1])
    except OSError:
        return here, 0
