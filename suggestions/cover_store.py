"""Stores cover images in PostgreSQL by their digest. An image is never changed or deleted."""

from typing import Any, Final

from psycopg.rows import TupleRow

from suggestions.postgres import Postgres, StoreUnavailableError
from utils.storage.postgres import Connection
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
_INSERT: Final = "INSERT INTO covers (digest, image) VALUES (%(digest)s, %(image)s) ON CONFLICT DO NOTHING RETURNING 1"
_SELECT: Final = "SELECT image FROM covers WHERE digest = %(digest)s"


class CoverStore(Postgres):
    """Has its own connections, so that covers never delay a search. Every query can raise StoreUnavailableError."""

    def __init__(self, database_url: str) -> None:
        super().__init__(database_url, connections_max=2, session="-c statement_timeout=5s")
        self._is_migrated = False

    async def put(self, digest: str, image: bytes, *, timeout_s: float) -> bool:
        """Returns False if the image was already stored."""
        return bool(await self.fetch(_INSERT, {"digest": digest, "image": image}, timeout_s))

    async def get(self, digest: str, *, timeout_s: float) -> bytes | None:
        rows = await self.fetch(_SELECT, {"digest": digest}, timeout_s)
        return bytes(rows[0][0]) if rows else None

    async def fetch(self, query: str, parameters: dict[str, Any], timeout_s: float) -> list[TupleRow]:
        """Also creates the table if necessary, and transfers the rows in binary form."""

        async def run(connection: Connection) -> list[TupleRow]:
            if not self._is_migrated:
                await migrate(connection, COMPONENT, STEPS)
                self._is_migrated = True
            return await (await connection.execute(query, parameters, binary=True)).fetchall()

        try:
            return await self.run(run, timeout_s)
        except StoreUnavailableError:
            # PostgreSQL may recover with an empty disk or from an old backup, so check the schema again.
            self._is_migrated = False
            raise
