"""Granian, as the orchestrator, the storefront and the back office embed it."""

from functools import partial

from granian.constants import HTTPModes, Interfaces
from granian.log import LogLevels
from granian.server.embed import Server

http_server = partial(
    Server, interface=Interfaces.ASGINL, http=HTTPModes.http1, websockets=False, log_level=LogLevels.error
)
