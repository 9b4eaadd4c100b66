"""Keeps the lab away from a live shop, whose orders and payments are real.

| what happens | what the lab does |
|---|---|
| The database is unavailable at the start. | It stays closed until the database says that the shop is not live. |
| The database becomes unavailable, as in an experiment. | It stays open: a shop cannot go live without its database. |
| The settings are damaged or of a later format. | It treats the shop as live. |
"""

import asyncio
import contextlib
from collections.abc import Callable, Coroutine, Sequence
from pathlib import Path
from typing import Any, Final

from utils.db_client.client import DatabaseClient
from utils.rpc.errors import ServiceError
from utils.runtime.tasks import background
from utils.settings import stored

POLL_INTERVAL_S: Final = 1.0
_TIMEOUT_S: Final = 3.0
CLOSED: Final = "The shop has gone live, so the lab is off."


async def serve_unless_live(
    database_nodes: Sequence[str], marker: Path | None, serve: Callable[[], Coroutine[Any, Any, None]]
) -> bool:
    """Runs `serve` unless the shop is live, and cancels it when the shop goes live.

    The file `marker` exists once the shop is live. Returns True if it is, and False if `serve` ended by itself.
    """
    async with contextlib.aclosing(DatabaseClient(database_nodes)) as database:
        if await _wait_for_mode(database, marker, (True, False)):
            return True
        async with background(serve(), _wait_for_mode(database, marker, (True,))) as tasks:
            done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return bool(done.pop().result())


async def _wait_for_mode(database: DatabaseClient, marker: Path | None, awaited: Sequence[bool]) -> bool:
    """Polls whether the shop is live, until the result is one of `awaited`."""
    while not _exists(marker):
        with contextlib.suppress(ServiceError):
            if (is_live := await _is_live(database)) in awaited:
                return is_live
        await asyncio.sleep(POLL_INTERVAL_S)
    return True


def _exists(marker: Path | None) -> bool:
    return marker is not None and marker.exists()


async def _is_live(database: DatabaseClient) -> bool:
    entries = await database.read_all(stored.PREFIX, timeout_s=_TIMEOUT_S)
    return stored.may_be_live({entry.key: entry.value for entry in entries})
