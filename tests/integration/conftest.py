from collections.abc import Iterator

import psycopg
import pytest

from tests.support.postgres import PostgresServer, running_postgres


@pytest.fixture(scope="session")
def server() -> Iterator[PostgresServer]:
    with running_postgres() as running:
        yield running


@pytest.fixture
def postgres(server: PostgresServer) -> PostgresServer:
    """Provides an empty database. The server is shared, so a test that stops it must restart it."""
    with psycopg.connect(server.dsn, autocommit=True) as connection:
        connection.execute("DROP SCHEMA public CASCADE")
        connection.execute("CREATE SCHEMA public")
    return server
