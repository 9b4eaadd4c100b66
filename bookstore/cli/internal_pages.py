"""Reads what a local process that serves only HTTP says about itself (utils/api/problem_list.py)."""

import asyncio
import json
from http import HTTPStatus
from typing import Any, Final

from bookstore.launcher.state import SystemState
from utils.api import launcher_token, plain_http

_TIMEOUT_S: Final = 3.0


async def read(system: SystemState, name: str, path: str) -> Any:
    """Returns the page's JSON, or None if the process is down or its release has no such page.

    Raises OSError if the launcher's token cannot be read.
    """
    (address,) = system.addresses(name)
    headers = {key.decode(): value.decode() for key, value in launcher_token.header_from(system.token_file).items()}
    try:
        reply = await asyncio.to_thread(plain_http.get, address, path, timeout_s=_TIMEOUT_S, headers=headers)
    except ConnectionError:
        return None
    return json.loads(reply.body) if reply.status == HTTPStatus.OK else None
