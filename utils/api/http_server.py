"""Granian, as the orchestrator, the storefront and the back office embed it."""

from functools import partial

from granian.constants import HTTPModes, Interfaces
from granian.log import LogLevels
from granian.server.embed import Server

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
    log_level=LogLevels.error,
    log_dictconfig=_LOGGING,
)
