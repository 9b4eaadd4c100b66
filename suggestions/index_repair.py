"""Rebuilds the HNSW index when a statement reports that it is damaged. The vectors themselves are intact.

Before version 0.8.3, pgvector can leave an edge to a deleted vector in the index if an insert meets a vacuum.

| what happens | result |
|---|---|
| A search meets the damage. | It uses its fallback until the rebuild has ended. |
| Several replicas notice the damage. | One rebuilds the index, and the others leave it alone. |
| The rebuild fails, or its process is killed. | The next statement that meets the damage starts another. |
"""

import asyncio
import re
from typing import Final

import psycopg
from psycopg.sql import SQL, Identifier

from utils.observe.logging import get_logger
from utils.runtime.retries import repeat
from utils.storage.postgres import Connection, connect

log = get_logger()

INDEX: Final = "book_embeddings_by_nearness"
# The pause after a rebuild, in case it has not helped.
PAUSE_S: Final = 60.0
# A vacuum fills a deleted vector with zeros, so it has no dimensions.
_DAMAGE: Final = re.compile(
    r"different vector dimensions (0 and \d+|\d+ and 0)|cannot load deleted element|hnsw index is not valid"
)
# The id is arbitrary.
_LOCK: Final = 7_402_988
# A parallel build needs more shared memory than a container has.
_SESSION: Final = "-c statement_timeout=0 -c max_parallel_maintenance_workers=0"
# An interrupted REINDEX CONCURRENTLY leaves an invalid copy, which every insert would still update.
_LEFT_OVER: Final = """
    SELECT relname FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid
    WHERE indrelid = 'book_embeddings'::regclass AND NOT indisvalid AND starts_with(relname, %(prefix)s)
"""


class IndexRepair:
    """Uses a connection of its own, because rebuilding the index of a large catalogue takes minutes."""

    def __init__(self, database_url: str) -> None:
        self._database_url = database_url
        self._is_damaged = asyncio.Event()

    def notice(self, error: Exception) -> None:
        """Takes the error of any failed statement."""
        if _DAMAGE.search(str(error)):
            self._is_damaged.set()

    async def run(self) -> None:
        """Runs until it is cancelled."""
        survives = (psycopg.Error, TimeoutError)
        await repeat("rebuild the index of the vectors", self._repair_next_damage, every_s=PAUSE_S, survives=survives)

    async def _repair_next_damage(self) -> None:
        # Earlier reports were about the index that has just been replaced.
        self._is_damaged.clear()
        await self._is_damaged.wait()
        async with await connect(self._database_url, "suggestions", options=_SESSION) as connection:
            cursor = await connection.execute("SELECT pg_try_advisory_lock(%s)", (_LOCK,))
            if await cursor.fetchone() == (True,):
                await _rebuild(connection)


async def _rebuild(connection: Connection) -> None:
    log.warning("the index of the vectors is damaged, and is being rebuilt")
    cursor = await connection.execute(_LEFT_OVER, {"prefix": f"{INDEX}_cc"})
    for (name,) in await cursor.fetchall():
        await connection.execute(SQL("DROP INDEX CONCURRENTLY {}").format(Identifier(name)))
    # Without CONCURRENTLY, every query of the table would wait.
    await connection.execute(SQL("REINDEX INDEX CONCURRENTLY {}").format(Identifier(INDEX)))
    log.info("the index of the vectors has been rebuilt")
