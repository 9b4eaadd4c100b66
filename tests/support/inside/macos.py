"""Makes the product believe that it is running on macOS when it is really running on Linux.

`sys.platform` is patched only for utils/runtime/portability.py, because the installed libraries were built for Linux.
"""

import errno
import fcntl
import os
import resource
import select
import socket
import stat
import sys
import types
from pathlib import Path

import psutil  # noqa: F401 its build for Linux reads Linux-only names when it is imported

from utils.runtime import portability

# This environment variable holds the path of an event log. Processes append one line per event: NODE_ID, then the
# event.
VARIABLE = "FAKE_MACOS_EVENTS"
F_FULLFSYNC = 51
DARWIN = types.SimpleNamespace(platform="darwin")

_LINUX_ONLY = {
    os: """O_DIRECT O_NOATIME O_PATH O_TMPFILE POSIX_FADV_DONTNEED copy_file_range eventfd fdatasync getrandom
        getresgid getresuid getxattr listxattr memfd_create pidfd_open pipe2 posix_fadvise posix_fallocate
        sched_getaffinity sched_setaffinity sched_setscheduler setns setxattr splice unshare waitid""",
    socket: """AF_NETLINK AF_PACKET MSG_MORE SOCK_CLOEXEC SOCK_NONBLOCK SO_DOMAIN SO_PEERCRED SO_PROTOCOL TCP_CORK
        TCP_DEFER_ACCEPT TCP_INFO TCP_KEEPIDLE TCP_QUICKACK TCP_USER_TIMEOUT""",
    resource: "RUSAGE_THREAD prlimit",
    select: "epoll",
    fcntl: "F_OFD_SETLK F_SETPIPE_SZ",
}
_LINUX_ONLY_IN_LIBC = ("fallocate", "prctl", "syscall")
_OPEN_FILES = 256
_ROOT = Path(__file__).parents[3]


def install() -> None:
    # Keep the Linux behaviour for PostgreSQL, because its binaries are built for Linux and the tests may run as root.
    prefix = portability.not_as_root()
    portability.not_as_root = lambda: prefix
    portability.postgres_sync_options = tuple

    portability.sys = DARWIN
    for module, names in _LINUX_ONLY.items():
        for name in names.split():
            vars(module).pop(name, None)
            if name in getattr(module, "__all__", ()):
                module.__all__.remove(name)
    # From Python 3.13 on, Linux's version of this function calls sched_getaffinity.
    os.process_cpu_count = os.cpu_count
    resource.setrlimit(resource.RLIMIT_NOFILE, (_OPEN_FILES, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    _replace_syncs()
    sys.addaudithook(_refuse_linux)


def _replace_syncs() -> None:
    real_fcntl, real_fsync = fcntl.fcntl, os.fsync

    def control(descriptor: int, command: int, *arguments: object) -> object:
        if command != F_FULLFSYNC:
            return real_fcntl(descriptor, command, *arguments)
        real_fsync(descriptor)
        _record(f"F_FULLFSYNC {'directory' if stat.S_ISDIR(os.fstat(descriptor).st_mode) else 'file'}")
        return 0

    def weak_sync(descriptor: int) -> None:
        real_fsync(descriptor)
        _record("fsync")

    fcntl.F_FULLFSYNC, fcntl.fcntl, os.fsync = F_FULLFSYNC, control, weak_sync


def _refuse_linux(event: str, arguments: tuple[object, ...]) -> None:
    """Raises an error when project code accesses /proc or looks up a Linux-only libc function.

    The attempt is also recorded, because the caller may swallow the error.
    """
    if event in {"open", "os.listdir", "os.scandir"} and str(arguments[0]).startswith("/proc") and _is_our_call():
        _record(f"{event} {arguments[0]}")
        raise FileNotFoundError(errno.ENOENT, "macOS has no /proc", arguments[0])
    if event == "ctypes.dlsym" and arguments[1] in _LINUX_ONLY_IN_LIBC and _is_our_call():
        _record(f"{event} {arguments[1]}")
        raise AttributeError(f"macOS has no {arguments[1]}")


def _is_our_call() -> bool:
    """Returns whether the call came from project code.

    Calls from libraries such as psutil do not count, because those libraries would run different code on a real Mac.
    """
    frame = sys._getframe(2)
    while frame is not None:
        file = frame.f_code.co_filename
        if "site-packages" in file:
            return False
        if file.startswith(str(_ROOT)):
            return True
        frame = frame.f_back
    return False


def _record(event: str) -> None:
    if file := os.environ.get(VARIABLE):
        with Path(file).open("a") as events:
            events.write(f"{os.environ.get('NODE_ID', 'supervisor')} {event}\n")
