"""Simulates a bad network by making the kernel drop packets of a supervised process.

Linux can filter a socket's incoming packets (SO_ATTACH_FILTER), though newer kernels need CAP_NET_ADMIN. The supervisor
attaches filters to duplicates of its children's sockets (pidfd_getfd(2)), so the children need no special code. TCP
retransmits lost packets, so data in flight arrives after the fault ends.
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
_SO_DETACH_FILTER: Final = 27
# These classic BPF opcodes (linux/filter.h) load a word, jump if greater, and return.
_LOAD, _SKIP_IF_GREATER, _RETURN = 0x20, 0x25, 0x06
_RANDOM_NUMBER: Final = 0xFFFFF000 + 56
_ALL: Final = 0xFFFFFFFF


class PacketLoss:
    """Drops packets sent to process `pid`, and packets that it sends to `others`. `share` is the fraction to drop."""

    def __init__(self, pid: int, others: Iterable[int], *, share: float) -> None:
        self._pid = pid
        self._others = others
        self._share = share
        self._known: set[str] = set()
        self._sockets: list[socket.socket] = []

    def __enter__(self) -> Self:
        """Starts dropping packets. Raises OSError if the system forbids packet filters."""
        if reason := portability.why_no_packet_loss():
            raise OSError(reason)
        try:
            self.spread()
            far_ends = {(there, here) for here, there in map(_ports, self._sockets) if there}
            for end in itertools.chain.from_iterable(_tcp_sockets(other, set()) for other in self._others):
                if _ports(end) in far_ends:
                    self._take(end)
                else:
                    end.close()
        except OSError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        # Detach the filter from new sockets too, because an accepted connection inherits its listener's filter.
        for end in itertools.chain(self._sockets, _tcp_sockets(self._pid, self._known)):
            with contextlib.suppress(OSError):
                end.setsockopt(socket.SOL_SOCKET, _SO_DETACH_FILTER, 0)
            end.close()

    @property
    def connections(self) -> int:
        """The number of connected sockets that drop packets."""
        return sum(_ports(end)[1] != 0 for end in self._sockets)

    def spread(self) -> None:
        """Attaches the filter to the sockets that the process has opened since the last call."""
        for end in _tcp_sockets(self._pid, self._known):
            self._take(end)

    def _take(self, end: socket.socket) -> None:
        self._sockets.append(end)
        drop_incoming(end, self._share)


def drop_incoming(end: socket.socket, share: float) -> None:
    """Drops a `share` of the packets that reach the socket, before TCP can acknowledge them. Only Linux can."""
    portability.attach_filter(end, _filter(share))


def _filter(share: float) -> bytes:
    """Returns a BPF program that drops a random `share` of packets. Returning 0 from a filter drops the packet."""
    instructions = (
        (_LOAD, 0, 0, _RANDOM_NUMBER),
        (_SKIP_IF_GREATER, 1, 0, min(_ALL, int(share * (_ALL + 1)))),
        (_RETURN, 0, 0, 0),
        (_RETURN, 0, 0, _ALL),
    )
    return b"".join(struct.pack("HBBI", *instruction) for instruction in instructions)


def _tcp_sockets(pid: int, known: set[str]) -> Iterator[socket.socket]:
    """Yields a duplicate of each TCP socket that the process has open.

    Skips the sockets that are already in `known`, and adds the others to it.
    """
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
    duplicate = libc.syscall(_PIDFD_GETFD, process, descriptor, 0)
    if duplicate < 0:
        error = ctypes.get_errno()
        if error in {errno.EBADF, errno.ESRCH}:
            # The socket was closed, or the process exited, after the descriptors were listed.
            return
        raise OSError(error, os.strerror(error))
    found = socket.socket(fileno=duplicate)
    if found.type is socket.SOCK_STREAM and found.family in {socket.AF_INET, socket.AF_INET6}:
        yield found
    else:
        found.close()


def _ports(end: socket.socket) -> tuple[int, int]:
    """Returns the local and the remote port. The remote port is 0 if the socket is not connected."""
    here = int(end.getsockname()[1])
    try:
        return here, int(end.getpeername()[1])
    except OSError:
        return here, 0
