from collections.abc import Iterator

import pytest

from bookstore.shop.connection import Shop
from tests.support.bookstore.local_database import LocalDatabase, local_shop


@pytest.fixture
def database() -> LocalDatabase:
    return LocalDatabase()


@pytest.fixture
def shop(database: LocalDatabase) -> Iterator[Shop]:
    with local_shop(database) as shop:
        yield shop
