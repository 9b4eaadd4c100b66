"""Granian, as the orchestrator, the storefront and the back office embed it.

Granian accepts connections until the process has no file descriptor left, and further ones wait in the listen queue.
Each server therefore bounds its connections, and with them its memory, through `portability.limit_open_files`.
"""

from functools import partial

from granian.constants import HTTPModes, Interfaces
from granian.log import LogLevels
from granian.server.embed.asyncio import Server

# Sends the server's own log lines through our logging. They include each exception that an application does not handle.
_LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "loggers": {"_granian": {"handlers": [], "propagate": True}},
}

http_server = partial(
    Server,
    interface=Interfaces.ASGINL,
    http=HTTPModes.http1,
    websockets=False,
    # Beyond this many queued requests, Granian would send its own bare 503. The applications shed load themselves.
    backpressure=1_000_000,
    log_level=LogLevels.error,
    log_dictconfig=_LOGGING,
)
