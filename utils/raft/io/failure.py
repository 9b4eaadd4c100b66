"""Exits the process when a node can no longer guarantee durability or consistency."""

import os
from typing import NoReturn

from utils.observe.logging import get_logger

log = get_logger()

# This exit status is EX_IOERR of sysexits.h.
DISK_FAILED = 74
# This exit status is EX_CONFIG of sysexits.h. The data needs a later version of the program.
FORMAT_TOO_NEW = 78
# This exit status is EX_SOFTWARE of sysexits.h.
INVARIANT_BROKEN = 70


def end_process(status: int, what: str, error: BaseException) -> NoReturn:
    """Logs the error and exits immediately without any clean-up, because the in-memory state may be wrong.

    After a failed fsync the kernel may drop the pages that it could not write, so a retry would succeed although the
    data is lost. Only a restart, which reads the files again, finds out what is on disk.
    """
    log.critical(what, error=repr(error), exc_info=error)
    os._exit(status)
