from collections.abc import Iterator

import pytest

from tests.support.postgres import PostgresServer, running_postgres


@pytest.fixture(scope="session")
def shared_postgres() -> Iterator[PostgresServer]:
    with running_postgres() as server:
        yield server


@pytest.fixture
def postgres(shared_postgres: PostgresServer) -> Iterator[PostgresServer]:
    """An empty database on this worker's server. A test may stop, kill or pause the server, but not reconfigure it."""
    shared_postgres.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    yield shared_postgres
    shared_postgres.recover()
