"""Stores cover images in PostgreSQL by their digest. An image is never changed or deleted."""

import asyncio
from typing import Final

from suggestions.postgres import Postgres
from utils.storage.postgres import SILENCE_S, Connection
from utils.storage.schema import migrate

COMPONENT: Final = "covers"
# The schema migrations, which utils.storage.schema applies.
STEPS: Final = (
    b"""\
CREATE TABLE IF NOT EXISTS covers (
    -- The SHA-256 of the image, in hexadecimal.
    digest    text PRIMARY KEY,
    image     bytea NOT NULL,
    stored_at timestamptz NOT NULL DEFAULT now()
);
-- WebP is already compressed.
ALTER TABLE covers ALTER COLUMN image SET STORAGE EXTERNAL;
""",
)
_INSERT: Final = "INSERT INTO covers (digest, image) VALUES (%(digest)s, %(image)s) ON CONFLICT DO NOTHING"
_SELECT: Final = "SELECT image FROM covers WHERE digest = %(digest)s"


class CoverStore(Postgres):
    """Has its own connections, so that covers never delay a search. Every query can raise StoreUnavailableError."""

    def __init__(self, database_url: str) -> None:
        super().__init__(database_url, connections_max=2, session="-c statement_timeout=5s", set_up=_create_table)

    async def put(self, digest: str, image: bytes, *, timeout_s: float) -> bool:
        """Returns False if the image was already stored."""
        parameters = {"digest": digest, "image": image}
        cursor = await self.run(lambda connection: connection.execute(_INSERT, parameters), timeout_s)
        return cursor.rowcount > 0

    async def get(self, digest: str, *, timeout_s: float) -> bytes | None:
        rows = await self.fetch(_SELECT, {"digest": digest}, timeout_s, binary=True)
        return bytes(rows[0][0]) if rows else None


async def _create_table(connection: Connection) -> None:
    """Runs on each new connection, because PostgreSQL may recover with an empty disk or from an old backup."""
    async with asyncio.timeout(SILENCE_S):
        await migrate(connection, COMPONENT, STEPS)
