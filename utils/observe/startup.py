"""Tells waiting for a peer at startup from an outage. The services start concurrently, so their first calls fail.

| the step                                  | the log                                                |
|-------------------------------------------|--------------------------------------------------------|
| first succeeds within the grace period    | has one INFO line for all the steps of this process    |
| has not succeeded when that period ends   | has the caller's usual warning, from its next retry on |
| has succeeded once, and then fails        | has that warning immediately                           |
| is refused by its peer, or has a bug      | has that warning immediately                           |
| finds a peer whose TLS it cannot accept   | has that warning immediately                           |

Only a caller that retries may use this module. Otherwise nobody would report a start that is stuck.
"""

import re
from typing import Final

from utils.observe.logging import get_logger, uptime_s

log = get_logger()

# This is the start period of Compose's health checks. A busy engine starts containers over a minute apart.
GRACE_S: Final = 180
# gRPC reports a wrong certificate, or a server without TLS, with the status of an absent peer. Only the text differs.
_TLS_FAILURE: Final = re.compile("SSL_ERROR_SSL|verification check failed", re.IGNORECASE)

_succeeded: set[str] = set()
_has_logged = False


def is_waiting(step: str, why: str | Exception) -> bool:
    """Call this when `step` fails. Returns True if the failure is a normal part of starting, and needs no warning.

    `why` is the step's error. Pass a text only if the failure means an absent peer or a failed TLS handshake.
    """
    global _has_logged  # noqa: PLW0603 a process starts once
    if step in _succeeded or uptime_s() >= GRACE_S:
        return False
    if isinstance(why, Exception) and not _is_outage(why):
        return False
    if _TLS_FAILURE.search(str(why)):
        return False
    if not _has_logged:
        _has_logged = True
        log.info("waiting for peers to start", step=step, why=str(why) or repr(why))
    return True


def succeeded(step: str) -> None:
    _succeeded.add(step)


def _is_outage(error: Exception) -> bool:
    """The clients of RPC, etcd and PostgreSQL set `is_outage` on the errors that a peer causes by not being up."""
    return isinstance(error, ConnectionError | TimeoutError) or getattr(error, "is_outage", False)
