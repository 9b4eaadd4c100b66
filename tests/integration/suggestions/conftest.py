import os
from collections.abc import Iterator

import pytest

from tests.support.postgres import PostgresServer, running_postgres

# Must be set before numpy is imported. On a busy machine, one OpenBLAS thread per core is ten times slower.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")


@pytest.fixture
def postgres() -> Iterator[PostgresServer]:
    with running_postgres() as server:
        yield server
