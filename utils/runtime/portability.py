"""Everything that differs between Linux and macOS. docs/operate/limits.md has the main effects.

No other product module checks the platform. Checks are written as `sys.platform == ...`, so that `mypy --platform
darwin` detects calls that macOS lacks. The checks also use `hasattr`, because some Linux builds of Python lack those
calls too.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import resource
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

# An open-file limit that is high enough for every process except the HTTP servers. The default on macOS is only 256.
OPEN_FILES: Final = 1024

# This is macOS's OPEN_MAX. macOS may refuse a higher soft limit, even if it reports no hard limit.
_MACOS_OPEN_FILES_MAX: Final = 10_240
_UNSUPPORTED: Final = frozenset({errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL})
_FALLOC_FL_COLLAPSE_RANGE: Final = 8
_PR_SET_PDEATHSIG: Final = 1
_SO_ATTACH_FILTER: Final = 26
# The BPF instruction "return 0".
_DROP_EVERY_PACKET: Final = struct.pack("HBBI", 0x06, 0, 0, 0)


def is_linux() -> bool:
    return sys.platform == "linux"


def sync(descriptor: int) -> None:
    """Makes a file or a directory durable, even across a power cut. Raises OSError."""
    if sys.platform == "darwin":
        # On macOS, fsync leaves the data in the drive's volatile cache.
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            # Fall back to fsync only if the file system (such as SMB) lacks F_FULLFSYNC. After an I/O error, a second
            # sync could report success for lost data.
            if error.errno not in _UNSUPPORTED:
                raise
            os.fsync(descriptor)
    else:
        os.fsync(descriptor)


def sync_data(descriptor: int) -> None:
    """Like `sync`, but may skip metadata that is not needed to read the data, such as timestamps."""
    if sys.platform == "linux" and hasattr(os, "fdatasync"):
        os.fdatasync(descriptor)
    else:
        sync(descriptor)


def drop_page_cache(descriptor: int) -> None:
    """Evicts a synced file from the page cache. Does nothing on macOS, which lacks posix_fadvise."""
    if sys.platform == "linux" and hasattr(os, "posix_fadvise"):
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)


def cut_beginning(descriptor: int, length: int) -> bool:
    """Atomically removes the first `length` bytes of a file. Returns False if the file system cannot do that.

    ext4 and XFS support the operation if `length` is a multiple of the block size.
    """
    if not is_linux():
        return False
    fallocate = ctypes.CDLL(None).fallocate
    return bool(fallocate(descriptor, _FALLOC_FL_COLLAPSE_RANGE, ctypes.c_long(0), ctypes.c_long(length)) == 0)


def allow_open_files(count: int = OPEN_FILES) -> None:
    """Raises the soft limit on open files to `count`, or as far as allowed. Child processes inherit the limit."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < count:
        limit_open_files(count)


def limit_open_files(count: int) -> None:
    """Raises or lowers the soft limit on open files to `count`, or as close to it as allowed."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = count if hard == resource.RLIM_INFINITY else min(count, hard)
    if sys.platform == "darwin":
        wanted = min(wanted, _MACOS_OPEN_FILES_MAX)
    resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def set_send_timeout(port: int, timeout_s: float) -> bool:
    """Makes the kernel close a connection to this process's `port` if the peer accepts no data for `timeout_s`.

    Connections inherit the timeout from the listening socket. Returns False if that socket does not exist yet.

    Raises NotImplementedError on macOS, where accepted connections do not inherit the equivalents of TCP_USER_TIMEOUT
    (PERSIST_TIMEOUT and TCP_RXT_CONNDROPTIME).
    """
    if sys.platform == "linux" and hasattr(socket, "TCP_USER_TIMEOUT"):
        if (listening := _listening(port)) is None:
            return False
        with listening:
            listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(timeout_s * 1_000))
        return True
    raise NotImplementedError("only Linux has TCP_USER_TIMEOUT")


def _listening(port: int) -> socket.socket | None:
    """Finds the socket on which this process listens on `port`, and returns a duplicate, or None. Linux only."""
    for file in Path("/proc/self/fd").iterdir():
        # The descriptor may have been closed since the directory was listed.
        with contextlib.suppress(OSError):
            if not str(file.readlink()).startswith("socket:"):
                continue
            found = socket.socket(fileno=os.dup(int(file.name)))
            if found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN) and found.getsockname()[1] == port:
                return found
            found.close()
    return None


def drop_incoming(end: socket.socket) -> None:
    """Drops the socket's incoming packets before TCP acknowledges them, for tests. Linux only. Raises OSError."""
    program = ctypes.create_string_buffer(_DROP_EVERY_PACKET)
    description = struct.pack("HP", 1, ctypes.addressof(program))
    end.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, description)


