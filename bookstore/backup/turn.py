"""Lets one backup run at a time, because each service keeps only its latest capture.

The turn is an advisory lock in PostgreSQL, to which every backup stays connected, whichever machine it runs on.

| the backup that has the turn | the others |
|---|---|
| is slow | wait, and say so |
| fails, or is killed | continue when its connection closes |
| is frozen, or its disk hangs | continue after _IDLE_S_MAX, when PostgreSQL ends its session |
| loses PostgreSQL | lose their connections too, and all try again |
"""

import asyncio
import sys
from typing import Final

from utils.storage.postgres import Connection

# The id is arbitrary.
_LOCK: Final = 7_402_117
# The session is idle while the captures are downloaded, unless `keep_turn` reports their progress.
_IDLE_S_MAX: Final = 3_600.0
_POLL_S: Final = 1.0
_TIMEOUT_S: Final = 10.0
_TRY_LOCK: Final = """
SELECT
    pg_try_advisory_lock(%(lock)s),
    set_config('idle_session_timeout', %(idle)s, false),
    set_config('idle_in_transaction_session_timeout', %(idle)s, false)
"""


async def take_turn(connection: Connection) -> None:
    """Waits for any other backup. The turn ends with the connection. Raises psycopg.Error or TimeoutError."""
    # Behind a pooler, the lock would outlive this connection.
    if connection.is_behind_pooler or await _try_lock(connection):
        return
    print("Waiting for another backup to finish.", file=sys.stderr, flush=True)
    # A statement that waits for the lock could not be told from a server that hangs.
    while not await _try_lock(connection):  # noqa: ASYNC110
        await asyncio.sleep(_POLL_S)


async def keep_turn(connection: Connection) -> None:
    """Shows PostgreSQL that this backup is not frozen. Raises psycopg.Error or TimeoutError."""
    async with asyncio.timeout(_TIMEOUT_S):
        await connection.execute("SELECT 1")


async def _try_lock(connection: Connection) -> bool:
    async with asyncio.timeout(_TIMEOUT_S), connection.transaction():
        cursor = await connection.execute(_TRY_LOCK, {"lock": _LOCK, "idle": f"{_IDLE_S_MAX}s"})
        ((is_locked, *_),) = await cursor.fetchall()
    return bool(is_locked)
