"""What `breakpoint()` does in a service. The launcher names one of these functions in PYTHONBREAKPOINT."""

import pdb  # noqa: T100
import sys
import traceback

from utils.observe.logging import get_logger

log = get_logger()


def stop() -> None:
    """Enters pdb. By default, pdb would take over Ctrl-C after `continue`, which must still stop the service."""
    pdb.Pdb(nosigint=True).set_trace(sys._getframe(1))  # noqa: SLF001


def skip() -> None:
    """Logs the place and goes on, because pdb would raise BdbQuit in a process without a terminal."""
    place = "".join(traceback.format_stack(sys._getframe(1), limit=1))  # noqa: SLF001
    advice = "breakpoint() was skipped: it stops only under `bookstore run`"
    log.warning("a breakpoint was skipped", exception=place + advice)