def die_with_parent() -> None:
    """A `preexec_fn` that makes Linux kill the child when its parent dies. For macOS, see `killed_if_orphaned`."""
    if is_linux():
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


@contextlib.contextmanager
def killed_if_orphaned(pid: int) -> Iterator[None]:
    """Kills the child `pid` if this process dies inside the block. On Linux, `die_with_parent` does that instead.

    macOS has no parent-death signal, so a watchdog shell waits for EOF on a pipe that only this process holds open.
    """
    if is_linux():
        yield
        return
    command = ("/bin/sh", "-c", 'read -r _; kill -KILL "$0"', str(pid))
    # Start a new session, so that Ctrl-C does not kill the watchdog.
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True) as watchdog:
        try:
            yield
        finally:
            watchdog.kill()
            watchdog.wait()


def set_session_niceness(niceness: int) -> None:
    """Sets the niceness of this session's Linux autogroup. A process's own niceness counts only within its group."""
    if is_linux():
        with contextlib.suppress(OSError):
            Path("/proc/self/autogroup").write_text(str(niceness))


def not_as_root() -> tuple[str, ...]:
    """Returns a command prefix for programs that refuse to run as root.

    The command runs in a user namespace that maps root to an unprivileged user. Entering the namespace resets the
    parent-death signal, so `setpriv` sets it again. Raises PermissionError if called as root on macOS.
    """
    if os.geteuid() != 0:
        return ()
    if not is_linux():
        raise PermissionError("only Linux has user namespaces")
    return ("unshare", "--user", "--map-user=65534", "--map-group=65534", "setpriv", "--pdeathsig", "INT")


def postgres_sync_options() -> tuple[str, ...]:
    """Returns the options that make PostgreSQL's commits durable. On macOS it does not use F_FULLFSYNC by default."""
    return ("-c", "wal_sync_method=fsync_writethrough") if sys.platform == "darwin" else ()


def wake_without_preempting() -> None:
    """Selects Linux's SCHED_BATCH for this thread and those that it starts, unless the operator chose a policy.

    A thread that is woken then lets the running one finish its turn, instead of preempting it only to wait for the GIL.
    """
    if sys.platform == "linux" and hasattr(os, "SCHED_BATCH"):
        with contextlib.suppress(OSError):
            if os.sched_getscheduler(0) == os.SCHED_OTHER:
                os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))


def stay_on_one_of_two_cores() -> None:
    """On Linux with exactly two cores, confines this thread and those that it starts to the second one."""
    if sys.platform == "linux" and hasattr(os, "sched_setaffinity"):
        with contextlib.suppress(OSError):
            cores = os.sched_getaffinity(0)
            if len(cores) == 2:
                os.sched_setaffinity(0, {max(cores)})


def cpu_clock_of_this_thread() -> int | None:
    """Returns a clock for `time.clock_gettime`, which any thread may read.

    macOS has no such clock. There the process's clock stands in for the main thread's, and other threads have none.
    """
    if sys.platform == "linux" and hasattr(time, "pthread_getcpuclockid"):
        return time.pthread_getcpuclockid(threading.get_ident())
    return time.CLOCK_PROCESS_CPUTIME_ID if threading.current_thread() is threading.main_thread() else None


def localhost_listens(port: int) -> bool:
    """Returns whether a browser would find a server at localhost:port. It tries ::1 as well as 127.0.0.1."""
    for family, host in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
        # A machine without IPv6 may refuse even to create the socket.
        with contextlib.suppress(OSError), socket.socket(family) as probe:
            probe.settimeout(1)
            probe.connect((host, port))
            return True
    return False
